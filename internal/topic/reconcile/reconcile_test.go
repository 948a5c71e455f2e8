package reconcile

import (
	"bytes"
	"encoding/json/jsontext"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// applied returns the values that some messages leave under a rule.
func applied(rule fold.Rule, messages []segments.Message) map[string]string {
	held, values := make(map[string]segments.Message), make(map[string]string)
	for _, m := range messages {
		if m.Value == nil {
			m.Kind = segments.KindTombstone
		}
		was, isThere := held[string(m.Key)]
		if !isThere {
			was = fold.NoValue()
		}
		switch rule.Next(fold.RowOf(&was), fold.RowOf(&m)) {
		case fold.Keep:
			continue
		case fold.Merge:
			m.Value = fold.Merged(was.Value, m.Value)
		}
		held[string(m.Key)] = m
	}
	for key, m := range held {
		if fold.HasValue(&m) {
			value := jsontext.Value(bytes.Clone(m.Value))
			_ = value.Canonicalize() // the order of members does not matter
			values[key] = string(value)
		}
	}
	return values
}

func randomLog(r *rand.Rand) (log []segments.Message) {
	for range r.IntN(200) {
		m := segments.Message{Key: fmt.Append(nil, r.IntN(40)), Value: fmt.Appendf(nil, `{"%c":%d}`, 'a'+r.IntN(2), r.IntN(2))}
		if r.IntN(4) == 0 {
			m.Kind, m.Value = segments.KindTombstone, nil
		}
		log = append(log, m)
	}
	return log
}

func TestTheDifferencesGiveATopicTheWantedRows(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for seed := range uint64(90) {
		r := rand.New(rand.NewPCG(seed, 1))
		rule := fold.Of(manifest.Settings{Fold: []manifest.Fold{manifest.FoldLast, manifest.FoldFirst, manifest.FoldPartial}[seed%3]})
		const tinyMemory = 16 << 10 // so the sorters use files
		j := NewJoin(segments.NewHasher([segments.SecretBytes]byte{1}), rule, int64(r.IntN(2)*tinyMemory))
		stored, wanted := randomLog(r), randomLog(r)
		before, want := applied(rule, stored), applied(rule, wanted)
		for i := range stored {
			must(j.AddStored(&stored[i]))
		}
		for i := range wanted {
			must(j.AddWanted(&wanted[i], uint64(i), nil))
		}
		must(j.Each(t.Context(), func(held, want *State) (err error) {
			switch Compare(&held.Message, &want.Message) {
			case Added, Changed:
				_, err = j.Overwrite(Place{Rows, want.Number}, &held.Message, &want.Message)
			case Deleted, Absent:
				err = j.Emit(Place{Deletes, held.Number}, segments.Message{Kind: segments.KindTombstone, Key: held.Key})
			}
			return err
		}))
		next, err := j.Differences(t.Context())
		must(err)
		var d Difference
		var last Part
		for err = next(&d); err != io.EOF; err = next(&d) {
			must(err)
			if key := string(d.Key); before[key] == want[key] || d.Part < last {
				t.Fatalf("seed %d: the difference of %s is needless or out of order", seed, key)
			}
			stored, last = append(stored, d.Message.Clone()), d.Part
		}
		if got := applied(rule, stored); !maps.Equal(got, want) {
			t.Fatalf("seed %d: got %v, want %v", seed, got, want)
		}
		j.Close()
	}
}

func TestARowWithABetterMarkIsAChange(t *testing.T) {
	exact := segments.Message{Key: []byte("a"), Value: []byte("1")}
	guessed := exact
	guessed.Exactness = segments.Guessed
	if Compare(&guessed, &exact) != Changed || Compare(&exact, &guessed) != Unchanged {
		t.Error("only an exact row replaces an equal one")
	}
}
