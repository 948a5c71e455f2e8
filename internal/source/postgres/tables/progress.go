package tables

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

// Progress is what a store knows of a slot. The topic of an idle table commits nothing, so its cursor falls behind the slot, just as it
// does in a restored store. What tells the two apart is a record of how far each topic was found complete.
//
// A cycle writes its record before it advances the slot. Records are never changed, and all that they say stays true of their log. So a cycle joins
// all that it finds, and deletes only those that it has read. A lost record costs a repair, and never a row.
// Only Drops and Pending can change: each cycle writes them again from the options and the cursors. After a restore of the database,
// facts give way to Diverged; see internal/source/postgres/logical/diverged.go.
type Progress struct {
	Record

	store  objstore.Store
	folder string
	keys   []string // of the records that were read
	stored []byte   // the only one of them, or nil

	WasOnStandby bool // the slot was on one, at the reader's address
	HasRestarted bool // the server may have, since the last record was written

	IsClaimed bool   // the slot belongs to this store, although no record is known to be of these topics
	Doubtful  []Fact // of the records that may be of this slot; see reader.mayOwn
}

// Record is an object in slots/SYSTEM/SLOT/. That it exists says that the slot belongs to this store.
type Record struct {
	Through   manifest.LSN `json:"through"`            // this store may have advanced the slot so far; 0: the slot is new
	Overtaken int          `json:"overtaken,omitzero"` // cycles in a row that have found it further
	Topics    []Fact       `json:"topics"`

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

	// Unproven has the topics that may be of another log, until the stream refutes that or they begin a repair; see internal/source/postgres/logical/unproven.go.
	Unproven map[manifest.TopicID]ProofNeed `json:"unproven,omitempty"`
}

// Fact says that a topic whose last transaction is Last lacks no change that commits before Through.
type Fact struct {
	Name    string                  `json:"name"`
	Topic   manifest.TopicID        `json:"topic"`
	Last    manifest.PostgresCommit `json:"last"`
	Through manifest.LSN            `json:"through"`
}

// ProofNeed is what a record keeps of such a topic.
type ProofNeed struct {
	Turn int64        `json:"turn"` // of its cursor; 0 until a cycle has read that
	From manifest.LSN `json:"from"` // where the slot was after the restart
}

const maxRecordBytes = 64 << 20

// SlotReader is what a cycle knows of the slot that it reads.
//
// Clones of one backup have the same system identifier, and so the same folder of records. But so do a primary and the standby that
// succeeds it, and nothing in the server tells the two cases apart. The topics do: after a failover the same ones go on.
type SlotReader struct {
	Address string // of the server and the database
	Started string // see catalog.Setup
	Slot    server.Slot
	Topics  map[string]bool
}

// owns reports whether a record is that of the reader's slot.
func (me SlotReader) owns(r *Record) bool {
	sharesTopic := slices.ContainsFunc(r.Topics, func(f Fact) bool { return me.Topics[f.Name] })
	isAtSlot := me.Slot.Exists && r.Through == me.Slot.Confirmed
	if sharesTopic || isAtSlot || r.Started == me.Started {
		return true
	}
	if r.Address == "" {
		return me.Slot.Exists
	}
	return r.Address == me.Address && len(r.Topics) == 0
}

// mayOwn reports whether a record can be that of the reader's slot, as after a restart of the server if all topics are new. Such a record
// shows that the slot is this store's, and its topics keep their place in the log. But it is not replaced.
func (me SlotReader) mayOwn(r *Record) bool {
	return me.Slot.Exists && r.Address == me.Address
}

// ErrSlotMoved says that another cycle has advanced the slot after this one had looked at it.
var ErrSlotMoved = fmt.Errorf("%w: another cycle has advanced the replication slot", manifest.ErrConflict)

func LoadProgress(ctx context.Context, store objstore.Store, system, slot string, me SlotReader) (*Progress, error) {
	for try := 1; ; try++ {
		p := &Progress{store: store, folder: path.Join("slots", manifest.EscapeName(system), slot) + "/"}
		p.Address, p.Started = me.Address, me.Started
		err := p.load(ctx, me)
		switch {
		case err == nil:
			return p, nil
		case !errors.Is(err, objstore.ErrNotFound):
			return nil, fmt.Errorf("read %s: %w", p.folder, err)
		case try == 5:
			return nil, ErrSlotMoved
		}
	}
}

func (p *Progress) load(ctx context.Context, me SlotReader) error {
	for e, err := range p.store.List(ctx, p.folder, "") {
		if err != nil {
			return err
		}
		data, err := p.store.Get(ctx, e.Key, maxRecordBytes)
		if err != nil {
			return err
		}
		var r Record
		if json.Unmarshal(data, &r) != nil { // a damaged one counts as lost
			r = Record{}
		}
		if !me.owns(&r) {
			if me.mayOwn(&r) {
				p.IsClaimed = true
				p.Doubtful = append(p.Doubtful, r.Furthest()...)
			}
			continue
		}
		p.keys = append(p.keys, e.Key)
		p.stored = data
		p.HasRestarted = p.HasRestarted || r.Started != me.Started
		p.WasOnStandby = p.WasOnStandby || (r.IsOnStandby && r.Address == me.Address)
		p.join(r)
	}
	p.HasRestarted = p.HasRestarted || !p.Exists()
	if len(p.keys) > 1 {
		p.stored = nil
	}
	return nil
}

func (p *Progress) Exists() bool { return len(p.keys) > 0 }

func (r *Record) join(other Record) {
	if other.Through >= r.Through {
		r.Through, r.Overtaken = other.Through, other.Overtaken
	}
	r.FormerSystem = cmp.Or(r.FormerSystem, other.FormerSystem)
	for _, f := range other.Topics {
		r.Add(f)
	}
	for topic, turn := range other.Diverged {
		r.NoteDiverged(topic, turn)
	}
	for topic, need := range other.Unproven {
		r.AddProofNeed(topic, need)
	}
	for oid, d := range other.Drops {
		r.setDrop(oid, d)
	}
	for topic, p := range other.Pending {
		r.addPending(topic, p)
	}
}

// ContinueAt takes over the record of a slot that pg_upgrade has moved from another cluster to a position.
func (p *Progress) ContinueAt(at manifest.LSN, old Record, system string) {
	for i, f := range old.Topics {
		if f.Through >= old.Through {
			old.Topics[i].Through = at
		}
	}
	old.Through, old.Overtaken, old.FormerSystem = at, 0, system
	p.join(old)
	p.IsClaimed = true
}

func compareFacts(a, b Fact) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Last.LSN, b.Last.LSN), cmp.Compare(a.Last.Micros, b.Last.Micros))
}

func (r *Record) Add(f Fact) {
	i, isKnown := slices.BinarySearchFunc(r.Topics, f, compareFacts)
	if isKnown {
		r.Topics[i].Through = max(r.Topics[i].Through, f.Through)
	} else {
		r.Topics = slices.Insert(r.Topics, i, f)
	}
}

// NoteDiverged records that the cursor of a topic at a turn is of a log that the server no longer has, as after a restore of the database.
func (r *Record) NoteDiverged(topic manifest.TopicID, turn int64) {
	if r.Diverged == nil {
		r.Diverged = make(map[manifest.TopicID]int64)
	}
	r.Diverged[topic] = max(r.Diverged[topic], turn)
}

// AddProofNeed keeps the more careful values if the topic has a need already.
func (r *Record) AddProofNeed(topic manifest.TopicID, need ProofNeed) {
	if r.Unproven == nil {
		r.Unproven = make(map[manifest.TopicID]ProofNeed)
	}
	known, isNoted := r.Unproven[topic]
	switch {
	case !isNoted:
		r.Unproven[topic] = need
	case known.Turn == 0 || need.Turn == 0:
		r.Unproven[topic] = ProofNeed{From: min(known.From, need.From)}
	default:
		r.Unproven[topic] = ProofNeed{max(known.Turn, need.Turn), min(known.From, need.From)}
	}
}

func (r *Record) IsDiverged(topic manifest.TopicID, turn int64) bool {
	at, isNoted := r.Diverged[topic]
	return isNoted && at == turn
}

// HasFactAfter reports whether a topic was found complete beyond a position.
func (r *Record) HasFactAfter(at manifest.LSN) bool {
	return slices.ContainsFunc(r.Topics, func(f Fact) bool { return f.Through > at })
}

// ForgetFrom drops the facts of a topic whose last transaction is at a position or later.
func (r *Record) ForgetFrom(topic manifest.TopicID, last manifest.LSN) {
	r.Topics = slices.DeleteFunc(r.Topics, func(f Fact) bool { return f.Topic == topic && f.Last.LSN >= last })
}

// throughOf returns how far a topic with a last transaction is known to be complete, or 0.
func (r *Record) throughOf(topic manifest.TopicID, last manifest.PostgresCommit) manifest.LSN {
	if i, isKnown := slices.BinarySearchFunc(r.Topics, Fact{Topic: topic, Last: last}, compareFacts); isKnown {
		return r.Topics[i].Through
	}
	return 0
}

// Furthest returns the fact with the last transaction of each topic.
func (r *Record) Furthest() (facts []Fact) {
	for i, f := range r.Topics {
		if i+1 == len(r.Topics) || r.Topics[i+1].Topic != f.Topic {
			facts = append(facts, f)
		}
	}
	return facts
}

// Advance notes that the slot moves to a position, and forgets the facts that are of no use then.
func (r *Record) Advance(to manifest.LSN) {
	r.Through = max(r.Through, to)
	r.Topics = slices.DeleteFunc(r.Furthest(), func(f Fact) bool { return f.Through < to })
}

func (p *Progress) SaveIfChanged(ctx context.Context) error {
	if data, _ := json.Marshal(p.Record, json.Deterministic(true)); bytes.Equal(data, p.stored) {
		return nil
	}
	return p.Save(ctx)
}

// Save writes the record in place of those that were read.
func (p *Progress) Save(ctx context.Context) error {
	data, err := json.Marshal(p.Record, json.Deterministic(true))
	if err != nil {
		return err
	}
	key := p.folder + manifest.NewID() + ".json"
	if err := objstore.PutOnce(ctx, p.store, key, data); err != nil {
		return fmt.Errorf("put %s: %w", key, err)
	}
	if err := p.DeleteRecords(ctx); err != nil {
		return err
	}
	p.keys, p.stored = []string{key}, data
	return nil
}

func (p *Progress) DeleteRecords(ctx context.Context) error {
	for _, key := range p.keys {
		if err := p.store.Delete(ctx, key); err != nil {
			return fmt.Errorf("delete %s: %w", key, err)
		}
	}
	return nil
}
