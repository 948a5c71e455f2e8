package compact

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/internal/ops/health"
	"github.com/ledgerfold/ledgerfold/internal/ops/health/lag"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/brokertest"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/file"
	"github.com/ledgerfold/ledgerfold/segments"
)

// A user edits two sync files of one store, imports by hand, retires topics, and pastes commands that the status has printed at any
// earlier time. A hold is a slot or a subscription. The oracle knows only what the user has written and run:
//
//   - Safety: nothing removes a hold that a source in a sync file names, or that a topic was last filled from by hand. Retiring the topic
//     of a source retires that source, too, so there only the sources that still have a topic count.
//   - Liveness: once the mistakes are corrected and stale-after has passed, each other hold is listed, and its command removes it.
func TestAdviceRemovesExactlyTheSlotsThatNothingNeeds(t *testing.T) {
	server := peers.StartPostgres(t)
	for i := range cmp.Or(*seeds, tier.Depth(t, 2, 10)) {
		seed := *firstSeed + i
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			h := newHoldHistory(t, server, rand.New(rand.NewPCG(uint64(seed), 97)))
			for range 24 {
				h.step()
			}
			h.settle()
		})
	}
}

const (
	pulsarTopic  = "orders"
	subscription = "lake"
	handTopic    = "hand"
)

var (
	syncFiles    = []string{"sync.yaml", "second.yaml"}
	syncedTopics = []string{"public.a", "public.b", pulsarTopic}
)

// writtenSource is the source of a topic in a sync file.
type writtenSource struct {
	file      string
	hold      string // "" for the method select
	mistake   string // the option that has one
	isPattern bool
}

type holdHistory struct {
	*slotWorld
	broker *brokertest.Broker
	rows   int

	sources map[string]writtenSource // by topic
	removed map[string]writtenSource // as they were when they left their file
	fillers map[string]int           // the number in the topic of the folder source of each file
	byHand  map[string]string        // the holds of the topics that were last filled by hand
	printed []string
}

func newHoldHistory(t *testing.T, server *peers.Database, r *rand.Rand) *holdHistory {
	h := &holdHistory{
		slotWorld: &slotWorld{newAlarmWorld(t, r), server.Create(t)}, broker: brokertest.Start(t, nil), rows: 1,
		sources: make(map[string]writtenSource), removed: make(map[string]writtenSource), fillers: make(map[string]int), byHand: make(map[string]string),
	}
	h.use(h.db)
	mistyped, err := url.Parse(h.db.Address())
	h.must(err)
	mistyped.Path += "x"
	h.Setenv("MISTYPED_DB", mistyped.String())
	h.broker.Create(pulsarTopic, 0)
	for i, topic := range syncedTopics {
		if i == 0 || h.IntN(2) == 0 {
			h.sources[topic] = h.drawSource(topic)
		}
	}
	h.write()
	h.cycles()
	return h
}

func (h *holdHistory) oneOf(choices ...string) string { return choices[h.IntN(len(choices))] }

func (h *holdHistory) drawSource(topic string) writtenSource {
	s := writtenSource{file: syncFiles[h.IntN(3)/2], hold: subscription}
	if topic != pulsarTopic {
		s.hold = h.oneOf("s", "s", "s", "s2", "")
		s.isPattern = h.IntN(4) == 0
	}
	return s
}

func (h *holdHistory) step() {
	topic := h.oneOf(syncedTopics...)
	switch n := h.IntN(20); {
	case n < 7:
		h.edit(topic)
		h.write()
		if h.IntN(3) > 0 {
			h.cycles()
		}
	case n < 9:
		h.cycleOf(h.oneOf(syncFiles...))
	case n < 11:
		h.story = append(h.story, "-- five hours pass")
		h.ahead += 5 * time.Hour
	case n < 12:
		h.ingestByHand(h.oneOf(handTopic, "public.b"))
	case n < 13:
		h.retireTopic(h.oneOf(topic, topic, handTopic))
	default:
		h.readStatus()
		if len(h.printed) > 0 {
			h.paste(h.oneOf(h.printed...))
		}
	}
}

func (h *holdHistory) edit(topic string) {
	s, isThere := h.sources[topic]
	former, wasThere := h.removed[topic]
	switch n := h.IntN(8); {
	case !isThere && wasThere && n < 6:
		h.sources[topic] = former
	case s.mistake != "" && n < 4:
		s.mistake = ""
		h.sources[topic] = s
	case !isThere, n == 0, n == 1:
		h.sources[topic] = h.drawSource(topic)
	case n < 4 && topic != pulsarTopic:
		s.mistake = h.oneOf("from", "publication", "table")
		h.sources[topic] = s
	default:
		h.removed[topic] = s
		delete(h.sources, topic)
		if n == 7 { // the file may keep none of its sources
			h.fillers[s.file]++
		}
	}
}

func (h *holdHistory) write() {
	for i, name := range syncFiles {
		entries := []string{fmt.Sprintf("{from: fine.csv, key: id, topic: f%d_%d}", i, h.fillers[name])}
		for _, topic := range syncedTopics {
			if s := h.sources[topic]; s.file == name {
				entries = append(entries, h.entryOf(topic, s))
			}
		}
		h.put(name, "store: store\nstale-after: 3h\nsources: ["+strings.Join(entries, ", ")+"]")
		h.story = append(h.story, fmt.Sprint("-- ", name, " has ", entries))
	}
}

func (h *holdHistory) entryOf(topic string, s writtenSource) string {
	if topic == pulsarTopic {
		return fmt.Sprintf("{from: '%s', pulsar-subscription: %s}", h.broker.Address(pulsarTopic), s.hold)
	}
	from, publication, table := "RETIRED_DB", "lake", topic
	switch s.mistake {
	case "from":
		from = "MISTYPED_DB"
	case "publication":
		publication += "x"
	case "table":
		table += "x"
	}
	if s.isPattern {
		table += "*"
	}
	if s.hold == "" {
		return fmt.Sprintf("{from: '${%s}', method: select, table: '%s'}", from, table)
	}
	return fmt.Sprintf("{from: '${%s}', publication: %s, slot: %s, table: '%s'}", from, publication, s.hold, table)
}

// addRows gives each source a change, so that an import shows in its topic.
func (h *holdHistory) addRows() {
	h.rows++
	h.db.Query(fmt.Sprintf("insert into a values (%d); insert into b values (%[1]d)", h.rows))
	h.broker.Send(pulsarTopic, brokertest.Single(brokertest.Text("a", `{"v":1}`)))
}

func (h *holdHistory) cycles() {
	for _, name := range syncFiles {
		h.cycleOf(name)
	}
}

func (h *holdHistory) cycleOf(name string) {
	h.addRows()
	h.ahead += time.Minute
	before := make(map[string]segments.Position)
	for topic := range h.byHand {
		before[topic] = h.latest(topic).Last
	}
	h.keepsNeeded(h.isNeeded, func() { h.run("compact sync " + h.path(name)) })
	maps.DeleteFunc(h.byHand, func(topic, _ string) bool { return h.latest(topic).Last != before[topic] })
}

// latest returns nil for a topic that does not exist.
func (h *holdHistory) latest(topic string) *manifest.Manifest {
	store, err := file.Open(h.path("store"))
	h.must(err)
	m, err := source.NewJob(source.Options{}, source.Env{Store: store}).LatestOf(h.Context(), topic)
	h.must(err)
	return m
}

// ingestByHand reads a slot that a sync has made.
func (h *holdHistory) ingestByHand(topic string) {
	slots := h.slots()
	if len(slots) == 0 {
		return
	}
	slot := h.oneOf(slots...)
	h.addRows()
	h.ahead += time.Minute
	code, _, _ := h.run(fmt.Sprintf("compact ingest %s --create --from %s --publication lake --slot %s --table public.b --store %s", topic, h.db.Address(), slot, h.path("store")))
	if code == program.Done {
		h.byHand[topic] = slot
	}
}

func (h *holdHistory) retireTopic(retired string) {
	if h.latest(retired) == nil {
		return
	}
	delete(h.byHand, retired)
	isRead := func(hold string) bool {
		for topic, s := range h.sources {
			m := h.latest(topic)
			if s.hold == hold && m != nil && (s.mistake != "table" || lag.HoldIn(m).Name == hold) {
				return true
			}
		}
		return h.isReadByHand(hold)
	}
	h.keepsNeeded(isRead, func() { h.succeed("compact delete %s --retire %s", retired, h.storeFlag()) })
}

// storeFlag names the store in one of the ways that users have.
func (h *holdHistory) storeFlag() string {
	return h.oneOf("--store "+h.path("store"), "--sync "+h.path(syncFiles[0]), "--sync "+h.path(syncFiles[1]))
}

// readStatus notes the commands that the status prints about holds and removed topics, and returns the former by their holds.
func (h *holdHistory) readStatus() map[string]string {
	commands := make(map[string]string)
	for _, p := range h.problemsWith(h.storeFlag()) {
		command := os.ExpandEnv(strings.NewReplacer(`"`, "", "'", "").Replace(p.Command))
		if p.Cause == health.AbandonedHold {
			commands[p.Hold] = command
		}
		if (p.Cause == health.AbandonedHold || p.Cause == health.RemovedTopic) && !slices.Contains(h.printed, command) {
			h.printed = append(h.printed, command)
		}
	}
	return commands
}

func (h *holdHistory) paste(command string) {
	h.keepsNeeded(h.isNeeded, func() { h.run(command) })
}

func (h *holdHistory) slots() []string {
	return strings.Fields(strings.Join(h.db.Query("select slot_name from pg_replication_slots order by 1"), " "))
}

func (h *holdHistory) holds() []string {
	if len(h.broker.Cursors(pulsarTopic)) > 0 {
		return append(h.slots(), subscription)
	}
	return h.slots()
}

func (h *holdHistory) isReadByHand(hold string) bool {
	return slices.Contains(slices.Collect(maps.Values(h.byHand)), hold)
}

func (h *holdHistory) isNeeded(hold string) bool {
	isNamed := slices.ContainsFunc(slices.Collect(maps.Values(h.sources)), func(s writtenSource) bool { return s.hold == hold })
	return isNamed || h.isReadByHand(hold)
}

// keepsNeeded is the oracle of safety.
func (h *holdHistory) keepsNeeded(isNeeded func(hold string) bool, act func()) {
	before := h.holds()
	act()
	after := h.holds()
	for _, hold := range before {
		if !slices.Contains(after, hold) && isNeeded(hold) {
			h.fail("safety: %s is removed; the sources are %+v, and by hand %v", hold, h.sources, h.byHand)
		}
	}
}

// settle is the oracle of liveness.
func (h *holdHistory) settle() {
	for topic, s := range h.sources {
		s.mistake = ""
		h.sources[topic] = s
	}
	h.write()
	h.cycles()
	h.ahead += 3 * time.Hour
	h.cycles()
	commands := h.readStatus()
	for _, hold := range h.holds() {
		command, isListed := commands[hold]
		if isListed {
			h.paste(command)
		}
		switch {
		case h.isNeeded(hold):
			if isListed {
				h.fail("false alarm: %s is listed, although it is needed", hold)
			}
		case !isListed:
			h.fail("liveness: %s is not listed; by hand %v", hold, h.byHand)
		case slices.Contains(h.holds(), hold):
			h.fail("liveness: the advice leaves %s; by hand %v", hold, h.byHand)
		}
	}
}
