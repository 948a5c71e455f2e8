package erase

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/util/names"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// history is the history of a topic. It is a topic itself, so it gets an erasure of its own, which reaches its tables.
//
// That erasure repeats the one of the origin: it removes the rows through the same position, and later rows stay. It is
// committed even if the history lacks the key, which stops a fill that has read the key before; see package history.
type history struct {
	origin   *finder
	settings Settings
	isListed bool // the store had a topic with its name at the survey

	opened    string // its name, once it was found
	result    Result
	isCleared bool
}

func (p *history) name() Held {
	return Held{By: "history", Place: cmp.Or(p.opened, p.origin.topic.Name()+manifest.HistorySuffix)}
}

// open returns a finder for the history, or nil if there is none. isRecorded says that the origin has committed its erasure.
// A history that was started meanwhile is known from that commit.
func (p *history) open(ctx context.Context, isRecorded bool) (*finder, error) {
	origin := p.origin
	if !p.isListed && !origin.hadHistory {
		return nil, nil
	}
	t, m, err := origin.topic.OpenHistory(ctx)
	if t == nil {
		return nil, err
	}
	p.opened = t.Name()
	isOwn := m.Origin.Topic == origin.topic.ID()
	if !isOwn && origin.onlyErased {
		return p.openForeign(ctx, t, m)
	}
	f := newFinder(t, origin.keys)
	f.matchSpellings(origin.normalize)
	if isOwn && isRecorded {
		f.digests = origin.digests
		f.inherited = origin.erasures
		f.onlyErased = origin.onlyErased
	}
	return f, nil
}

// openForeign returns a finder of erased keys for the history of a deleted topic that had the same name. Its digests are
// made with another secret, so the keys are recovered from its rows.
func (p *history) openForeign(ctx context.Context, t *manifest.Topic, m *manifest.Manifest) (*finder, error) {
	files, err := filesOf(ctx, m, manifest.All)
	if err != nil {
		return nil, err
	}
	keys := make(map[int][]byte)
	for _, h := range files {
		err := eachRow(ctx, t, h.segment(), allRows(h.segment()), func(_ uint32, row *segments.Message) error {
			if i, ok := p.origin.indexOf(row.Key); ok {
				keys[i] = bytes.Clone(row.Key)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	if len(keys) == 0 {
		return erasedIn(ctx, t, m)
	}
	return newFinder(t, slices.Collect(maps.Values(keys))), nil
}

func (p *history) look(ctx context.Context) ([]Held, error) {
	held, err := p.lookAtTopic(ctx)
	if err != nil || !p.origin.hadHistory {
		return held, err
	}
	orphans, err := p.orphans(ctx)
	for _, o := range orphans {
		held = append(held, o.Held)
	}
	return held, err
}

func (p *history) lookAtTopic(ctx context.Context) ([]Held, error) {
	if p.isCleared {
		return p.held(), nil
	}
	f, err := p.open(ctx, p.origin.onlyErased)
	if f == nil || err != nil {
		return nil, err
	}
	dry := p.settings
	dry.DryRun = true
	p.result, err = everywhere(ctx, f, dry)
	if err != nil {
		return nil, err
	}
	for _, key := range p.origin.keys { // the origin also records the keys that only its history still has
		if own, _ := f.indexOf(key); f.seen[own] {
			i, _ := p.origin.indexOf(key)
			p.origin.counts(i, p.origin.erasures[i].Job != "" && !f.isNew)
		}
	}
	held := append(p.held(), p.result.Places...)
	if f.isNew {
		held = append(held, p.name().because("it has rows of the keys"))
	}
	return held, nil
}

// held returns what the erasure of the history leaves.
func (p *history) held() []Held {
	held := slices.Clone(p.result.Held)
	for i := range held {
		held[i].Place = cmp.Or(held[i].Place, p.name().Place)
	}
	return held
}

// orphans returns the tables that a deleted history has left with the keys.
func (p *history) orphans(ctx context.Context) ([]Orphan, error) {
	o := Orphans{
		Store: p.origin.topic.Objects(), Settings: p.settings,
		Address: func(folder string) string { return folder },
		Chooses: func(topic string) bool { return topic == p.name().Place },
	}
	if p.origin.onlyErased {
		return o.Check(ctx)
	}
	return o.Search(ctx, p.origin.keys, func(key []byte) bool {
		_, isMeant := p.origin.indexOf(key)
		return isMeant
	})
}

func (p *history) clear(ctx context.Context) error {
	f, err := p.open(ctx, true)
	if f == nil || err != nil {
		return err
	}
	p.result, err = everywhere(ctx, f, p.settings)
	p.isCleared = err == nil
	return err
}

func (p *history) report(r *Result) {
	if p.result.State != "" && p.result.State != NothingToDo {
		r.History = &p.result
	}
}

// checkOrigin refuses to erase keys from a history alone while its origin has values for them. The history would
// no longer equal the origin, and under fold=partial its next rows would lack their older fields.
func checkOrigin(ctx context.Context, t *manifest.Topic, keys [][]byte) error {
	name, mayBeHistory := names.Origin(t.Name())
	if !mayBeHistory {
		return nil
	}
	m, err := t.Latest(ctx)
	if err != nil || !m.IsHistory() {
		return err
	}
	origin, err := t.Sibling(ctx, name)
	var r *readerlib.Reader
	if err == nil {
		r, err = readerlib.Open(ctx, origin, readerlib.Options{})
	}
	if errors.Is(err, manifest.ErrTopicNotFound) || err == nil && origin.ID() != m.Origin.Topic {
		return nil
	}
	if err != nil {
		return err
	}
	found, err := r.GetMany(ctx, keys)
	if slices.ContainsFunc(found, func(value segments.Null[segments.Message]) bool { return value.Valid }) {
		return fmt.Errorf("%w: it is the history of %q, which still has the keys; erase them there, which also erases them here", manifest.ErrSetting, name)
	}
	return err
}

// inherit notes the erasures of the origin that its history has not recorded yet.
func (f *finder) inherit() {
	for i, e := range f.inherited {
		if e.Job != "" && !f.erasures[i].Has(e.Through) {
			f.seen[i], f.isNew = true, true
		}
	}
}

// isAfterOrigin reports whether f is for a history, and a row with digest i came after the erasure in its origin.
func (f *finder) isAfterOrigin(i int, at segments.Position) bool {
	return f.inherited != nil && !f.inherited[i].Has(at)
}

// inheritedBounds returns through which entry each key is erased in a history, or nil in another topic.
func (f *finder) inheritedBounds() map[segments.Digest]segments.Position {
	if f.inherited == nil {
		return nil
	}
	bounds := make(map[segments.Digest]segments.Position)
	for i, e := range f.inherited {
		if own := f.erasures[i]; e.Job == "" || own.Has(e.Through) {
			e = own
		}
		if e.Job != "" {
			bounds[f.digests[i]] = e.Through
		}
	}
	return bounds
}
