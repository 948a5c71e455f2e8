package cuts_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/test/pipelinetest"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// positioned is a record of Avro that brings its position. Its schema has a map, then a field "secret", and then the fields of its version.
type positioned struct {
	ledger, entry, version int
	hasTag                 bool // in its map
	last                   string
}

func (p positioned) key() string { return fmt.Sprint("k", p.ledger, ".", p.entry) }

func (p positioned) line(versions versioned) string {
	values := []any{0, "secret"}
	if p.hasTag {
		values = []any{1, "tag", "x", 0, "secret"}
	}
	for place := range len(versions[p.version-1]) - 1 {
		values = append(values, fmt.Sprint(place))
	}
	value := framed(p.version, append(values, p.last)...)
	text, _ := json.Marshal(map[string]any{"id": fmt.Sprint(p.ledger, ":", p.entry), "key": p.key(), "value": string(value)})
	return string(text) + "\n"
}

// Whichever schemas have followed a record, and whatever was erased or trimmed, the same log is recognized when it comes again. Another
// log is refused if the topic still has the row or its fingerprint.
func TestAnAvroLogWithPositionsIsToldFromAnotherOne(t *testing.T) {
	t.Parallel()
	forSeeds(t, tier.Rounds(t, 5, 30, 90), func(t *testing.T, r *rand.Rand) {
		const ledgers, entries = 4, 3
		versions := drawVersions(r, ledgers)
		var schemas []string
		for _, fields := range versions {
			text, _ := json.Marshal(fields)
			const first = `{"name":"tags","type":{"type":"map","values":"string"}},{"name":"secret","type":"string","default":"none"},`
			schemas = append(schemas, rowOf(first+strings.Trim(string(text), "[]")))
		}
		w := &world{pipelinetest.NewWorld(t, ""), r}
		w.reads("from: 's3://in/data/'" + w.registry(schemas...) + pick(r, "", ", drop: secret") + pick(r, "", ", set: {fold: partial}"))
		files := 0
		add := func(records []positioned) {
			var text strings.Builder
			for _, p := range records {
				text.WriteString(p.line(versions))
			}
			files++
			w.put(fmt.Sprintf("data/%02d.ndjson", files), []byte(text.String()))
		}

		var log []positioned
		for ledger := 1; ledger <= ledgers; ledger++ {
			for entry := range entries {
				log = append(log, positioned{ledger, entry, 1 + r.IntN(ledger), r.IntN(2) == 0, "same"})
			}
			add(log[r.IntN(len(log)-entries+1):])
			w.kill(r.Int64N(40))
			if ledger == ledgers || r.IntN(2) == 0 {
				w.Must(w.cycle())
			}
		}
		t.Log(w.Text, schemas, log)

		erased, isTrimmed := r.IntN(2*len(log)), r.IntN(3) == 0
		if erased < len(log) {
			_, err := w.Runner.Erase(w.Context(), w.Topic("t"), [][]byte{[]byte(log[erased].key())}, jobs.EraseOptions{})
			if !errors.Is(err, erase.ErrHeld) { // by the uploads of a killed cycle
				w.Must(err)
			}
		}
		if isTrimmed {
			_, err := w.Topic("t").Commit(w.Context(), manifest.Change{Edit: manifest.Trim{Through: segments.At(ledgers-1, entries-1)}})
			w.Must(err)
		}
		before := w.outcome("")
		add(log)
		w.Must(w.cycle())
		w.Equal("the topic after the same log", w.outcome(""), before)

		at := r.IntN(len(log))
		other := slices.Clone(log)
		if r.IntN(2) == 0 {
			other[at].hasTag = !other[at].hasTag
		} else {
			other[at].last = "other"
		}
		add(other)
		hasFingerprint := log[at].entry == 0 || log[at].entry == entries-1
		if at != erased && (hasFingerprint || !isTrimmed) {
			w.Equal(fmt.Sprint("whether another record ", at, " is refused"), strings.Contains(fmt.Sprint(w.cycle()), "another log"), true)
		}
	})
}
