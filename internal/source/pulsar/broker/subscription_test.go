package broker

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/ops/resync"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/brokertest"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/wire"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/segments"
)

func TestUnsubscribeLetsPulsarTrim(t *testing.T) {
	w := newWorld(t, 0)
	w.send("a=1")
	w.add()
	w.ok(w.unsubscribe(""))
	w.isAcknowledged()
	w.send("b=1")
	w.trim()
	w.add()
	w.hasDoubts(manifest.DoubtMissedRecords)
}

func (w *world) unsubscribe(name string) error {
	o := source.Options{From: w.options.From}
	o.SetValue(subscriptionOption, name)
	return w.withMatch(func(m *source.Match) error {
		_, err := m.Source.(source.Subscriber).Unsubscribe(w.Context(), source.NewJob(o, w.env), w.latest())
		return err
	})
}

func TestUnsubscribeRemovesOnlyWhatTheTopicHasStored(t *testing.T) {
	w := newWorld(t, 0, "source=a", "pulsar-subscription=mine")
	w.send("a=1")
	w.add()
	if err := w.unsubscribe("typo"); !strings.Contains(fmt.Sprint(err), "but mine at") {
		t.Fatal(err)
	}
	w.ok(w.unsubscribe(""))
	w.isAcknowledged()
}

func TestANewSubscriptionReplacesTheEarlierOne(t *testing.T) {
	w := newWorld(t, 0)
	w.send("a=1")
	w.add()
	w.set("pulsar-subscription=mine")
	w.add()
	w.equal("the subscriptions", w.Cursors("in"), "map[mine:13:0]")
	w.hasDoubts()
}

func TestAnEarlierSubscriptionStaysIfOthersMayNeedIt(t *testing.T) {
	t.Run("it has a name of the user's", func(t *testing.T) {
		w := newWorld(t, 0, "pulsar-subscription=theirs")
		w.send("a=1")
		w.add()
		w.set("pulsar-subscription=mine")
		w.add()
		w.equal("the subscriptions", w.Cursors("in"), "map[mine:13:0 theirs:13:0]")
		w.hasWarned("topics unsubscribe persistent://public/default/in -s theirs")
	})
	t.Run("a copy of the store has read on", func(t *testing.T) {
		w := newWorld(t, 0)
		w.send("a=1")
		w.add()
		w.send("b=1")
		w.Subscribe("in", defaultSubscription(w.latest()), segments.At(13, 1))
		w.set("pulsar-subscription=mine")
		w.add()
		w.isAcknowledged("13:1", "13:1")
		w.hasWarned("ahead of the topic")
	})
	t.Run("the new one does not keep the unread entries", func(t *testing.T) {
		w := newWorld(t, 0, "key=id")
		w.send(`1={"id":1}`)
		w.add()
		w.send(`2={"id":2} 3={"id":3}`)
		w.Subscribe("in", "mine", segments.At(13, 2))
		w.set("pulsar-subscription=mine")
		w.env.Stop = func() bool { return true }
		for range 2 {
			w.add()
			w.equal("the number of subscriptions", len(w.Cursors("in")), 2)
		}
		w.add()
		w.equal("the subscriptions", w.Cursors("in"), "map[mine:13:2]")
	})
}

// The broker is asked at each write to the store, which are all the states that a kill can leave.
func TestAFirstImportHasNoSubscriptionUntilItHasStoredSomething(t *testing.T) {
	w := newWorld(t, 0, "key=misspelt")
	w.send(`1={"id":1}`)
	w.fails(ingest.ErrBadRecord, "misspelt")
	w.hasWarned("Pulsar keeps no messages for this topic yet")
	if err := w.resync(resync.Options{DryRun: true}); !errors.Is(err, ingest.ErrBadRecord) {
		t.Fatal(err)
	}
	w.isAcknowledged()

	w.options.Format.Key = "id"
	store, writes := w.env.Store, 0
	var err error
	w.topic, err = manifest.Open(t.Context(), fault.New(store, func(op fault.Op) fault.Fault {
		if op.Verb == fault.Put && strings.Contains(op.Key, "/m/") {
			writes++
			w.isAcknowledged()
		}
		return fault.None
	}), "t", w.env.Topics)
	w.ok(err)
	w.add()
	w.equal("the commits", writes, 1)
	w.isAcknowledged("13:0")
}

func TestAFirstImportThatStopsEarlyKeepsTheUnreadHistory(t *testing.T) {
	w := newWorld(t, 0)
	w.send("a=1 b=1")
	w.Roll("in")
	w.send("c=1 d=1")
	w.env.Stop = func() bool { return true }
	for _, position := range []string{"13:0", "13:1", "16:0", "16:1"} {
		w.add()
		w.isAcknowledged(position)
		if position == "13:0" {
			w.Trim("in")
		}
	}
	w.hasState("a=1 b=1 c=1 d=1")
	w.hasDoubts()
}

// beforeCommits calls a function before each commit, which it can make fail.
func (w *world) beforeCommits(do func(number int) fault.Fault) {
	commits := 0
	var err error
	w.topic, err = manifest.Open(w.Context(), fault.New(w.env.Store, func(op fault.Op) fault.Fault {
		if op.Verb != fault.Put || !strings.Contains(op.Key, "/m/") {
			return fault.None
		}
		commits++
		return do(commits)
	}), "t", w.env.Topics)
	w.ok(err)
}

func TestATrimBeforeTheFirstCommitIsADoubtIfItTakesUnreadMessages(t *testing.T) {
	for _, c := range []struct {
		name, read, lost string
		failingImports   int // that cannot commit the doubt
	}{
		{name: "nothing is lost", read: "a=1 b=1"},
		{name: "messages are lost", read: "a=1 b=1", lost: "c=1 a=-"},
		{name: "the topic was empty", lost: "c=1"},
		{name: "imports die before they store the doubt", read: "a=1 b=1", lost: "c=1", failingImports: 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t, 0)
			w.env.Topics.Pause = pauseBriefly
			w.send(c.read)
			isDown := c.failingImports > 0
			w.beforeCommits(func(number int) fault.Fault {
				if number == 1 {
					w.send(c.lost)
					w.trim()
				} else if isDown {
					return fault.Before
				}
				return fault.None
			})
			for range c.failingImports {
				if _, err := w.try(); err == nil {
					t.Fatal("the import has not tried to store a doubt")
				}
			}
			isDown = false
			w.add()
			w.hasState(c.read)
			if c.lost == "" {
				w.hasDoubts()
				return
			}
			w.hasDoubts(manifest.DoubtMissedRecords)

			w.settleDoubts()
			w.add()
			w.send("d=1")
			w.add()
			w.hasDoubts() // the same loss is reported once
			w.isAcknowledged("16:0")
		})
	}
}

func TestATrimThatOvertakesAFirstImportIsNoticed(t *testing.T) {
	w := newWorld(t, 0)
	w.send("a=1 b=1")
	w.Roll("in")
	w.send("c=1")
	w.atFrame(wire.Flow, 4, func() { w.Trim("in") }) // a has arrived
	w.add()
	w.hasState("a=1 c=1")
	w.hasDoubts(manifest.DoubtMissedRecords)
}

func TestASubscriptionThatIsMadeAgainIsAcknowledgedEvenIfTheImportFails(t *testing.T) {
	w := newWorld(t, 0, "key=id")
	w.send(`1={"id":1}`)
	w.add()
	w.ok(w.unsubscribe(""))
	w.send("2=bad")
	w.fails(ingest.ErrBadRecord, "13:1")
	w.isAcknowledged("13:0")
}

func TestRefusedSubscriptionsNameTheirCause(t *testing.T) {
	refuse := func(code int64, text string) func(*world) {
		return func(w *world) {
			w.Intercept(func(s *brokertest.Session, f wire.Frame) bool {
				isDurable := f.Command == wire.Subscribe && f.Body.Int(8) == 1
				if isDurable {
					s.Refuse(f.Body.Int(5), code, text)
				}
				return isDurable
			})
		}
	}
	isUsage := func(err error) bool { return errors.As(err, new(*source.UsageError)) }
	is := func(kind error) func(error) bool { return func(err error) bool { return errors.Is(err, kind) } }
	for _, c := range []struct {
		prepare func(*world)
		hasKind func(error) bool
		text    string
	}{
		{func(w *world) { w.ForbidSubscriptions("in") }, isUsage, "does not let clients create one"},
		{func(w *world) { w.LimitConsumers("in", 1) }, is(failure.ErrBlocked), "a limit on consumers"},
		{refuse(wire.CodeNotAllowed, "Exceed the maximum number of subscriptions of the topic"), is(failure.ErrBlocked), "a limit on subscriptions"},
		{refuse(wire.CodeNotAllowed, "Topic doesn't support Failover sub type!"), isUsage, "Failover"},
		{refuse(wire.CodeConsumerBusy, "Subscription is of different type"), isUsage, "in use"},
		{refuse(wire.CodeAuthorization, "Client is not authorized to subscribe"), is(failure.ErrDenied), `as "lake"`},
	} {
		w := newWorld(t, 0, "pulsar-subscription=lake")
		w.send("a=1")
		w.add()
		w.ok(w.unsubscribe(""))
		w.send("b=1")
		c.prepare(w)
		_, err := w.try()
		for _, err := range []error{err, w.dryRun()} {
			if !c.hasKind(err) || errors.Is(err, failure.ErrUnreachable) || errors.Is(err, manifest.ErrConflict) || !strings.Contains(err.Error(), c.text) {
				t.Errorf("the error is %v, want %q", err, c.text)
			}
		}
	}
}

func TestAFirstImportStoresNothingUntilAnAdministratorHasMadeTheSubscription(t *testing.T) {
	w := newWorld(t, 0, "pulsar-subscription=lake")
	w.send("a=1")
	w.ForbidSubscriptions("in")
	w.fails(wire.ErrNoSubscription, `"lake"`)
	w.hasLog("")
	w.Subscribe("in", "lake", segments.At(13, 0))
	w.ok(w.dryRun())
	w.add()
	w.hasState("a=1")
	w.hasDoubts()
}

func TestADryRunWarnsOfQuotasThatBlockProducers(t *testing.T) {
	w := newWorld(t, 0)
	w.ok(w.dryRun())
	w.hasWarned("--pulsar-admin")
	w.add()
	w.ok(w.dryRun())
	w.hasWarned()

	for answer, want := range map[string][]string{
		`{}`: nil,
		`{"destination_storage":{"limitSize":-1,"limitTime":5,"policy":"producer_request_hold"}}`:     nil,
		`{"destination_storage":{"limitSize":1000,"policy":"consumer_backlog_eviction"}}`:             nil,
		`{"destination_storage":{"limitSize":100000,"limitTime":5,"policy":"producer_request_hold"}}`: {"larger than 100 kB"},
		`{"message_age":{"limitSize":-1,"limitTime":60,"policy":"producer_exception"}}`:               {"older than 1m0s"},
		`<html>`: {"it is unknown"},
	} {
		admin := httptest.NewServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) { fmt.Fprint(out, answer) }))
		w.set("pulsar-admin=" + admin.URL)
		w.ok(w.dryRun())
		admin.Close()
		w.hasWarned(want...)
	}
}

// A new subscription begins where the missing one would be, so only its backlog tells them apart.
func TestATrimBeforeAnEmptyPartitionIsSubscribedIsADoubt(t *testing.T) {
	for _, later := range []string{"", "b=1"} {
		w := newWorld(t, 0)
		w.add()
		w.ok(w.unsubscribe("")) // as after a kill that follows the commit
		w.send("a=1")
		w.trim()
		if later != "" {
			w.Subscribe("in", defaultSubscription(w.latest()), segments.At(13, -1)) // by an import that died before it stored the doubt
			w.RestartProducer("in")
			w.send(later)
		}
		w.add()
		w.hasState(later)
		w.hasDoubts(manifest.DoubtMissedRecords)

		w.settleDoubts()
		w.add()
		w.send("z=1")
		w.add()
		w.hasDoubts() // the same loss is reported once
	}
}

// pauseBriefly gives up after a few tries, without the 25 seconds that a real import waits for its store.
func pauseBriefly(_ context.Context, try int) error {
	if try >= 5 {
		return errors.New("gave up")
	}
	return nil
}
