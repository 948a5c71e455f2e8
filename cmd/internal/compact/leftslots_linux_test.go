package compact

import (
	"fmt"
	"math/rand/v2"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/internal/ops/health"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/brokertest"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
)

const (
	slotSource = "{from: '${RETIRED_DB}', publication: lake, slot: s, table: public.a}"
	fileSource = "{from: fine.csv, key: id}"

	// A version of the sync file that returns is taken for that of a second container. With this source it is a new one.
	otherFileSource = "{from: fine.csv, key: id, topic: other}"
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

func TestOnlyASlotThatNoOtherSourceReadsIsToBeDroppedAfterAChangeToSelect(t *testing.T) {
	const advice = "drop it on the primary"
	w := newSlotWorld(t)
	selected := "{from: '${RETIRED_DB}', method: select, table: public.b}"
	w.syncSources(slotSource, strings.Replace(slotSource, "public.a", "public.b", 1))
	for range 4 { // the groups take their turns in random order
		if log := w.syncSources(selected, slotSource); strings.Contains(log, advice) {
			w.fail("a cycle advises to drop the slot of public.a: %s", log)
		}
	}
	w.expect(w.syncSources(selected, strings.Replace(selected, "public.b", "public.a", 1)), advice)
}

func TestAMistakeInTheNameOfATableDoesNotAdviseToDropTheSlot(t *testing.T) {
	w := newSlotWorld(t)
	w.syncSources(slotSource)
	for range 2 {
		w.syncSources(strings.Replace(slotSource, "public.a", "public.aa", 1))
		w.listsSlots("")
		w.ahead += 5 * time.Hour
	}
}

func TestTheAdviceForASlotOfAMissingDatabaseSaysHowToForgetIt(t *testing.T) {
	w := newSlotWorld(t)
	w.syncSources(fileSource, slotSource)
	w.syncSources(otherFileSource)
	address, err := url.Parse(w.db.Address())
	w.must(err)
	command := strings.Replace(w.printedUnsubscribe(), fmt.Sprint(address.Port(), address.Path), fmt.Sprint(address.Port(), "/gone"), 1)
	w.isRefused(command, "add --leave")
	w.succeed("%s --leave", w.printedUnsubscribe())
	w.listsSlots("")
}

func TestTheAdviceDoesNotDropASlotThatAnImportByHandShares(t *testing.T) {
	w := newSlotWorld(t)
	w.db.Query("insert into b values (1)")
	w.syncSources(fileSource, slotSource)
	w.succeed("compact ingest hand --create --from %s --publication lake --slot s --table public.b --store %s", w.db.Address(), w.path("store"))
	w.syncSources(fileSource)
	command := fmt.Sprintf("compact unsubscribe --slot s --from %s --store %s", w.db.Address(), w.path("store"))
	if code, _, log := w.run(command); code != program.Usage || !strings.Contains(log, `hand\"`) {
		w.fail("the command has not refused, or not named the topic")
	}
	w.hasSlots(w.db, "1")
	w.succeed("compact delete hand --store %s", w.path("store"))
	w.succeed("%s", command)
	w.hasSlots(w.db, "0")
}

func TestANewTopicWithTheNameOfAnImportByHandKeepsNoSlot(t *testing.T) {
	w := newSlotWorld(t)
	w.db.Query("insert into b values (1)")
	w.syncSources(fileSource, slotSource)
	w.succeed("compact ingest hand --create --from %s --publication lake --slot s --table public.b --store %s", w.db.Address(), w.path("store"))
	w.syncSources(fileSource)
	w.ahead += time.Hour
	w.syncSources(fileSource)
	w.listsSlots("")
	w.succeed("compact delete hand --store %s", w.path("store"))
	w.listsSlots("s")
	w.succeed("compact create hand --store %s", w.path("store"))
	w.listsSlots("s")
}

func TestTheSlotOfAReplacedOnlySourceIsListedWithoutAnAcknowledgement(t *testing.T) {
	w := newSlotWorld(t)
	w.syncSources(slotSource)
	w.expect(w.syncSources(fileSource), `"name":"s"`)
	w.listsSlots("") // the two files may be those of two containers
	w.ahead += time.Hour
	if log := w.syncSources(fileSource); log != "" {
		w.fail("the warning is repeated")
	}
	w.listsSlots("s")
	w.syncSources(slotSource)
	w.listsSlots("")
}

func TestRetiringAlsoRemovesTheSlotThatTheTopicsHadBefore(t *testing.T) {
	w := newSlotWorld(t)
	for _, next := range []string{"publication: lake, slot: s2", "method: select"} {
		w.syncSources(slotSource)
		w.syncSources("{from: '${RETIRED_DB}', table: public.a, " + next + "}")
		w.listsSlots("s")
		w.expect(w.retire("store", "public.a"), `"subscriptions":["s"]`)
		w.hasSlots(w.db, "0")
	}
}

// printedUnsubscribe returns the command that the status prints about the one hold that it lists.
func (w *alarmWorld) printedUnsubscribe() string {
	w.Helper()
	problems, _ := w.listed()
	for _, p := range problems {
		if p.Cause == health.AbandonedHold {
			return os.ExpandEnv(strings.NewReplacer(`"`, "", "'", "").Replace(p.Command))
		}
	}
	w.fail("no hold is among the problems %+v", problems)
	return ""
}

func (w *alarmWorld) isRefused(command, reason string) {
	w.Helper()
	code, _, log := w.run(command)
	if code != program.Usage {
		w.fail("the command was not refused")
	}
	w.expect(log, reason)
}

func TestOldAdviceDoesNotDropASlotWhoseSourceIsBack(t *testing.T) {
	w := newSlotWorld(t)
	w.syncSources(fileSource, slotSource)
	w.syncSources(fileSource)
	command := w.printedUnsubscribe()
	w.syncSources(fileSource, slotSource)
	w.isRefused(command, "does not list s as abandoned")
	w.hasSlots(w.db, "1")
	w.syncSources(fileSource, otherFileSource)
	w.succeed("%s", command)
	w.hasSlots(w.db, "0")
}

func TestTheAdviceDoesNotDropTheSlotOfATopicThatHasGoneOverToImportsByHand(t *testing.T) {
	w := newSlotWorld(t)
	ingest := func(id int) {
		w.db.Query(fmt.Sprintf("insert into b values (%d)", id))
		w.succeed("compact ingest public.b --from %s --publication lake --slot s --table public.b --store %s", w.db.Address(), w.path("store"))
	}
	w.syncSources(fileSource, slotSource, strings.Replace(slotSource, "public.a", "public.b", 1))
	w.syncSources(fileSource)
	command := w.printedUnsubscribe()
	ingest(1) // which ends the problem
	w.listsSlots("")
	w.isRefused(command, `public.b\"`)
	w.syncSources(fileSource, slotSource, otherFileSource)
	w.syncSources(otherFileSource, fileSource)
	w.listsSlots("")
	w.isRefused(command, `public.b\"`)
	w.hasSlots(w.db, "1")

	w.succeed("compact delete public.b --store %s", w.path("store"))
	w.listsSlots("s")
	w.succeed("%s", command)
	w.hasSlots(w.db, "0")
}

func TestAdviceDoesNotDropASlotThatASyncFileMayNameBeforeItsNextCycle(t *testing.T) {
	w := newSlotWorld(t)
	w.syncSources(fileSource, slotSource)
	w.syncSources(fileSource)
	command := w.printedUnsubscribe() + " --store " + w.path("store")
	command = strings.Replace(command, " --sync "+w.path("sync.yaml"), "", 1) // the reports know the file
	for _, text := range []string{
		"sources: [" + slotSource + "]",
		"sources: [" + strings.Replace(slotSource, "RETIRED_DB", "NOT_SET_HERE", 1) + "]",
		"sources: [" + strings.Replace(slotSource, "slot:", "slto:", 1) + "]",
		"souces: [" + slotSource + "]",
		"sources: [" + slotSource,
	} {
		w.put("sync.yaml", text)
		w.isRefused(command, "is not abandoned")
	}
	w.hasSlots(w.db, "1")
	w.put("sync.yaml", "sources: [{from: '${NOT_SET_HERE}', publication: lake, slot: other}]")
	w.succeed("%s", command)
	w.hasSlots(w.db, "0")
}

func TestAdviceDoesNotDropASlotWhoseNameMayBeInAVariableThatIsNotSetHere(t *testing.T) {
	w := newSlotWorld(t)
	w.syncSources(fileSource, slotSource)
	w.syncSources(fileSource)
	command := w.printedUnsubscribe()
	for _, name := range []string{"'${NOT_SET_HERE}'", "'${NOT_SET_HERE:-other}'"} {
		w.put("sync.yaml", "store: store\nsources: ["+strings.Replace(slotSource, "slot: s", "slot: "+name, 1)+"]")
		w.isRefused(command, "is not abandoned")
	}
	w.hasSlots(w.db, "1")
}

func TestASourceInACommentDoesNotKeepItsSlot(t *testing.T) {
	w := newSlotWorld(t)
	w.syncSources(slotSource)
	w.put("sync.yaml", "store: store\nsources:\n# - "+slotSource)
	w.retire("store", "public.a")
	w.hasSlots(w.db, "0")
}

func TestRetiringKeepsASlotToWhichAnotherSourceIsAboutToReturn(t *testing.T) {
	w := newSlotWorld(t)
	b := strings.Replace(slotSource, "public.a", "public.b", 1)
	w.syncSources(slotSource, b)
	w.syncSources(slotSource, strings.Replace(b, "slot: s", "slot: s2", 1))
	w.put("sync.yaml", "store: store\nsources: ["+b+"]")
	w.expect(w.retire("store", "public.a"), "names it")
	w.hasSlots(w.db, "2")
}

func TestASourceOnAnotherServerDoesNotKeepASlotOfTheSameName(t *testing.T) {
	w := newSlotWorld(t)
	other := peers.StartPostgres(t).Create(t)
	w.use(other)
	w.Setenv("RETIRED_DB", w.db.Address())
	w.Setenv("OTHER_DB", other.Address())
	otherSource := "{from: '${OTHER_DB}', publication: lake, slot: s, table: public.b}"
	w.syncSources(slotSource, otherSource)
	w.syncSources(otherSource)
	w.succeed("%s", w.printedUnsubscribe())
	w.hasSlots(w.db, "0")
	w.hasSlots(other, "1")
}

func TestTheSlotOfAnUndoneEditIsListedButNotThatOfAStoppedContainer(t *testing.T) {
	for turns, want := range map[int]string{2: "s", 12: ""} {
		t.Run(fmt.Sprint(turns), func(t *testing.T) {
			w := newSlotWorld(t)
			for range turns {
				w.syncSources(fileSource)
				w.syncSources(slotSource)
				w.ahead += 10 * time.Minute
			}
			w.ahead += 2 * time.Hour
			w.syncSources(fileSource)
			w.listsSlots(want)
		})
	}
}

func TestASubscriptionIsRemovedOnlyByItsOwnStoreAndWhileItIsAbandoned(t *testing.T) {
	t.Parallel()
	broker := brokertest.Start(t, nil)
	broker.Create("orders", 0)
	broker.Send("orders", brokertest.Single(brokertest.Text("a", `{"v":1}`)))
	orders := "{from: '" + broker.Address("orders") + "'}"
	w := &slotWorld{alarmWorld: newAlarmWorld(t, rand.New(rand.NewPCG(1, 1)))}
	w.syncSources(fileSource, orders)
	w.syncSources(fileSource)
	command := w.printedUnsubscribe()

	w.must(os.CopyFS(w.path("copy"), os.DirFS(w.path("store"))))
	w.isRefused(command+" --store "+w.path("copy"), "it was last read by the store")
	w.syncSources(fileSource, orders)
	w.isRefused(command, "as abandoned")
	if len(broker.Cursors("orders")) != 1 {
		w.fail("the subscription is gone")
	}
	w.syncSources(fileSource, otherFileSource)
	w.succeed("%s", command)
	if len(broker.Cursors("orders")) != 0 {
		w.fail("the subscription stays")
	}
}

func TestRemovingTheSubscriptionOfOnePartitionLeavesThoseOfTheOthers(t *testing.T) {
	t.Parallel()
	for _, retires := range []bool{false, true} {
		broker := brokertest.Start(t, nil)
		broker.Create("orders", 2)
		var sources []string
		for i := range 2 {
			broker.Send(fmt.Sprint("orders-partition-", i), brokertest.Single(brokertest.Text("a", `{"v":1}`)))
			sources = append(sources, fmt.Sprintf("{from: '%s', partition: %d, topic: t%[2]d, pulsar-subscription: lake}", broker.Address("orders"), i))
		}
		w := &slotWorld{alarmWorld: newAlarmWorld(t, rand.New(rand.NewPCG(1, 1)))}
		w.syncSources(sources...)
		w.syncSources(sources[1])
		if retires {
			w.retire("store", "t0")
		} else {
			w.succeed("%s", w.printedUnsubscribe())
		}
		if left := fmt.Sprint(len(broker.Cursors("orders-partition-0")), len(broker.Cursors("orders-partition-1"))); left != "0 1" {
			w.fail("the partitions have %s subscriptions", left)
		}
	}
}

func TestAFailingSourceDoesNotHideAnotherSlotOfItsDatabase(t *testing.T) {
	w := newSlotWorld(t)
	failing := "{from: '${RETIRED_DB}', publication: missing, slot: s2, table: public.b}"
	w.syncSources(fileSource, slotSource)
	w.syncSources(fileSource, failing)
	w.listsSlots("s")
}
