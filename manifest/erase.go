package manifest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Erasure says that the messages of a key were erased. It has no text of the key: its digest is made with
// the secret of the topic.
type Erasure struct {
	Digest   segments.Digest   `json:"digest"`
	Through  segments.Position `json:"through"`  // later messages of the key are new
	Messages int64             `json:"messages"` // that were stored
	Time     time.Time         `json:"time"`
	Job      JobID             `json:"job"` // that has erased them, and has the receipt

	// In is the version that the erasure has made. It is 0 if release 0.3.0 or an earlier one has made it.
	In Version `json:"in,string,omitempty"`

	// WasDeleted says that the database no longer has the erased row, however a cycle has found that out, before or after the erasure.
	// So any row that the database has later with this key is a new one.
	WasDeleted bool `json:"deleted,omitempty"`

	// LeavesOtherKeys says that the same row may still be stored under another key.
	LeavesOtherKeys bool `json:"other_keys,omitempty"`
}

func (e Erasure) key() key      { return digestKey(e.Digest[:]) }
func (e Erasure) sum() Totals   { return Totals{Items: 1} }
func (e Erasure) check() error  { return nil }
func (e Erasure) names() string { return "" }

// Has reports whether the erasure includes a position. That of a key that was never erased has none.
func (e Erasure) Has(p segments.Position) bool {
	return e.Job != "" && !p.EntryPosition().After(e.Through)
}

// Erasure returns the last erasure of a key, or false if there was none.
func (m *Manifest) Erasure(ctx context.Context, key segments.Digest) (Erasure, bool, error) {
	return getItem(ctx, m.nodes, m.lists.Erasures, Erasure{Digest: key}.key())
}

// Erasures yields the last erasure of each key, in order of digest.
//
//go:noinline // or each caller compiles the whole iterator again
func (m *Manifest) Erasures(ctx context.Context) iter.Seq2[Erasure, error] {
	return func(yield func(Erasure, error) bool) {
		for e, err := range scanList(ctx, m.nodes, m.lists.Erasures, key{}, endKey, nil) {
			if err != nil {
				yield(Erasure{}, fmt.Errorf("read version %d of topic %q: %w", m.Version, m.Name, err))
				return
			}
			if !yield(*e, nil) {
				return
			}
		}
	}
}

// endErasures applies Append.EndedErasures. CopiedFrom must be set, because a later erasure may be of a later row.
func (e Append) endErasures(ctx context.Context, m *Manifest) error {
	var changes []change[Erasure]
	for _, digest := range slices.Compact(slices.SortedFunc(slices.Values(e.EndedErasures), segments.Digest.Compare)) {
		erasure, isErased, err := m.Erasure(ctx, digest)
		if err != nil {
			return err
		}
		if isErased && !erasure.WasDeleted {
			erasure.WasDeleted = true
			changes = append(changes, put(erasure))
		}
	}
	if len(changes) == 0 {
		return nil
	}
	return changeList(ctx, m, &m.lists.Erasures, "erasures", changes...)
}

// Erase replaces the segments that have some keys by segments without them, and expires all earlier
// versions. It conflicts if the topic was compacted or its base has moved since Was, or if one of the segments is gone.
// Messages that were appended since stay.
type Erase struct {
	Was       *Manifest // that it was made from
	Originals []Replacement
	Compacted []Replacement
	Base      []Replacement
	Keys      []Erasure // Through, Time, Job and In are filled in

	// Through has the keys that are erased through another entry than Was.Last, as in a history. It can be nil.
	Through map[segments.Digest]segments.Position
}

// Replacement is a segment that takes the place of one with the same range.
type Replacement struct {
	Object string // of the old one
	With   Segment
}

func (Erase) kind() string { return "erase" }

func (e Erase) apply(ctx context.Context, m *Manifest) error {
	// Each compaction changes this list, and it may have copied messages that are to be erased.
	if !reflect.DeepEqual(m.lists.Compacted, e.Was.lists.Compacted) {
		return conflict("the topic was compacted")
	}
	if !m.hasBaseOf(e.Was) {
		return conflict("the base of replays has moved")
	}
	for _, tier := range []struct {
		name string
		list *list[Segment]
		with []Replacement
	}{{"originals", &m.lists.Originals, e.Originals}, {"compacted", &m.lists.Compacted, e.Compacted}, {"base", &m.lists.BaseTier, e.Base}} {
		var changes []change[Segment]
		for _, r := range tier.with {
			was, ok, err := getItem(ctx, m.nodes, *tier.list, r.With.key())
			if err != nil {
				return err
			}
			if !ok || was.Object != r.Object {
				return conflict("segment %s is gone", r.Object)
			}
			if was.Range != r.With.Range || r.With.Info.Counts.Rows() > was.Info.Counts.Rows() {
				return broken("%s is replaced by something else, %s", r.Object, r.With.Range)
			}
			if err := r.With.check(); err != nil {
				return err
			}
			if i := m.quarantined(r.Object); i >= 0 {
				m.Quarantined = slices.Delete(m.Quarantined, i, i+1) // it could be read
			}
			changes = append(changes, put(r.With))
		}
		if err := changeList(ctx, m, tier.list, tier.name, changes...); err != nil {
			return err
		}
	}
	var keys []change[Erasure]
	for _, k := range e.Keys {
		k.Through, k.Time, k.Job, k.In = e.Was.Last, m.Time, m.Job, m.Version
		if through, ok := e.Through[k.Digest]; ok {
			k.Through = through
		}
		keys = append(keys, put(k))
	}
	m.ErasedIn, m.ExpiredBefore = m.Version, m.Version
	m.forgetCopiedKey()
	if err := m.recordMerged(ctx, e.Was); err != nil {
		return err
	}
	return changeList(ctx, m, &m.lists.Erasures, "erasures", keys...)
}

func (m *Manifest) recordMerged(ctx context.Context, was *Manifest) error {
	s, err := hiddenSource(erasureRecord(m.Version), was.Merged)
	if err != nil {
		return err
	}
	return changeList(ctx, m, &m.lists.Sources, "sources", put(s))
}

// MergedAt returns Merged as it was at an erasure. It reports false if an earlier release has made the erasure, and has
// recorded no cursors.
func (m *Manifest) MergedAt(ctx context.Context, e Erasure) (merged []Merged, isRecorded bool, _ error) {
	stored, err := erasureRecord(e.In).Load(m.hiddenItems(ctx), ErrUnsupported)
	return stored.V, stored.IsStored, err
}

// Dropped yields the segments of m whose files next does not name. A file can be that of several segments.
//
//go:noinline // or each caller compiles the whole iterator again
func (m *Manifest) Dropped(ctx context.Context, next *Manifest) iter.Seq2[*Segment, error] {
	return func(yield func(*Segment, error) bool) {
		for t, tier := range m.segmentLists() {
			for p, err := range changedItems(ctx, m.nodes, tier, next.segmentLists()[t], next.nodes) {
				if err != nil {
					yield(nil, err)
					return
				}
				for _, s := range p.items {
					if s.Object == "" {
						continue
					}
					isNamed, err := next.names(ctx, s.Object)
					if isNamed && err == nil {
						continue
					}
					if !yield(s, err) || err != nil {
						return
					}
				}
			}
		}
	}
}

// Hold is a tag or a reader that keeps a version.
type Hold struct {
	Version Version
	Tag     string    // "": a reader
	Since   time.Time // when the reader began, by the store's clock
}

// Holds lists the tags and the readers that keep versions.
func (t *Topic) Holds(ctx context.Context) ([]Hold, error) {
	tags, err := t.Tags(ctx)
	if err != nil {
		return nil, err
	}
	var holds []Hold
	for name, v := range tags {
		holds = append(holds, Hold{Version: v, Tag: name})
	}
	for entry, err := range t.store.List(ctx, t.key("pin/"), "") {
		if err != nil {
			return nil, fmt.Errorf("list readers of topic %q: %w", t.Name(), err)
		}
		v, err := versionOfPin(strings.TrimPrefix(entry.Key, t.key("")))
		if err != nil {
			return nil, fmt.Errorf("list readers of topic %q: %s: %w", t.Name(), entry.Key, err)
		}
		holds = append(holds, Hold{Version: v, Since: entry.Modified})
	}
	slices.SortFunc(holds, func(a, b Hold) int {
		return cmp.Or(cmp.Compare(a.Version, b.Version), cmp.Compare(a.Tag, b.Tag), a.Since.Compare(b.Since))
	})
	return holds, nil
}

// A receipt says what an erasure has done. Its job writes it before the commit, so the receipt counts
// only if an erasure of the topic has the job.

// ReceiptKey returns the key of the receipt of a job, below the topic's folder.
func ReceiptKey(job JobID) string { return "receipt/" + string(job) }

// PutReceipt stores the receipt of a job.
func (t *Topic) PutReceipt(ctx context.Context, job JobID, receipt any) error {
	body, err := seal(struct {
		Receipt any `json:"receipt"`
	}{receipt})
	if err != nil {
		return err
	}
	err = t.store.Put(ctx, t.key(ReceiptKey(job)), bytes.NewReader(body))
	if errors.Is(err, objstore.ErrExists) {
		err = nil // the store has received the request twice
	}
	if err != nil {
		return fmt.Errorf("write the receipt: %w", err)
	}
	return nil
}

// Receipt reads the receipt of a job.
func (t *Topic) Receipt(ctx context.Context, job JobID, receipt any) error {
	body, err := t.store.Get(ctx, t.key(ReceiptKey(job)), maxObjectBytes)
	if err == nil {
		err = unseal(body, &struct {
			Receipt any `json:"receipt"`
		}{receipt})
	}
	if err != nil {
		return fmt.Errorf("read the receipt %s: %w", t.key(ReceiptKey(job)), err)
	}
	return nil
}
