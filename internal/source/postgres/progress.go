package postgres

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// progress is what a store knows of a slot. The topic of an idle table commits nothing, so its cursor falls behind the slot, just as it
// does in a restored store. What tells the two apart is a record of how far each topic was found complete.
//
// A cycle writes its record before it advances the slot. Records are never changed, and all that they say stays true of their log. So a cycle joins
// all that it finds, and deletes only those that it has read. A lost record costs a repair, and never a row.
// Only Drops and Pending can change: each cycle writes them again from the options and the cursors. After a restore of the database,
// facts give way to Diverged; see diverged.go.
type progress struct {
	record

	store  objstore.Store
	folder string
	keys   []string // of the records that were read
	stored []byte   // the only one of them, or nil

	wasOnStandby bool // the slot was on one, at the reader's address
	hasRestarted bool // the server may have, since the last record was written

	isClaimed bool   // the slot belongs to this store, although no record is known to be of these topics
	doubtful  []fact // of the records that may be of this slot; see reader.mayOwn
}

// record is an object in slots/SYSTEM/SLOT/. That it exists says that the slot belongs to this store.
type record struct {
	Through   manifest.LSN `json:"through"`            // this store may have advanced the slot so far; 0: the slot is new
	Overtaken int          `json:"overtaken,omitzero"` // cycles in a row that have found it further
	Topics    []fact       `json:"topics"`

	// Address and Started say where the slot was last read; see reader. Release 0.4.0 writes neither.
	Address string `json:"address,omitempty"`
	Started string `json:"started,omitempty"`

	IsOnStandby bool `json:"standby,omitzero"` // the slot is; release 0.5.0 does not write it

	FormerSystem string `json:"former_system,omitempty"` // from which pg_upgrade has carried the slot over

	// Drops has the tables and partitions whose topics leave out columns, by OID. It outlasts their names; see droprecord.go.
	Drops map[uint32]tableDrop `json:"drops,omitempty"`

	Pending map[string]pendingDrop `json:"pending,omitempty"` // by the name of the topic

	// Diverged has the turns of the cursors that are of another log than the server's. It stays until the topic has recorded its gap,
	// because positions no longer show that once the server has written more.
	Diverged map[manifest.TopicID]int64 `json:"diverged,omitempty"`

	// Unproven has the topics that may be of another log, until the stream refutes that or they begin a repair; see unproven.go.
	Unproven map[manifest.TopicID]proofNeed `json:"unproven,omitempty"`
}

// fact says that a topic whose last transaction is Last lacks no change that commits before Through.
type fact struct {
	Name    string                  `json:"name"`
	Topic   manifest.TopicID        `json:"topic"`
	Last    manifest.PostgresCommit `json:"last"`
	Through manifest.LSN            `json:"through"`
}

// proofNeed is what a record keeps of such a topic.
type proofNeed struct {
	Turn int64        `json:"turn"` // of its cursor; 0 until a cycle has read that
	From manifest.LSN `json:"from"` // where the slot was after the restart
}

const maxRecordBytes = 64 << 20

// reader is what a cycle knows of the slot that it reads.
//
// Clones of one backup have the same system identifier, and so the same folder of records. But so do a primary and the standby that
// succeeds it, and nothing in the server tells the two cases apart. The topics do: after a failover the same ones go on.
type reader struct {
	address string // of the server and the database
	started string // see catalog.Setup
	slot    server.Slot
	topics  map[string]bool
}

// owns reports whether a record is that of the reader's slot.
func (me reader) owns(r *record) bool {
	sharesTopic := slices.ContainsFunc(r.Topics, func(f fact) bool { return me.topics[f.Name] })
	isAtSlot := me.slot.Exists && r.Through == me.slot.Confirmed
	if sharesTopic || isAtSlot || r.Started == me.started {
		return true
	}
	if r.Address == "" {
		return me.slot.Exists
	}
	return r.Address == me.address && len(r.Topics) == 0
}

// mayOwn reports whether a record can be that of the reader's slot, as after a restart of the server if all topics are new. Such a record
// shows that the slot is this store's, and its topics keep their place in the log. But it is not replaced.
func (me reader) mayOwn(r *record) bool {
	return me.slot.Exists && r.Address == me.address
}

// errSlotMoved says that another cycle has advanced the slot after this one had looked at it.
var errSlotMoved = fmt.Errorf("%w: another cycle has advanced the replication slot", manifest.ErrConflict)

func loadProgress(ctx context.Context, store objstore.Store, system, slot string, me reader) (*progress, error) {
	for try := 1; ; try++ {
		p := &progress{store: store, folder: path.Join("slots", manifest.EscapeName(system), slot) + "/"}
		p.Address, p.Started = me.address, me.started
		err := p.load(ctx, me)
		switch {
		case err == nil:
			return p, nil
		case !errors.Is(err, objstore.ErrNotFound):
			return nil, fmt.Errorf("read %s: %w", p.folder, err)
		case try == 5:
			return nil, errSlotMoved
		}
	}
}

func (p *progress) load(ctx context.Context, me reader) error {
	for e, err := range p.store.List(ctx, p.folder, "") {
		if err != nil {
			return err
		}
		data, err := p.store.Get(ctx, e.Key, maxRecordBytes)
		if err != nil {
			return err
		}
		var r record
		if json.Unmarshal(data, &r) != nil { // a damaged one counts as lost
			r = record{}
		}
		if !me.owns(&r) {
			if me.mayOwn(&r) {
				p.isClaimed = true
				p.doubtful = append(p.doubtful, r.furthest()...)
			}
			continue
		}
		p.keys = append(p.keys, e.Key)
		p.stored = data
		p.hasRestarted = p.hasRestarted || r.Started != me.started
		p.wasOnStandby = p.wasOnStandby || (r.IsOnStandby && r.Address == me.address)
		p.join(r)
	}
	p.hasRestarted = p.hasRestarted || !p.exists()
	if len(p.keys) > 1 {
		p.stored = nil
	}
	return nil
}

func (p *progress) exists() bool { return len(p.keys) > 0 }

func (r *record) join(other record) {
	if other.Through >= r.Through {
		r.Through, r.Overtaken = other.Through, other.Overtaken
	}
	r.FormerSystem = cmp.Or(r.FormerSystem, other.FormerSystem)
	for _, f := range other.Topics {
		r.add(f)
	}
	for topic, turn := range other.Diverged {
		r.noteDiverged(topic, turn)
	}
	for topic, need := range other.Unproven {
		r.addProofNeed(topic, need)
	}
	for oid, d := range other.Drops {
		r.setDrop(oid, d)
	}
	for topic, p := range other.Pending {
		r.addPending(topic, p)
	}
}

// continueAt takes over the record of a slot that pg_upgrade has moved from another cluster to a position.
func (p *progress) continueAt(at manifest.LSN, old record, system string) {
	for i, f := range old.Topics {
		if f.Through >= old.Through {
			old.Topics[i].Through = at
		}
	}
	old.Through, old.Overtaken, old.FormerSystem = at, 0, system
	p.join(old)
	p.isClaimed = true
}

func compareFacts(a, b fact) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Last.LSN, b.Last.LSN), cmp.Compare(a.Last.Micros, b.Last.Micros))
}

func (r *record) add(f fact) {
	i, isKnown := slices.BinarySearchFunc(r.Topics, f, compareFacts)
	if isKnown {
		r.Topics[i].Through = max(r.Topics[i].Through, f.Through)
	} else {
		r.Topics = slices.Insert(r.Topics, i, f)
	}
}

// noteDiverged records that the cursor of a topic at a turn is of a log that the server no longer has, as after a restore of the database.
func (r *record) noteDiverged(topic manifest.TopicID, turn int64) {
	if r.Diverged == nil {
		r.Diverged = make(map[manifest.TopicID]int64)
	}
	r.Diverged[topic] = max(r.Diverged[topic], turn)
}

// addProofNeed keeps the more careful values if the topic has a need already.
func (r *record) addProofNeed(topic manifest.TopicID, need proofNeed) {
	if r.Unproven == nil {
		r.Unproven = make(map[manifest.TopicID]proofNeed)
	}
	known, isNoted := r.Unproven[topic]
	switch {
	case !isNoted:
		r.Unproven[topic] = need
	case known.Turn == 0 || need.Turn == 0:
		r.Unproven[topic] = proofNeed{From: min(known.From, need.From)}
	default:
		r.Unproven[topic] = proofNeed{max(known.Turn, need.Turn), min(known.From, need.From)}
	}
}

func (r *record) isDiverged(topic manifest.TopicID, turn int64) bool {
	at, isNoted := r.Diverged[topic]
	return isNoted && at == turn
}

// hasFactAfter reports whether a topic was found complete beyond a position.
func (r *record) hasFactAfter(at manifest.LSN) bool {
	return slices.ContainsFunc(r.Topics, func(f fact) bool { return f.Through > at })
}

// forgetFrom drops the facts of a topic whose last transaction is at a position or later.
func (r *record) forgetFrom(topic manifest.TopicID, last manifest.LSN) {
	r.Topics = slices.DeleteFunc(r.Topics, func(f fact) bool { return f.Topic == topic && f.Last.LSN >= last })
}

// throughOf returns how far a topic with a last transaction is known to be complete, or 0.
func (r *record) throughOf(topic manifest.TopicID, last manifest.PostgresCommit) manifest.LSN {
	if i, isKnown := slices.BinarySearchFunc(r.Topics, fact{Topic: topic, Last: last}, compareFacts); isKnown {
		return r.Topics[i].Through
	}
	return 0
}

// furthest returns the fact with the last transaction of each topic.
func (r *record) furthest() (facts []fact) {
	for i, f := range r.Topics {
		if i+1 == len(r.Topics) || r.Topics[i+1].Topic != f.Topic {
			facts = append(facts, f)
		}
	}
	return facts
}

// advance notes that the slot moves to a position, and forgets the facts that are of no use then.
func (r *record) advance(to manifest.LSN) {
	r.Through = max(r.Through, to)
	r.Topics = slices.DeleteFunc(r.furthest(), func(f fact) bool { return f.Through < to })
}

func (p *progress) saveIfChanged(ctx context.Context) error {
	if data, _ := json.Marshal(p.record, json.Deterministic(true)); bytes.Equal(data, p.stored) {
		return nil
	}
	return p.save(ctx)
}

// save writes the record in place of those that were read.
func (p *progress) save(ctx context.Context) error {
	data, err := json.Marshal(p.record, json.Deterministic(true))
	if err != nil {
		return err
	}
	key := p.folder + manifest.NewID() + ".json"
	if err := objstore.PutOnce(ctx, p.store, key, data); err != nil {
		return fmt.Errorf("put %s: %w", key, err)
	}
	if err := p.deleteRecords(ctx); err != nil {
		return err
	}
	p.keys, p.stored = []string{key}, data
	return nil
}

func (p *progress) deleteRecords(ctx context.Context) error {
	for _, key := range p.keys {
		if err := p.store.Delete(ctx, key); err != nil {
			return fmt.Errorf("delete %s: %w", key, err)
		}
	}
	return nil
}
