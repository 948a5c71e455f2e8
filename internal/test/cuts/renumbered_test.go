package cuts_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/ops/resync"
	"github.com/ledgerfold/ledgerfold/internal/test/pipelinetest"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// versioned is the versions of a record whose values are the places of their fields.
type versioned [][]avroField

func drawVersions(r *rand.Rand, count int) versioned {
	versions := versioned{{{Name: "a", Type: "string"}, {Name: "b", Type: "string"}}}
	for len(versions) < count {
		versions = append(versions, evolve(r, versions[len(versions)-1]))
	}
	return versions
}

func (v versioned) schemas() (texts []string) {
	for _, fields := range v {
		text, _ := json.Marshal(fields)
		texts = append(texts, rowOf(strings.Trim(string(text), "[]")))
	}
	return texts
}

// record takes a version from 0 on.
func (v versioned) record(key string, version, id int) record {
	var values []any
	for place := range v[version] {
		values = append(values, fmt.Sprint(place))
	}
	return avroRecord(key, id, values...)
}

// row returns that of a record as a later version reads it.
func (v versioned) row(version, later int) map[string]string {
	row := make(map[string]string)
	for place, f := range v[later] {
		row[f.Name] = f.Default
		if place < len(v[version]) {
			row[f.Name] = fmt.Sprint(place)
		}
	}
	return row
}

// Producers move to another registry, which has some of the versions under any ids. The rows stay right, and the topic is suspect
// once, unless the ids are the same. The versions that the topic knows may be registered in any order.
func TestAnotherRegistryGivesRightRowsOrOneDoubt(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	test := func(t *testing.T, r *rand.Rand) {
		versions := drawVersions(r, 5)
		schemas, newest := versions.schemas(), r.IntN(4)
		offset, newOffset, first := r.IntN(3), r.IntN(6), r.IntN(newest+1)
		registered := make([]int, len(versions)-first) // versions, in the order of their new ids
		for i := range registered {
			registered[i] = first + i
		}
		switch r.IntN(4) {
		case 0:
			newOffset = offset + first
		case 1:
			slices.Reverse(registered[:newest-first+1])
		}
		newID := func(version int) int { return newOffset + slices.Index(registered, version) + 1 }
		hasSameIDs := newID(newest) == offset+newest+1
		if hasSameIDs { // the newest schema alone identifies a registry
			slices.Sort(registered)
			newOffset = offset + first
		}
		unused := func(count int) []string {
			return slices.Repeat([]string{pick(r, "", strings.Replace(rowOfTexts("x"), `"R"`, `"Other"`, 1))}, count)
		}
		var sent []int // versions
		var records []record
		for version := range newest + 1 {
			sent, records = append(sent, version), append(records, versions.record(fmt.Sprint(len(sent)), version, offset+version+1))
		}
		moved := len(records)
		for range 6 {
			version := first + r.IntN(min(newest+2, len(versions))-first)
			newest = max(newest, version)
			sent, records = append(sent, version), append(records, versions.record(fmt.Sprint(len(sent)), version, newID(version)))
		}

		w := &world{pipelinetest.NewWorld(t, ""), r}
		fold := pick(r, "", "", ", set: {fold: all}")
		_, from, take := w.compactedKafka(records, append(unused(offset), schemas...)...)
		w.reads(from + fold)
		take(0, moved)
		w.Must(w.cycle())
		broker, _, _ := strings.Cut(from, ", registry")
		newSchemas := unused(newOffset)
		for _, version := range registered {
			newSchemas = append(newSchemas, schemas[version])
		}
		w.reads(broker + w.registry(newSchemas...) + fold)
		t.Log(schemas, "sent:", sent, "moved after:", moved, "offsets:", offset, newOffset, "registered:", registered, fold)

		doubts := 0
		for at := moved; at < len(records); at++ {
			take(at, at+1)
			w.kill(r.Int64N(40))
			w.Must(w.cycle())
			if w.Latest("t").HasDoubt(manifest.DoubtMixedSchemas) {
				doubts++
				_, err := w.Runner.Acknowledge(w.Context(), w.Topic("t"), []manifest.DoubtKind{manifest.DoubtMixedSchemas})
				w.Must(err)
			}
		}
		if doubts > 1 || (doubts == 0) != hasSameIDs {
			t.Fatalf("%d doubts", doubts)
		}
		hasEqualVersions := len(slices.Compact(slices.Sorted(slices.Values(schemas)))) < len(schemas) // only an id tells these apart
		if fold == "" && (doubts == 0 || !hasEqualVersions) {
			w.hasVersions(versions, sent, newest)
		}
	}
	forSeeds(t, tier.Rounds(t, 5, 30, 90), test)
	withSeed(t, 1385, test) // rare: two versions have the same aliases, and one between them has another
	withSeed(t, 2030, test) // rare: the newest version is replaced before it gets a new id, and a name is used again
}

// hasVersions checks that row n is that of a record of version sent[n], as the newest one reads it.
func (w *world) hasVersions(versions versioned, sent []int, newest int) {
	w.Helper()
	rows := w.outcome("").rows
	w.Equal("the number of rows", len(rows), len(sent))
	for n, version := range sent {
		var got map[string]string
		w.Must(json.Unmarshal([]byte(strings.TrimPrefix(rows[n], fmt.Sprint(n, "="))), &got))
		if want := versions.row(version, newest); !maps.Equal(got, want) {
			w.Errorf("row %d is %v, want %v", n, got, want)
		}
	}
}

// A Pulsar topic on another cluster has the same name and positions, but its own schemas. No rule of the former cluster may touch its rows.
func TestAResyncFromAnotherClusterFollowsOnlyItsSchemas(t *testing.T) {
	t.Parallel()
	forSeeds(t, tier.Rounds(t, 2, 15, 45), func(t *testing.T, r *rand.Rand) {
		w := &world{pipelinetest.NewWorld(t, ""), r}
		former, versions := drawVersions(r, 2+r.IntN(3)), drawVersions(r, 1+r.IntN(5))
		if last := len(former) - 1; last < len(versions) && former.schemas()[last] == versions.schemas()[last] {
			versions = versions[:last] // nothing would tell the clusters apart
		}
		var before, records []record
		var sent []int
		newest := 0
		for n := range former {
			newest = min(newest+r.IntN(2)*min(n, 1), len(versions)-1)
			before = append(before, former.record(fmt.Sprint(n), n, n+1))
			sent, records = append(sent, newest), append(records, versions.record(fmt.Sprint(n), newest, newest+1))
		}
		t.Log(former.schemas(), versions.schemas(), sent)
		w.sendsToPulsar("", before, former.schemas()...)(0, len(before))
		w.Must(w.cycle())
		w.sendsToPulsar("", records, versions.schemas()...)(0, len(records))
		w.Must(w.SyncWith(pipeline.Env{Resync: "t", Missing: resync.Delete}, "")[0].Err)
		w.hasVersions(versions, sent, newest)
	})
}

// A move that keeps the order of the ids gives the table that no move gives, if the first record after it has the newest schema.
// Otherwise it may give another one, under a doubt. These versions also remove fields, add plain ones and change defaults, and the topic may lack the oldest.
func TestAMoveInOrderChangesNoRowWithoutADoubt(t *testing.T) {
	t.Parallel()
	test := func(t *testing.T, r *rand.Rand) {
		versions := drawVersions(r, 1)
		for n := 1; n < 5; n++ {
			fields := slices.Clone(versions[n-1])
			plain := avroField{Name: fmt.Sprint("plain", n), Type: "string"}
			switch last := len(fields) - 1; r.IntN(4) {
			case 0:
				fields[last] = plain
			case 1:
				fields[last].Default = fmt.Sprint("default ", n)
			case 2:
				fields = append(fields, plain)
			default:
				fields = evolve(r, fields)
			}
			versions = append(versions, fields)
		}
		sent := []int{r.IntN(2), r.IntN(3), r.IntN(4)}
		moved, newest := len(sent), slices.Max(sent)
		for range 4 {
			sent = append(sent, pick(r, newest, r.IntN(len(versions))))
		}
		t.Log(versions.schemas(), sent)

		read := func(offset int) outcome {
			var records []record
			for n, version := range sent {
				id := version + 1
				if n >= moved {
					id += offset
				}
				records = append(records, versions.record(fmt.Sprint(n), version, id))
			}
			w := &world{pipelinetest.NewWorld(t, ""), r}
			_, from, take := w.compactedKafka(records, versions.schemas()...)
			w.reads(from)
			take(0, moved)
			w.Must(w.cycle())
			broker, _, _ := strings.Cut(from, ", registry")
			w.reads(broker + w.registry(append(make([]string, offset), versions.schemas()...)...))
			take(moved, len(sent))
			w.Must(w.cycle())
			return w.outcome("")
		}
		want, got := read(0), read(10)
		mayDiffer := slices.Contains(got.doubts, manifest.DoubtMixedSchemas) && sent[moved] != newest
		if !slices.Equal(got.rows, want.rows) && !mayDiffer {
			t.Errorf("got %s\nwant %s", got, want)
		}
	}
	forSeeds(t, tier.Rounds(t, 2, 15, 45), test)
	withSeed(t, 62, test)   // rare: a version from before a rename first appears after the move
	withSeed(t, 3680, test) // rare: an old version without rules seems later, and the next one has a default
}

func TestASwapRightAfterAMoveStoresNoDroppedValue(t *testing.T) {
	w := newWorld(t, "")
	_, from, take := w.compactedKafka([]record{avroRecord("a", 1, "S", "Q"), avroRecord("b", 3, "S", "Q")}, rowOfTexts("secret q"))
	w.reads(from + ", drop: secret")
	take(0, 1)
	w.Must(w.cycle())
	broker, _, _ := strings.Cut(from, ", registry")
	w.reads(broker + w.registry("", rowOfTexts("secret q"), rowOfTexts("q<secret secret<q")) + ", drop: secret")
	take(1, 2)
	w.Equal("whether the refusal names the rename", strings.Contains(fmt.Sprint(w.cycle()), `renamed "secret" to "q"`), true)
}
