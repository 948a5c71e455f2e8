package segments

import (
	"encoding/binary"
	"fmt"
	"iter"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/ipc"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// arrowGuards are parts of the errors with which ArrowReader refuses damaged input.
var arrowGuards = []string{
	"does not begin as an Arrow file", "before 0.15", "does not begin with a schema", "big-endian", "ends too early",
	"neither a schema in front nor a footer", "footer lists more", "something follows the end",
	"a message begins with", "has no header", "is of kind", "metadata has length", "body has length", "bytes, more than the",
	"could not decode schema", "invalid size", "union type code", "there is no column",
	"values are null", "values, want", "dictionary is missing", "dictionary indices", "offsets out of bounds", "view at slot",
	"in a body of", "says that it decompresses to", "decompress a buffer", "runtime error",
}

// TestMutationsReachEveryGuardOfArrow damages each word of small files in turn. Mutations at random
// places mostly hit values, and miss the few bytes that a guard looks at.
func TestMutationsReachEveryGuardOfArrow(t *testing.T) {
	tier.Slow(t)
	seeds, _ := arrowSeeds(t)
	footerOnly, err := os.ReadFile("testdata/javascript.arrow")
	if err != nil {
		t.Fatal(err)
	}
	unreached := slices.Clone(arrowGuards)
	for i, good := range [][]byte{
		rareTypes(t), footerOnly, seeds["grown, none, file false"], seeds["dictionaries, zstd, file true"],
	} {
		for what, bad := range damagedWords(good, tier.Depth(t, 1, 10)) {
			if err := lookAtArrow(t, bad, fmt.Sprintf("file %d, %s", i, what)); err != nil {
				text := err.Error()
				unreached = slices.DeleteFunc(unreached, func(guard string) bool { return strings.Contains(text, guard) })
			}
		}
	}
	if len(unreached) > 0 {
		t.Errorf("no mutation was refused with %q", unreached)
	}
}

// damagedWords yields copies of data with one wrong word of 4 bytes: values at the limits, neighbours of the right one,
// and a number of seeded bit flips. It also cuts data at each word.
func damagedWords(data []byte, flips int) iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		rnd := rand.New(rand.NewPCG(13, 0))
		for at := 0; at+4 <= len(data); at += 4 {
			right := binary.LittleEndian.Uint32(data[at:])
			words := []uint32{0, 16, 1<<32 - 1, right + 1, right + 1<<8, right + 1<<24}
			for range flips {
				words = append(words, right^1<<rnd.IntN(32))
			}
			for _, word := range words {
				bad := slices.Clone(data)
				binary.LittleEndian.PutUint32(bad[at:], word)
				if word != right && !yield(fmt.Sprintf("%#x at %d", word, at), bad) {
					return
				}
			}
			if !yield(fmt.Sprintf("cut at %d", at), data[:at]) {
				return
			}
		}
	}
}

// rareTypes is a stream with the parts of a schema that have checks of their own: unions, time zones and metadata.
func rareTypes(t *testing.T) []byte {
	members := []arrow.Field{{Name: "n", Type: arrow.PrimitiveTypes.Int8}}
	metadata := arrow.NewMetadata([]string{"a"}, []string{"b"})
	schema := arrow.NewSchema([]arrow.Field{
		{Name: "key", Type: arrow.BinaryTypes.String, Metadata: metadata},
		{Name: "value", Type: arrow.BinaryTypes.StringView},
		{Name: "event_time", Type: &arrow.TimestampType{TimeZone: "UTC"}},
		{Name: "dense", Type: arrow.DenseUnionOf(members, []arrow.UnionTypeCode{0})},
		{Name: "list", Type: arrow.FixedSizeListOf(1, arrow.Null)},
	}, &metadata)
	batch, _, err := array.RecordFromJSON(memory.DefaultAllocator, schema,
		strings.NewReader(`[{"key":"k","value":"too long to stand in a view","event_time":1,"dense":[0,1],"list":[null]}]`))
	if err != nil {
		t.Fatal(err)
	}
	return written(t, schema, false, []arrow.RecordBatch{batch}, ipc.WithLZ4(), ipc.WithMinSpaceSavings(0.5))
}

func TestADeepSchemaIsRefused(t *testing.T) {
	var deep arrow.DataType = arrow.Null
	for range maxSchemaDepth + 1 {
		deep = arrow.ListOf(deep)
	}
	data := written(t, arrow.NewSchema([]arrow.Field{{Name: "deep", Type: deep}}, nil), false, nil)
	if err := lookAtArrow(t, data, "a deep schema"); err == nil || !strings.Contains(err.Error(), "nests too deep") {
		t.Errorf("got %v", err)
	}
}
