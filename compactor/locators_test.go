package compactor

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/internal/topic/locator"
	"github.com/ledgerfold/ledgerfold/objstore/count"
)

// keepLocatorSizes restores the sizes of locators after a test.
func keepLocatorSizes(t *testing.T) {
	least, always, most, perKey := leastLocated, alwaysLocated, mostLocated, entriesPerKey
	t.Cleanup(func() { leastLocated, alwaysLocated, mostLocated, entriesPerKey = least, always, most, perKey })
}

// locatedWorld has some keys in many segments, and a locator of them.
func locatedWorld(t *testing.T, keys int) *world {
	keepLocatorSizes(t)
	leastLocated, alwaysLocated, entriesPerKey = 1000, 1000, 100
	w := newWorld(t, "segment_bytes=64KiB")
	w.add(distinct(0, keys))
	w.run()
	if n := len(w.Head().Locators); n != 1 {
		t.Fatalf("%d locators", n)
	}
	return w
}

// changeSome changes each of the first keys whose number is a multiple of 97.
func (w *world) changeSome(ledger, keys int) {
	var b strings.Builder
	for i := range keys {
		fmt.Fprintf(&b, "%d:%d k0-%d=new\n", ledger, i, 97*i)
	}
	w.add(b.String())
}

func TestTheBytesThatARunReadsFollowItsChanges(t *testing.T) {
	tier.Slow(t)
	const changes = 40
	for _, keys := range []int{5000, 50_000} {
		w := locatedWorld(t, keys)
		w.changeSome(1, changes)
		counted := count.New(w.Store)
		r, err := Run(t.Context(), w.Through(counted), w.job())
		w.Must(err)
		const manifests = 200 << 10
		if c := counted.Snapshot(); r.Older.Superseded != changes || c.BytesRead > changes*locator.LookupBytes+manifests || c.Requests() > changes+20 {
			t.Errorf("%d keys: older rows %+v, requests %+v", keys, r.Older, c)
		}
		w.verify()
	}
}

func TestADamagedLocatorIsReplaced(t *testing.T) {
	zeroed := func(body []byte) []byte { return make([]byte, len(body)) }
	for _, damage := range []func([]byte) []byte{lost, cutOff, zeroed} {
		w := locatedWorld(t, 5000)
		damaged := w.Head().Locators[0].Shards[0].Object
		w.replace(damaged, damage)
		w.changeSome(1, 40)
		if r := w.run(); r.Older.Superseded != 40 {
			t.Errorf("older rows %+v", r.Older)
		}
		if now := w.Head().Locators; len(now) != 1 || now[0].Shards[0].Object == damaged {
			t.Errorf("locators %+v", now)
		}
		w.verify()
	}
}

func TestLocatorsStayFewAndOldOnesAreCollected(t *testing.T) {
	w := locatedWorld(t, 1000)
	for ledger := 1; ledger <= 20; ledger++ {
		w.add(distinct(ledger, 1000))
		w.run()
	}
	w.collect()
	named := 0
	for _, l := range w.Head().Locators {
		named += len(l.Shards)
	}
	for key := range w.stored() {
		if strings.HasSuffix(key, ".locator") {
			named--
		}
	}
	if n := len(w.Head().Locators); n == 0 || n > 3 || named != 0 {
		t.Errorf("%d locators; %d more shards are named than stored", n, named)
	}
}
