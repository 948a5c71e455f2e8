package manifest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/segments"
)

// ErrDamaged says that the store does not have all objects of a topic as they were written.
var ErrDamaged = exit.New(exit.Corrupt, "objects are missing or damaged",
	"what was committed is kept, and messages can still be added. `compact status TOPIC` says how to get the objects back")

// Damaged is an object that is missing, or has another size than it was written with.
type Damaged struct {
	Object string         `json:"object"`         // key below the topic's folder
	Range  segments.Range `json:"range,omitzero"` // the entries of its segment, if it belongs to one
	Cause  string         `json:"cause"`
}

// FindDamage compares the objects that m, the latest version, names with those that the store
// lists. It reads no messages, so it does not find changed bytes.
//
// It costs a LIST for each thousand objects in the topic's folder, and a GET for each node of the
// lists of m. If it would take more than most requests, it stops, and isKnown is false.
func (t *Topic) FindDamage(ctx context.Context, m *Manifest, most int) (damaged []Damaged, isKnown bool, err error) {
	const page = 1000 // objects that a LIST returns
	reads := 0
	for _, l := range m.segmentLists() {
		if l.Nodes != nil {
			reads += len(l.Nodes.Items)
		}
	}
	objects := 2 * int(m.OriginalTotals().Items+m.CompactedTotals().Items) // at least, unless some are moved
	if reads+1+objects/page > most {
		return nil, false, nil
	}
	missing, err := m.objectSizes(ctx)
	if err != nil {
		return nil, false, err
	}
	causes, listed := make(map[string]string), 0
	for entry, err := range t.store.List(ctx, t.key(""), "") {
		if err != nil {
			return nil, false, fmt.Errorf("list topic %q: %w", t.Name(), err)
		}
		if listed++; reads+1+listed/page > most {
			return nil, false, nil
		}
		object := strings.TrimPrefix(entry.Key, t.key(""))
		size, isNamed := missing[object]
		if isNamed && !hasSize(object, entry.Bytes, size) {
			causes[object] = fmt.Sprintf("it has %d bytes, want %d", entry.Bytes, size)
		}
		delete(missing, object)
	}
	for object := range missing { // one is enough: a store whose listing is behind does not lack objects
		err := t.Object(object).ReadAt(ctx, make([]byte, 1), 0)
		if err == nil {
			err = fmt.Errorf("%w: %s exists and is not listed", ErrBehind, t.key(object))
		}
		if !errors.Is(err, ErrMissing) {
			return nil, false, err
		}
		break
	}
	for object := range missing {
		causes[object] = "it is missing"
	}
	damaged, err = t.stillNamed(ctx, causes)
	return damaged, err == nil, err
}

func (m *Manifest) segmentLists() []list[Segment] {
	return []list[Segment]{m.lists.Originals, m.lists.Compacted, m.lists.BaseTier}
}

// objectSizes returns the sizes of all objects that m names, as far as it can be read: the names in
// a missing node are not known, but that of the node is.
func (m *Manifest) objectSizes(ctx context.Context) (map[string]int64, error) {
	sizes := make(map[string]int64)
	for _, l := range m.lists.nodes(lists{}) {
		for ; l.now != nil; l = l.above() {
			for ref, err := range scanList(ctx, m.nodes, *l.now, key{}, endKey, nil) {
				if errors.Is(err, ErrMissing) {
					break
				} else if err != nil {
					return nil, err
				}
				sizes[ref.Object] = ref.Bytes
			}
		}
	}
	for _, l := range m.segmentLists() {
		for s, err := range scanList(ctx, m.nodes, l, key{}, endKey, nil) {
			if errors.Is(err, ErrMissing) {
				break
			} else if err != nil {
				return nil, err
			}
			for _, o := range s.objects() {
				sizes[o.Key] = o.Bytes
			}
		}
	}
	return sizes, nil
}

// stillNamed returns the objects that the latest version names. Other jobs may have replaced and
// deleted the others since they were looked for.
func (t *Topic) stillNamed(ctx context.Context, causes map[string]string) ([]Damaged, error) {
	damaged := []Damaged{}
	if len(causes) == 0 {
		return damaged, nil
	}
	latest, err := t.Latest(ctx)
	if err != nil {
		return nil, err
	}
	for _, object := range slices.Sorted(maps.Keys(causes)) {
		isNamed, err := latest.names(ctx, object)
		err = t.Diagnose(ctx, err)
		if err != nil && !errors.Is(err, ErrMissing) {
			return nil, err
		}
		if !isNamed && err == nil {
			continue
		}
		d := Damaged{Object: object, Cause: causes[object]}
		if s, err := latest.segmentOf(ctx, object); s != nil && err == nil {
			d.Range = s.Range
		}
		damaged = append(damaged, d)
	}
	return damaged, nil
}
