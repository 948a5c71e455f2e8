package restore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sort"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/fold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// past is how a topic came to the state of a version that is deleted. Folding the originals again gives that
// state, but for what was trimmed or may have expired. What is not certain is ErrUnknownState.
type past struct {
	newest       *manifest.Manifest
	moments      []manifest.Moment // the last one is that of the version
	isGuess      bool              // the only moment is made up from publish times
	expiredSince bool              // a value may have expired in a later version

	// rebuilt is the index of the last moment that may have been a rebuild, or 0. It has folded all earlier messages again.
	rebuilt int

	mayExpire []manifest.Moment // at which something may have expired
	expire    []manifest.Moment // at which the values before ValuesSince have expired
}

// pastAt finds the version that was the newest at a time.
func pastAt(ctx context.Context, t *manifest.Topic, newest *manifest.Manifest, at time.Time) (*past, error) {
	all, err := t.Timeline(ctx)
	if err != nil {
		return nil, err
	}
	n := sort.Search(len(all), func(i int) bool { return all[i].Time.After(at) })
	if n > 0 && n < len(all) && followsGap(all, n) && all[n].MaxRead.Before(newest.RetainedAfter) {
		return nil, errTrimmed(newest)
	}
	if n == 0 || n == len(all) || followsGap(all, n) {
		return guessPast(ctx, t, newest, at)
	}
	p := &past{newest: newest, moments: all[:n]}
	for i, m := range p.moments {
		if m.Rebuilt || i > 0 && followsGap(all, i) && newest.RebuiltIn > all[i-1].Version {
			p.rebuilt = i
			p.expire = nil // the rebuild has decided anew what had expired
		}
		if m.Expired || followsGap(all, i) {
			p.mayExpire = append(p.mayExpire, m)
		}
		if i > p.rebuilt && !followsGap(all, i) && m.ValuesSince > all[i-1].ValuesSince {
			p.expire = append(p.expire, m)
		}
	}
	if newest.ValuesSince > 0 {
		p.expiredSince, err = expiresFrom(ctx, t, all, n)
	}
	return p, err
}

// expiresFrom reports whether anything may have expired at moment n of a timeline, or in any version after it.
func expiresFrom(ctx context.Context, t *manifest.Topic, moments []manifest.Moment, n int) (bool, error) {
	for i := n; i < len(moments); i++ {
		if moments[i].Expired || followsGap(moments, i) {
			return true, nil
		}
	}
	known := moments[len(moments)-1].Version
	for m, err := range t.Versions(ctx) {
		switch {
		case err != nil:
			return false, err
		case m.Version <= known:
		case m.Version > known+1, m.Report != nil && m.Report.Rows.Expired+m.Report.Older.Expired > 0:
			return true, nil
		default:
			known++
		}
	}
	return false, nil
}

// followsGap reports whether the version before a moment is not known.
func followsGap(moments []manifest.Moment, i int) bool {
	return moments[i].Version > 0 && (i == 0 || moments[i-1].Version+1 != moments[i].Version)
}

func errTrimmed(m *manifest.Manifest) error {
	return fmt.Errorf("the version of that time is deleted, and the messages through %s are trimmed: %w", m.RetainedAfter, ErrUnknownState)
}

// guessPast takes the messages before the first one that was published after a time.
func guessPast(ctx context.Context, t *manifest.Topic, newest *manifest.Manifest, at time.Time) (*past, error) {
	r, err := readerlib.Open(ctx, t, readerlib.Options{Version: readerlib.Numbered(newest.Version), Start: readerlib.Since(at.Add(time.Millisecond))})
	if err != nil {
		return nil, err
	}
	if r.Place().Before(newest.FirstRetained) {
		return nil, fmt.Errorf("topic %q has no message that was published by %s: %w", t.Name(), at.UTC().Format(time.RFC3339), ErrUnknownState)
	}
	then := manifest.Moment{MaxRead: r.Place(), Horizon: r.Place(), Fold: newest.Settings.Fold, EventTimeOrder: newest.Settings.EventTimeOrder}
	return &past{newest: newest, moments: []manifest.Moment{then}, isGuess: true}, nil
}

func (p *past) then() manifest.Moment { return p.moments[len(p.moments)-1] }

// bounds returns the last position of the version, and the one after which each key that may have changed has a
// message.
func (p *past) bounds() (through, changedAfter segments.Position) {
	then := p.then()
	if p.isGuess {
		return then.MaxRead, then.MaxRead
	}
	through = then.MaxRead.EndOfEntry()
	switch {
	case p.expiredSince, p.newest.RebuiltIn > then.Version:
		return through, segments.None
	case !fold.IsPlain(p.newest):
		return through, then.Horizon.EndOfEntry() // the others may have been folded in another way since
	}
	return through, through
}

func ruleOf(m manifest.Moment) fold.Rule {
	return fold.Of(manifest.Settings{Fold: m.Fold, EventTimeOrder: m.EventTimeOrder})
}

// replayed is a key whose messages are folded again. Only their headers are read.
type replayed struct {
	parts []segments.Position // of the messages that make the one that it holds
	row   fold.Row            // of the last of parts
	last  segments.Position   // of all its messages

	published, renewed segments.Millis // of the last of parts, and the latest since

	mayBeGone bool   // what it holds may have expired
	doubt     string // why it may hold anything, or ""
}

const (
	doubtTrimmed = "its messages before are trimmed"
	doubtExpired = "a message of it may have expired"
	doubtRule    = "the fold or the order has changed"
	doubtUntimed = "a rebuild may have applied a delete of it that has no event time"
)

// add folds the next message of a key by the rule that the version has used for it.
func (p *past) add(k *replayed, m *segments.Message) {
	entry, row := m.Position.EntryPosition(), fold.RowOf(m)
	p.age(k, entry)
	i := sort.Search(len(p.moments)-1, func(i int) bool { return !p.moments[i].Horizon.Before(entry) })
	isRebuilt := p.rebuilt > 0 && i <= p.rebuilt
	i = max(i, p.rebuilt)
	rule, effect := ruleOf(p.moments[i]), fold.Replace
	if len(k.parts) > 0 {
		effect = rule.Next(k.row, row)
	}
	switch {
	case followsGap(p.moments, i) && (isRebuilt || rule.HadOthers(p.newest)) && (len(k.parts) > 0 || k.doubt != ""):
		k.doubt = doubtRule
	case isRebuilt && effect == fold.Keep && row.Deletes && !m.EventTime.Valid && !k.row.Deletes:
		k.doubt = doubtUntimed
	case rule.Resets(row):
		k.doubt = ""
	case k.mayBeGone && effect != fold.Replace:
		k.doubt = doubtExpired
	}
	k.last, k.renewed, k.mayBeGone = entry, max(k.renewed, m.PublishTime), false
	if effect == fold.Replace {
		k.parts = k.parts[:0]
	}
	if effect != fold.Keep {
		k.parts, k.row, k.published, k.renewed = append(k.parts, m.Position), row, m.PublishTime, m.PublishTime
	}
}

// age applies the compactions between the last message of a key and the entry of its next one. Horizons and
// ValuesSince only rise, so the last such compaction tells.
func (p *past) age(k *replayed, next segments.Position) {
	if len(k.parts) == 0 {
		return
	}
	i := sort.Search(len(p.expire), func(i int) bool { return !p.expire[i].Last.Before(next) }) - 1
	if i >= 0 && !k.row.Deletes && !p.expire[i].Horizon.Before(k.last) && p.expire[i].Last == p.expire[i].MaxRead && fold.IsOld(k.renewed, p.expire[i].ValuesSince) {
		k.parts = nil
		return
	}
	i = sort.Search(len(p.mayExpire), func(i int) bool { return !p.mayExpire[i].Horizon.Before(next) }) - 1
	k.mayBeGone = i >= 0 && !p.mayExpire[i].Horizon.Before(k.last) && (k.row.Deletes || fold.IsOld(k.published, p.mayExpire[i].ValuesSince))
}

// replay returns the state of the version.
func (p *past) replay(ctx context.Context, t *manifest.Topic) (state, error) {
	through, changedAfter := p.bounds()
	if changedAfter.Before(p.newest.RetainedAfter) {
		return state{}, errTrimmed(p.newest)
	}
	o := readerlib.Options{Version: readerlib.Numbered(p.newest.Version), HeadersOnly: true}
	if changedAfter.Ledger >= 0 {
		o.Start = readerlib.After(changedAfter)
	}
	r, err := readerlib.Open(ctx, t, o)
	if err != nil {
		return state{}, err
	}
	keys, byKey, err := p.keys(ctx, t, r)
	if err == nil {
		err = r.Seek(ctx, readerlib.Earliest())
	}
	if err != nil {
		return state{}, err
	}
	for m, err := range r.Messages(ctx) {
		if err != nil {
			return state{}, err
		}
		if m.Position.After(through) {
			break
		}
		if k := byKey[string(m.Key)]; k != nil && m.Key != nil {
			p.add(k, &m)
		}
	}
	for _, key := range keys {
		k := byKey[string(key)]
		if p.age(k, manifest.All.Through); k.row.Deletes {
			k.parts = nil
		} else if k.mayBeGone {
			k.doubt = doubtExpired
		}
		if k.doubt != "" {
			return state{}, fmt.Errorf("the version of that time is deleted, key %q may have changed since, and %s: %w", key, k.doubt, ErrUnknownState)
		}
	}
	slices.SortStableFunc(keys, func(a, b []byte) int { return byKey[string(a)].last.Compare(byKey[string(b)].last) })
	values, err := readerlib.Open(ctx, t, readerlib.Options{Version: o.Version})
	return state{keys: keys, get: func(ctx context.Context, some [][]byte) ([]segments.Null[segments.Message], error) {
		return readValues(ctx, values, some, byKey)
	}}, err
}

// keys returns the keys of the messages that r has left.
func (p *past) keys(ctx context.Context, t *manifest.Topic, r *readerlib.Reader) (keys [][]byte, byKey map[string]*replayed, err error) {
	byKey = make(map[string]*replayed)
	for m, err := range r.Messages(ctx) {
		if err != nil {
			return nil, nil, err
		}
		if m.Key == nil || byKey[string(m.Key)] != nil {
			continue
		}
		k := new(replayed)
		keys, byKey[string(m.Key)] = append(keys, bytes.Clone(m.Key)), k
		if trimmed := p.newest.RetainedAfter; !trimmed.IsNone() {
			erasure, _, err := p.newest.Erasure(ctx, t.Hasher().Digest(m.Key))
			if err != nil {
				return nil, nil, err
			}
			if !erasure.Has(trimmed) {
				k.doubt = doubtTrimmed
			}
		}
	}
	return keys, byKey, nil
}

// readValues reads the parts of some keys in order of position, and merges those of each.
func readValues(ctx context.Context, r *readerlib.Reader, keys [][]byte, byKey map[string]*replayed) ([]segments.Null[segments.Message], error) {
	of := make(map[segments.Position]int)
	for i, key := range keys {
		for _, at := range byKey[string(key)].parts {
			of[at] = i
		}
	}
	found := make([]segments.Null[segments.Message], len(keys))
	for _, at := range slices.SortedFunc(maps.Keys(of), segments.Position.Compare) {
		m, err := readOne(ctx, r, at)
		if err != nil {
			return nil, err
		}
		if held := found[of[at]]; held.Valid {
			m.Value = fold.Merged(held.V.Value, m.Value)
		}
		found[of[at]] = segments.Some(m)
	}
	return found, nil
}

// nearEntries is how far a reader reads on rather than seeks, which drops the blocks that it has.
const nearEntries = 10_000

// readOne reads the message at a position. It is a copy, which does not keep its block in memory.
func readOne(ctx context.Context, r *readerlib.Reader, at segments.Position) (segments.Message, error) {
	if from := r.Place(); !from.Before(at) || from.Ledger != at.Ledger || at.Entry-from.Entry > nearEntries {
		if err := r.Seek(ctx, readerlib.At(at)); err != nil {
			return segments.Message{}, err
		}
	}
	found, err := r.Next(ctx)
	for err == nil && found.Position.Before(at) {
		found, err = r.Next(ctx)
	}
	if err == nil && found.Position != at || errors.Is(err, io.EOF) {
		err = fmt.Errorf("message %s is gone: %w", at, ErrUnknownState)
	}
	return found.Clone(), err
}
