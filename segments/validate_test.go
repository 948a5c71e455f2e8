package segments

import (
	"bytes"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
)

// damaged returns a copy of an array in which the count of nulls, a byte or the size of a buffer may be wrong.
func damaged(random *rand.Rand, data arrow.ArrayData) arrow.ArrayData {
	nulls := data.NullN()
	if random.IntN(8) == 0 {
		nulls = random.IntN(data.Len() + 1)
	}
	buffers := make([]*memory.Buffer, len(data.Buffers()))
	for i, b := range data.Buffers() {
		if b == nil || b.Len() == 0 {
			buffers[i] = b
			continue
		}
		copied := bytes.Clone(b.Bytes())
		switch random.IntN(12) {
		case 0, 1:
			copied[random.IntN(len(copied))] ^= 1 << random.IntN(8)
		case 2:
			copied = copied[:random.IntN(len(copied))]
		}
		buffers[i] = memory.NewBufferBytes(copied)
	}
	if data.DataType().ID() == arrow.DICTIONARY {
		return array.NewDataWithDictionary(data.DataType(), data.Len(), buffers, nulls, 0, data.Dictionary().(*array.Data))
	}
	var children []arrow.ArrayData
	for _, child := range data.Children() {
		children = append(children, damaged(random, child))
	}
	return array.NewData(data.DataType(), data.Len(), buffers, children, nulls, 0)
}

func TestWhatIsPlainlyRightIsRightForTheLibrary(t *testing.T) {
	const texts = `["a", null, "", "né", "€€", "a", null, "long enough", "b"]`
	text := arrow.BinaryTypes.String
	random := rand.New(rand.NewPCG(6, 2))
	for _, c := range []struct {
		of   arrow.DataType
		json string
	}{
		{text, texts},
		{arrow.BinaryTypes.Binary, `["YQ==", null, "", "/w=="]`},
		{&arrow.DictionaryType{IndexType: arrow.PrimitiveTypes.Int8, ValueType: text}, texts},
		{&arrow.DictionaryType{IndexType: arrow.PrimitiveTypes.Int16, ValueType: text}, texts},
		{arrow.ListOf(text), `[["a", null], null, [], ["é"]]`},
		{arrow.ListOf(arrow.StructOf(arrow.Field{Name: "k", Type: text, Nullable: true})), `[[{"k":"a"}, null], null, [{"k":null}]]`},
	} {
		whole, _, err := array.FromJSON(memory.NewGoAllocator(), c.of, strings.NewReader(c.json))
		if err != nil || !isPlainlyRight(whole.Data()) {
			t.Fatalf("%s is not plainly right: %v", c.of, err)
		}
		for range 3000 {
			data := damaged(random, whole.Data())
			if !isPlainlyRight(data) {
				continue
			}
			if err := array.ValidateFull(array.MakeFromData(data)); err != nil {
				t.Fatalf("%s passes although %v", c.of, err)
			}
		}
	}
}
