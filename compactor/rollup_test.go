package compactor

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/count"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/segments"
)

// originals are those of the newest version.
func (w *world) originals() []*manifest.Segment {
	w.Helper()
	return testtopic.Tier(w.Head().Originals).All()
}

// TestOriginalsFollowTheirBytes ingests each minute, and compacts now and then. All rows stay, in
// few segments. A trim leaves none that is older than the retention and an eighth of it.
func TestOriginalsFollowTheirBytes(t *testing.T) {
	tier.Slow(t)
	const ingests, each = 500, 20
	w := newWorld(t, "retention=8h")
	counted := count.New(w.Store)
	var want []segments.Message
	var ingested int64
	most := 0
	for i := range ingests {
		w.pass(hour / 60)
		w.add(fmt.Sprintf("%d:0 k%d=%d txn=1,%d\n%d:1:0/2 a=%d\n%d:1:1/2 k%d\n%d:2 abort txn=1,%d", i, i, i, i, i, i, i, i-1, i, i))
		all := w.originals()
		last := all[len(all)-1]
		want = append(want, w.Rows(all[len(all)-1:])...)
		ingested += last.Info.Bytes + last.Info.Index.Bytes
		if i%each == each-1 {
			_, err := Run(t.Context(), w.Through(counted), w.job())
			w.Must(err)
			most = max(most, len(w.originals()))
		}
	}
	if got := w.Originals(); !reflect.DeepEqual(got, want) {
		t.Error("the originals have other rows")
	}
	used := counted.Snapshot()
	if most > 30 || used.BytesPut > ingested/2 || used.Requests() > 7*ingests {
		t.Errorf("%d originals at most, %d bytes ingested, and runs have used %+v", most, ingested, used)
	}
	w.verify()

	w.pass(4 * hour)
	_, err := Trim(t.Context(), w.Topic.Topic, w.job())
	w.Must(err)
	left := w.Originals()
	if oldest := w.Now.Sub(left[0].PublishTime.Time()); oldest < 8*hour-hour/60 || oldest > 9*hour {
		t.Errorf("the oldest row of %d is from %s ago", len(left), oldest)
	}
}

// An original that is damaged after it was folded stays as it is. Those around it are rolled up,
// and the next run does not look at it.
func TestADamagedOriginalIsNotRolledUp(t *testing.T) {
	for name, change := range map[string]func([]byte) []byte{"lost": lost, "cut off": cutOff, "flipped": flipped} {
		w := newWorld(t)
		add := func(ledger, n int) {
			for i := range n {
				w.add(fmt.Sprintf("%d:0 k%d=1", ledger+i, ledger+i))
			}
		}
		add(0, 5)
		w.run()
		bad := w.originals()[2]
		restore := w.replace(bad.Object, change)
		add(5, 20)
		w.run()
		if list := w.originals(); len(list) != 4 || list[2].Object != bad.Object || w.Head().RolledUp != bad.Range.Through {
			t.Errorf("%s: %d originals, rolled up through %s", name, len(list), w.Head().RolledUp)
		}
		add(25, 10)
		topic, _ := w.hooked(func(_ int64, op fault.Op) fault.Fault {
			if strings.HasSuffix(op.Key, bad.Object) {
				t.Errorf("%s: the next run looks at it", name)
			}
			return fault.None
		})
		_, err := Run(t.Context(), topic, w.job())
		w.Must(err)
		restore()
		w.verify()
	}
}

// A lifecycle rule of the bucket deletes the oldest objects, and an accident any.
func TestLostOriginalsCostFewRequests(t *testing.T) {
	tier.Slow(t)
	const n = 400
	for _, c := range []struct {
		name               string
		isFolded, hasIndex bool
		isLost             func(i int) bool
		requests           int64 // at most
		originals          int   // afterwards
	}{
		{"all", true, false, func(int) bool { return true }, 250, n + 1},
		{"the oldest", true, false, func(i int) bool { return i < n-20 }, 350, n - 20 + 1},
		{"each tenth", true, true, func(i int) bool { return i%10 == 0 }, 6 * n, 2 * n / 10},
		{"all, before the fold", false, false, func(int) bool { return true }, 200, n + 1},
	} {
		w := newWorld(t)
		for i := range n {
			w.add(fmt.Sprintf("%d:0 k=1", i))
		}
		if all := (segments.Range{After: segments.None, Through: w.Head().Last}); c.isFolded { // by a run without time to roll up
			w.Apply(manifest.Compact{From: all.After, To: all.Through, RolledUp: segments.None, Outputs: []manifest.Segment{{Range: all}}})
		}
		for i, s := range w.originals() {
			if c.isLost(i) {
				if w.replace(s.Object, lost); !c.hasIndex {
					w.replace(s.Index, lost)
				}
			}
		}
		for run, most := range []int64{c.requests, 25} {
			w.add(fmt.Sprintf("%d:0 k=2", n+run))
			counted := count.New(w.Store)
			r, err := Run(t.Context(), w.Through(counted), w.job())
			w.Must(err)
			if used, left := counted.Snapshot().Requests(), len(w.originals()); used > most || left != c.originals+run || len(r.Quarantined) > 1 {
				t.Errorf("%s: run %d takes %d requests, and leaves %d originals, %d of them quarantined", c.name, run, used, left, len(r.Quarantined))
			}
		}
	}
}
