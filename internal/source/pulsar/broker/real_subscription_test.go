package broker_test

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/drivers"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/wire"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/segments"
)

// The broker creates topics for any client that lets it, as by Pulsar's default.
func TestRealTopicsAreNeverCreated(t *testing.T) {
	m := newMirror(t, 2)
	before, token := m.namespace.Topics(), m.cluster.Token(t, 0)
	for _, service := range []string{m.cluster.Plain, m.cluster.Proxy} {
		for _, name := range []string{"missing", "missing-partition-0", "orders-partition-7"} {
			from := service + "/" + m.namespace.Name + "/" + name
			for _, option := range []string{"merge-partitions=false", "merge-partitions=true"} {
				if _, err := m.topic().Ingest(t.Context(), from, option, "pulsar-token="+token); !errors.Is(err, fs.ErrNotExist) {
					t.Errorf("ingest %s with %s: got %v, want that it does not exist", from, option, err)
				}
			}
			for _, isDryRun := range []bool{true, false} {
				file := []byte("sources: [{from: '" + from + "', pulsar-token: " + token + "}]")
				if _, err := storeOn(m.store).Sync(t.Context(), "sync.yaml", ledgerfold.SyncOptions{Text: file, DryRun: isDryRun}); err == nil || !strings.Contains(err.Error(), "creates no topics") {
					t.Errorf("a sync of %s, as a dry run %t: got %v, want that the topic does not exist", from, isDryRun, err)
				}
			}
		}
	}
	if after := m.namespace.Topics(); !slices.Equal(after, before) {
		t.Errorf("Pulsar has the topics %q, and had %q", after, before)
	}
	for name, err := range storeOn(m.store).Topics(t.Context()) {
		if name != "t" {
			t.Errorf("the store has got the topic %q, %v", name, err)
		}
	}
}

// diesAtCommit gives the first commit an outcome, and fails all requests after it.
func diesAtCommit(outcome fault.Fault) fault.Hook {
	isDead := false
	return func(op fault.Op) fault.Fault {
		switch {
		case isDead:
			return fault.Before
		case isCommit(op):
			isDead = true
			return outcome
		}
		return fault.None
	}
}

func TestRealAcknowledgementsFollowTheCommit(t *testing.T) {
	m := newMirror(t, 0)
	m.send("a=1")
	m.ingest()
	stored := m.source.State().Last
	m.send("b=2 c=3")

	// After a lost reply the import cannot know that it has committed.
	for _, outcome := range []fault.Fault{fault.Before, fault.After} {
		_, err := m.tryWith(diesAtCommit(outcome))
		if cursor := m.acknowledged(); err == nil || cursor != stored {
			t.Fatalf("after a commit that has ended with %v the cursor is %v, want %v", err, cursor, stored)
		}
	}
	m.ingest()
	m.has("a=1 b=2 c=3")
	if cursor, last := m.acknowledged(), m.source.State().Last; cursor != last {
		t.Errorf("the cursor is %v, want %v", cursor, last)
	}
}

// An entry that stayed in the backlog would let a quota by age block the producers of an idle topic.
func TestRealImportsLeaveNoBacklogForAQuota(t *testing.T) {
	peers.Pulsar(t)
	for name, end := range map[string]func(*mirror){
		"a message":       func(*mirror) {},
		"a commit marker": func(m *mirror) { m.produceIn("x", "b=2"); m.source.Commit("x") },
		"aborted entries": func(m *mirror) { m.produceIn("x", "b=2"); m.source.Abort("x") },
		"entries that are aborted after an import": func(m *mirror) {
			m.produceIn("x", "b=2")
			m.ingest()
			m.source.Abort("x")
		},
		"aborted entries in a new ledger": func(m *mirror) {
			m.ingest()
			m.source.Unload()
			m.produceIn("x", "b=2")
			m.source.Abort("x")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newMirror(t, 0)
			m.send("a=1")
			end(m)
			m.ingestUntilAcknowledged()
			time.Sleep(2 * time.Second) // so that a backlog would be too old
			if m.source.LimitBacklog(1) {
				t.Error("the quota blocks the producers")
			}
		})
	}
}

func TestRealQuotasBlockProducersWhileImportsDoNotRun(t *testing.T) {
	m := newMirror(t, 0)
	m.ingest()
	m.send("a=1")
	time.Sleep(2 * time.Second) // so that the backlog is too old
	if !m.source.LimitBacklog(1) {
		t.Fatal("the quota does not block the producers")
	}
	m.ingest()
	if m.source.LimitBacklog(1) {
		t.Fatal("the quota still blocks the producers after an import")
	}
	m.send("c=3")
	m.ingest()
	m.has("a=1 c=3")
}

func TestRealDryRunsMakeNoSubscription(t *testing.T) {
	m := newMirror(t, 0)
	m.send("a=1 b=2")
	results, err := storeOn(m.store).Sync(t.Context(), "sync.yaml", ledgerfold.SyncOptions{Text: m.syncFile(), DryRun: true})
	m.must(err)
	if cursors := m.source.State().Cursors; len(cursors) > 0 {
		t.Errorf("a dry run has left the subscriptions %v", cursors)
	}
	if backlog := results[0].Backlog.Records; backlog != 2 {
		t.Errorf("the backlog has %d records, want 2", backlog)
	}
	m.has("")
}

func TestRealPatternsTakeEachTopicOnce(t *testing.T) {
	m := newMirror(t, 3)
	m.send("a=1 b=2 c=3 d=4")
	other := m.namespace.Create("users", 0)
	other.Produce(peers.PulsarSend{Messages: written("e=5"), Transaction: "x"}) // so Pulsar has system topics here
	other.Commit("x")
	file := []byte("sources: [{from: '" + m.service + "/" + m.namespace.Name + "/*'}]")
	results, err := storeOn(m.store).Sync(t.Context(), "sync.yaml", ledgerfold.SyncOptions{Text: file})
	m.must(err)
	got := make(map[string]int64)
	for _, r := range results {
		got[r.Topic] = r.Messages
	}
	if want := map[string]int64{m.source.Name: 4, other.Name: 1}; !maps.Equal(got, want) {
		t.Errorf("the topics have got %v messages, want %v", got, want)
	}
}

func TestRealUnsubscribeRemovesOnlyTheSubscriptionOfItsTopic(t *testing.T) {
	peers.Pulsar(t)
	for _, partitions := range []int{0, 2} {
		t.Run(fmt.Sprint("partitions=", partitions), func(t *testing.T) {
			m := newMirror(t, partitions)
			m.send("a=1 b=2")
			m.sync()
			m.withNewStore().ingest("merge-partitions")
			for range 2 {
				_, err := drivers.Unsubscribe(t.Context(), "t", source.Options{From: m.from()}, source.Env{Store: m.store}, nil)
				m.must(err)
				for _, partition := range m.logs() {
					if left := slices.Collect(maps.Keys(partition.State().Cursors)); !slices.Equal(left, []string{mirrorSubscription}) {
						t.Errorf("%s has the subscriptions %q, want only %s", partition.Name, left, mirrorSubscription)
					}
				}
			}
			m.send("c=3")
			m.sync()
			m.hasLive("a=1 b=2 c=3")
			m.hasDoubts()
		})
	}
}

func TestRealFirstImportsSubscribeAtTheirCursorOnceTheyHaveOne(t *testing.T) {
	m := newMirror(t, 0)
	m.send(strings.Repeat("k="+strings.Repeat("x", 2000)+" ", 20))
	m.source.Roll()
	m.send("a=1")
	if _, err := m.try("key=misspelt"); !errors.Is(err, ledgerfold.ErrBadInput) || len(m.source.State().Cursors) > 0 {
		t.Fatalf("after the error %v, the subscriptions are %v", err, m.source.State().Cursors)
	}

	m.store = new(mem.Store)
	_, err := storeOn(m.store).Create(t.Context(), "t", "segment_bytes=1024")
	m.must(err)
	commits := 0
	_, err = m.tryWith(func(op fault.Op) fault.Fault {
		if isCommit(op) {
			commits++
		}
		if commits > 1 {
			return fault.Before
		}
		return fault.None
	})
	if cursor, last := m.acknowledged(), m.source.State().Last; err == nil || cursor.Ledger >= last.Ledger || cursor.Entry < 0 {
		t.Fatalf("after the error %v, the cursor is %v, want an entry of a ledger before %v", err, cursor, last)
	}
	m.ingest()
	m.equalsReader()
}

// refusedDryRun waits until a dry run notices a policy, which brokers apply in the background, and returns its error.
func (m *mirror) refusedDryRun() error {
	m.Helper()
	for range 200 {
		file := m.syncFile("pulsar-subscription: " + mirrorSubscription)
		if _, err := storeOn(m.store).Sync(m.Context(), "sync.yaml", ledgerfold.SyncOptions{Text: file, DryRun: true}); err != nil {
			return err
		}
		time.Sleep(50 * time.Millisecond)
	}
	m.Fatal("dry runs do not notice the policy")
	return nil
}

func TestRealRefusalsOfTheSubscriptionNameTheirCause(t *testing.T) {
	m := newMirror(t, 0)
	m.send("a=1")
	policies := "namespaces/" + m.namespace.Name
	m.cluster.Administer(t, "POST", policies+"/autoSubscriptionCreation", `{"allowAutoSubscriptionCreation":false}`)
	ofDryRun := m.refusedDryRun()
	if _, err := m.try(); !errors.Is(err, wire.ErrNoSubscription) || !errors.Is(ofDryRun, wire.ErrNoSubscription) {
		t.Fatalf("the errors are %v and %v", ofDryRun, err)
	}
	m.cluster.Administer(t, "PUT", "persistent/"+m.source.Name+"/subscription/"+mirrorSubscription, "")
	m.ingest()
	m.has("a=1")

	m.send("b=1")
	m.cluster.Administer(t, "POST", policies+"/maxConsumersPerTopic", "1")
	ofDryRun = m.refusedDryRun()
	if _, err := m.try(); !errors.Is(err, failure.ErrBlocked) || !errors.Is(ofDryRun, failure.ErrBlocked) {
		t.Fatalf("the errors are %v and %v", ofDryRun, err)
	}
}

func TestRealQuotasAreReadFromTheAdminAPI(t *testing.T) {
	m := newMirror(t, 2)
	admin, err := url.Parse(m.cluster.Admin)
	m.must(err)
	client := wire.Client{Login: wire.Login{Token: wire.TokenOf(m.cluster.AdminToken(t))}}
	for _, want := range []string{"[]", "[{0 60 producer_exception}]"} {
		quotas, err := client.BlockingQuotas(t.Context(), admin, "persistent://"+m.source.Name)
		if fmt.Sprint(quotas) != want || err != nil {
			t.Errorf("the quotas are %v, %v; want %s", quotas, err, want)
		}
		m.source.LimitBacklog(60)
	}
}

func TestRealBatchesByKeyRaiseNoDoubt(t *testing.T) {
	for _, list := range []string{"a=0 b=1 a=2 b=3", "a=0 b=1 c=2 c=3 a=4"} {
		m := newMirror(t, 0)
		m.source.Produce(peers.PulsarSend{Messages: written(list), Batch: 10, ByKey: true})
		m.ingest()
		m.equalsReader()
	}
}

func TestRealTrimsBeforeAnEmptyPartitionIsSubscribedAreADoubt(t *testing.T) {
	m := newMirror(t, 0)
	_, err := m.tryWith(diesAtCommit(fault.After))
	if cursors := m.source.State().Cursors; err == nil || len(cursors) > 0 || !m.latest().ReadsPulsar() {
		t.Fatalf("want a stored cursor without a subscription; the error is %v, and the subscriptions are %v", err, cursors)
	}
	m.send("lost=1")
	m.source.Trim()
	_, err = m.try()
	m.must(err)
	m.has("")
	m.hasDoubts(manifest.DoubtMissedRecords)
}

// Like a trim, these entries leave the broker with a last entry and no message to read.
func TestRealTransactionsAtTheBeginningOfAPartitionAreNoDoubt(t *testing.T) {
	m := newMirror(t, 0)
	m.ingest()
	m.produceIn("x", "undone=1")
	m.ingest()
	m.source.Abort("x")
	m.ingest()
	m.produceIn("y", "a=1")
	m.source.Roll()
	m.ingest()
	m.source.Commit("y")
	m.ingest()
	m.has("a=1")
}

// This is why a trim before the first successful import can go unnoticed: the protocol has no request that tells the two topics apart.
func TestRealTrimmedTopicsWithANewProducerLookLikeNewOnes(t *testing.T) {
	answers := func(m *mirror) (all []string) {
		service, err := url.Parse(m.service)
		m.must(err)
		client := wire.Client{Hosts: []string{service.Host}}
		defer client.Close()
		m.send("b=2")
		ledger := m.source.State().Last.Ledger
		for i, s := range []wire.Subscription{{From: segments.None}, {From: segments.None, IsCompacted: true}, {IsAtEnd: true}, {IsDurable: true}} {
			s.Topic, s.Name, s.QueueBytes = "persistent://"+m.source.Name, fmt.Sprint("s", i), 1<<20
			c, err := client.Subscribe(t.Context(), s)
			m.must(err)
			last, acknowledged, err := c.Last(t.Context())
			m.must(err)
			backlog, err := c.Backlog(t.Context())
			m.must(err)
			all = append(all, fmt.Sprint(last.Ledger-ledger, last.Entry, acknowledged.Ledger-ledger, acknowledged.Entry, backlog))
			c.Close()
		}
		for _, r := range m.source.Read() {
			all = append(all, fmt.Sprint(asStored(r).Sequence))
		}
		return all
	}
	trimmed := newMirror(t, 0)
	trimmed.send("lost=1")
	trimmed.source.Trim()
	if got, want := answers(trimmed), answers(newMirror(t, 0)); !slices.Equal(got, want) {
		t.Errorf("the trimmed topic answers %q, and a new one %q", got, want)
	}
}
