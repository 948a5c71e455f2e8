package compact

import (
	"fmt"
	"math/rand/v2"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/ops/health"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
)

const (
	slotSource = "{from: '${RETIRED_DB}', publication: lake, slot: s, table: public.a}"
	fileSource = "{from: fine.csv, key: id}"
)

func newSlotWorld(t *testing.T) *slotWorld {
	w := &slotWorld{newAlarmWorld(t, rand.New(rand.NewPCG(1, 1))), peers.StartPostgres(t).Create(t)}
	w.use(w.db)
	return w
}

// syncSources runs a cycle of a file with some sources, and returns its log.
func (w *slotWorld) syncSources(sources ...string) string {
	w.ahead += time.Minute
	w.put("sync.yaml", "store: store\nsources: ["+strings.Join(sources, ", ")+"]")
	_, _, log := w.run("compact sync " + w.path("sync.yaml"))
	return log
}

// listsSlots checks the names of the slots that the status calls abandoned.
func (w *slotWorld) listsSlots(want string) {
	w.Helper()
	var names []string
	problems, _ := w.listed()
	for _, p := range problems {
		if p.Cause == health.AbandonedHold {
			names = append(names, p.Hold)
		}
	}
	if got := strings.Join(names, " "); got != want {
		w.fail("the slots %q are listed, want %q", got, want)
	}
}

func TestAMistakeInAnAddressDoesNotAdviseToDropTheSlot(t *testing.T) {
	w := newSlotWorld(t)
	w.syncSources(slotSource)
	mistyped, err := url.Parse(w.db.Address())
	w.must(err)
	mistyped.Path += "x"
	w.Setenv("MISTYPED_DB", mistyped.String())
	for _, table := range []string{"public.a", "'public.*'"} {
		for range 2 {
			w.syncSources(fmt.Sprintf("{from: '${MISTYPED_DB}', publication: lake, slot: s, table: %s}", table))
			w.listsSlots("")
			w.ahead += 5 * time.Hour
		}
	}
}
