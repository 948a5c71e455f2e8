package history_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/ops/history"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/internal/value/partial"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// With layout=rows, nothing is copied by columns or whole, neither by a history nor by a compaction. So it is the oracle for both.
func TestCopiesHaveTheRowsThatSingleMessagesGive(t *testing.T) {
	tier.Slow(t)
	copiedWhole := make(map[string]int)
	for seed := range uint64(tier.Rounds(t, 8, 15, 50)) {
		got, fold, whole := play(t, seed, "layout=columns")
		want, _, _ := play(t, seed, "layout=rows")
		for i := range max(len(got), len(want)) {
			if i == min(len(got), len(want)) || got[i] != want[i] {
				t.Fatalf("seed %d: got %q, want %q", seed, got[i:min(i+1, len(got))], want[i:min(i+1, len(want))])
			}
		}
		copiedWhole[fold] += whole
	}
	if copiedWhole["fold=last"]+copiedWhole["order=event_time"] == 0 || copiedWhole["fold=partial"] == 0 {
		t.Errorf("too few originals were copied whole: %v", copiedWhole)
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// play runs some cycles. It returns the rows of the topic and of its history after each, the fold, and how many originals the history
// has copied whole.
func play(t *testing.T, seed uint64, layout string) (seen []string, fold string, whole int) {
	ctx, r := t.Context(), rand.New(rand.NewPCG(seed, 98))
	fold = []string{"fold=last", "fold=last", "order=event_time", "fold=partial", "fold=partial", "fold=first", "order=event_time"}[seed%7]
	set := []string{layout, fold, "batch_bytes=2048", fmt.Sprint("segment_bytes=", 32<<10<<r.IntN(4))}
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	origin := must(manifest.Create(ctx, new(mem.Store), manifest.NewTopic{Name: "t", Set: set}, manifest.Env{Now: func() time.Time { return now }}))
	if err := history.Start(ctx, origin); err != nil {
		t.Fatal(err)
	}
	kept := must(origin.Sibling(ctx, "t"+manifest.HistorySuffix))

	minute := 0
	for range 1 + r.IntN(4) {
		minute += r.IntN(2) // so that the times of earlier segments matter only sometimes
		s := ingest.Settings{Format: format.Settings{Key: "id", EventTime: "at", DeleteWhen: []string{"gone=true"}}}
		must(ingest.Run(ctx, origin, bytes.NewReader(drawRows(r, minute)), s))
		if r.IntN(8) == 0 {
			must(erase.Keys(ctx, origin, [][]byte{fmt.Append(nil, r.IntN(50)), fmt.Append(nil, r.IntN(50))}, erase.Settings{}))
		}
		must(compactor.Run(ctx, origin, compactor.Job{}))
		must(history.Fill(ctx, origin, history.Options{}))
		must(compactor.Run(ctx, kept, compactor.Job{}))
		for _, topic := range []*manifest.Topic{origin, kept} {
			for m, err := range must(readerlib.Open(ctx, topic, readerlib.Options{})).Messages(ctx) {
				seen = append(seen, fmt.Sprintf("%s %v %v %s %s %v %v", topic.Name(), m.Position, m.Kind, m.Key, m.Value, m.EventTime, err))
			}
		}
	}

	wantRowsOfLog(t, origin, kept)

	originals := must(manifest.Collect(must(origin.Latest(ctx)).Originals(ctx, manifest.All)))
	for _, s := range must(manifest.Collect(must(kept.Latest(ctx)).Originals(ctx, manifest.All))) {
		if s.Object == "" {
			continue
		}
		if err := must(kept.OpenSegment(ctx, s)).Verify(ctx); err != nil {
			t.Fatal(err)
		}
		must(segments.Reindex(ctx, s.Object, kept.Object(s.Object), s.Info, kept.Hasher())) // it must give the stored index
		if slices.ContainsFunc(originals, func(o *manifest.Segment) bool { return o.Info.SHA256 == s.Info.SHA256 }) {
			whole++
		}
	}
	return seen, fold, whole
}

// wantRowsOfLog derives from the log of a topic which positions its history must have. It knows nothing of erasures.
func wantRowsOfLog(t *testing.T, origin, kept *manifest.Topic) {
	ctx := t.Context()
	head := must(origin.Latest(ctx))
	if head.ErasedIn > 0 {
		return
	}
	var got, want []segments.Position
	last := make(map[string]segments.Message)
	for m, err := range must(readerlib.Open(ctx, origin, readerlib.Options{})).Messages(ctx) {
		before, isKnown := last[string(must(m.Key, err))]
		isRepeated := isKnown && before.Kind == m.Kind
		loses := head.Settings.Fold == manifest.FoldFirst
		if m.Kind == segments.KindTombstone {
			loses = !head.Settings.EventTimeOrder || m.EventTime == before.EventTime
		}
		if !isRepeated || !loses {
			want, last[string(m.Key)] = append(want, m.Position), m
		}
	}
	for m, err := range must(readerlib.Open(ctx, kept, readerlib.Options{})).Messages(ctx) {
		got = append(got, must(m.Position, err))
	}
	if !slices.Equal(got, want) {
		t.Fatalf("with %+v, the history has %d rows, want %d others", head.Settings, len(got), len(want))
	}
}

// drawRows returns lines whose keys come several times. Some files have deletes, or rows that lack a member or have another one.
func drawRows(r *rand.Rand, minute int) (lines []byte) {
	rarity := func() int { return []int{3, 200, 1 << 30, 1 << 30}[r.IntN(4)] }
	deleteEach, oddEach, keys := rarity(), rarity(), 50<<r.IntN(6)
	for range 100 + r.IntN(900) {
		more := fmt.Sprintf(`,"n":%d`, r.IntN(100))
		if r.IntN(oddEach) == 0 {
			more = []string{"", more + `,"extra":null`, `,"n":"` + partial.Unavailable + `"`, `,"m":1`, more + more}[r.IntN(5)]
		}
		lines = fmt.Appendf(lines, `{"id":%d,"at":"2025-01-01T00:%02d:%02dZ","gone":%v%s}`+"\n", r.IntN(keys), minute, r.IntN(20), r.IntN(deleteEach) == 0, more)
	}
	return lines
}

func TestAHistoryHasTheMembersOfRowsThatHaveExpiredInIt(t *testing.T) {
	ctx, now := t.Context(), time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	topic := manifest.NewTopic{Name: "t", Set: []string{"fold=partial", "segment_bytes=64KiB"}}
	origin := must(manifest.Create(ctx, new(mem.Store), topic, manifest.Env{Now: func() time.Time { return now }}))
	if err := history.Start(ctx, origin); err != nil {
		t.Fatal(err)
	}
	kept := must(origin.Sibling(ctx, "t"+manifest.HistorySuffix))
	add := func(member string) {
		var lines []byte
		for i := range 300 {
			lines = fmt.Appendf(lines, `{"id":%d,%q:1}`+"\n", i, member)
		}
		must(ingest.Run(ctx, origin, bytes.NewReader(lines), ingest.Settings{Format: format.Settings{Key: "id"}}))
		must(compactor.Run(ctx, origin, compactor.Job{}))
		must(history.Fill(ctx, origin, history.Options{}))
	}
	add("old")
	now = now.Add(48 * time.Hour)
	for _, setting := range []string{"value_retention=1h", "value_retention=forever"} {
		was := must(kept.Latest(ctx)).Settings
		must(kept.Commit(ctx, manifest.Change{Edit: manifest.Set{Was: was, Now: must(was.With(setting))}}))
		must(compactor.Run(ctx, kept, compactor.Job{}))
	}
	add("new")

	rows := 0
	for m, err := range must(readerlib.Open(ctx, kept, readerlib.Options{View: readerlib.Compacted})).Messages(ctx) {
		if want := fmt.Sprintf(`{"id":%s,"new":1,"old":1}`, m.Key); err != nil || string(m.Value) != want {
			t.Fatalf("got %s and %v, want %s", m.Value, err, want)
		}
		rows++
	}
	if rows != 300 {
		t.Errorf("the history has %d rows, want 300", rows)
	}
}

func TestUnderFoldFirstAHistoryHasTheValueThatReplacesALostOne(t *testing.T) {
	for _, loss := range []string{"none", "expiry", "an erasure that has not reached the history"} {
		t.Run(loss, func(t *testing.T) {
			ctx, now, unreachable := t.Context(), time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), "no key"
			store := fault.New(new(mem.Store), func(op fault.Op) fault.Fault {
				if op.Verb == fault.Put && strings.HasPrefix(op.Key, unreachable) {
					return fault.Before
				}
				return fault.None
			})
			env := manifest.Env{Now: func() time.Time { return now }, Sleep: func(context.Context, time.Duration) error { return nil }}
			origin := must(manifest.Create(ctx, store, manifest.NewTopic{Name: "t", Set: []string{"fold=first", "segment_bytes=64KiB"}}, env))
			add := func(value int) {
				if err := history.Start(ctx, origin); err != nil {
					t.Fatal(err)
				}
				var lines []byte
				for i := range 300 {
					lines = fmt.Appendf(lines, `{"id":%d,"n":%d}`+"\n", i, value)
				}
				must(ingest.Run(ctx, origin, bytes.NewReader(lines), ingest.Settings{Format: format.Settings{Key: "id"}}))
				must(compactor.Run(ctx, origin, compactor.Job{}))
				must(history.Fill(ctx, origin, history.Options{}))
			}
			add(1)
			kept := must(origin.Sibling(ctx, "t"+manifest.HistorySuffix))
			firstOf := func(t *manifest.Topic) string {
				return must(manifest.Collect(must(t.Latest(ctx)).Originals(ctx, manifest.All)))[0].Info.SHA256
			}
			if firstOf(origin) != firstOf(kept) {
				t.Error("the first original was not copied")
			}

			want := 0
			switch loss {
			case "none":
			case "expiry":
				must(origin.Commit(ctx, manifest.Change{Edit: manifest.SetHistory{State: manifest.HistoryOff}}))
				now, want = now.Add(48*time.Hour), 300
				for _, setting := range []string{"value_retention=1h", "value_retention=forever"} {
					was := must(origin.Latest(ctx)).Settings
					must(origin.Commit(ctx, manifest.Change{Edit: manifest.Set{Was: was, Now: must(was.With(setting))}}))
					must(compactor.Run(ctx, origin, compactor.Job{}))
				}
			default:
				unreachable, want = string(kept.ID()), 1
				_, _ = erase.Keys(ctx, origin, [][]byte{[]byte("7")}, erase.Settings{}) // the next line checks how far it has come
				if must(origin.Latest(ctx)).ErasedIn == 0 || must(kept.Latest(ctx)).ErasedIn != 0 {
					t.Fatal("the erasure has not stopped between the two topics")
				}
				unreachable = "no key"
			}
			add(2)

			got := 0
			for m, err := range must(readerlib.Open(ctx, kept, readerlib.Options{})).Messages(ctx) {
				got += bytes.Count(must(m.Value, err), []byte(`"n":2`))
			}
			if got != want {
				t.Errorf("the history has %d of the later values, want %d", got, want)
			}
		})
	}
}

func TestAHistoryDoesNotCopyADamagedKeyIndex(t *testing.T) {
	ctx, store := t.Context(), new(mem.Store)
	origin := must(manifest.Create(ctx, store, manifest.NewTopic{Name: "t", Set: []string{"segment_bytes=1MiB"}}, manifest.Env{}))
	var lines []byte
	for i := range 2500 {
		lines = fmt.Appendf(lines, `{"id":%d}`+"\n", i)
	}
	must(ingest.Run(ctx, origin, bytes.NewReader(lines), ingest.Settings{Format: format.Settings{Key: "id"}}))
	must(compactor.Run(ctx, origin, compactor.Job{}))
	s := must(manifest.Collect(must(origin.Latest(ctx)).Originals(ctx, manifest.All)))[0]
	key := origin.Object(s.Index).String()
	index := bytes.Clone(must(store.Get(ctx, key, 1<<20)))
	index[len(index)/2] ^= 1
	if err := errors.Join(store.Delete(ctx, key), origin.Put(ctx, s.Index, bytes.NewReader(index)), history.Start(ctx, origin)); err != nil {
		t.Fatal(err)
	}

	if filled := must(history.Fill(ctx, origin, history.Options{})); filled.Rows != 2500 {
		t.Errorf("the history has got %d rows, want 2500", filled.Rows)
	}
	kept := must(origin.Sibling(ctx, "t"+manifest.HistorySuffix))
	for _, s := range must(manifest.Collect(must(kept.Latest(ctx)).Originals(ctx, manifest.All))) {
		if err := must(kept.OpenSegment(ctx, s)).Verify(ctx); err != nil {
			t.Error(err)
		}
	}
}
