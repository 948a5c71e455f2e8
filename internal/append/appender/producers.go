package appender

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// producers has the last sequence of each producer that an input has named: for its name, one
// for each epoch, in order. A sequence at or below it was added before. Epochs only rise: once a
// producer has sent something in one, new sequences of older epochs come from an instance that
// was replaced. Old sequences of older epochs are still recognised, or an input in which an
// epoch rises could not be run twice.
type producers map[string]*producer

type producer struct {
	manifest.Producer
	changed bool // since the last commit
}

// expiryCutoff is the time such that a producer that added nothing since is forgotten.
// What was added now never is, however short the expiry.
func expiryCutoff(expiry manifest.Duration, now segments.Millis) segments.Millis {
	if expiry == manifest.Forever {
		return math.MinInt64
	}
	return min(segments.MillisOf(now.Time().Add(-time.Duration(expiry)))+1, now)
}

// changed lists the producers that have added something since the last commit.
func (p producers) changed() []manifest.Producer {
	var list []manifest.Producer
	for _, name := range slices.Sorted(maps.Keys(p)) {
		if p[name].changed {
			changed := p[name].Producer
			changed.Epochs = slices.Clone(changed.Epochs)
			list = append(list, changed)
		}
	}
	return list
}

func epochIndex(epochs []manifest.Epoch, epoch int32) (int, bool) {
	return slices.BinarySearchFunc(epochs, epoch, func(e manifest.Epoch, epoch int32) int { return cmp.Compare(e.Epoch, epoch) })
}

// HasSequence reports whether a producer has added a message before, by its epoch and sequence.
func HasSequence(p manifest.Producer, m *segments.Message) bool {
	i, found := epochIndex(p.Epochs, m.Epoch.V)
	return found && m.Sequence.Valid && m.Sequence.V <= p.Epochs[i].Sequence
}

// last is the last message that the producer of m has added in its epoch, or nil.
func (p producers) last(m *segments.Message) *manifest.Epoch {
	epochs := p[m.Producer.V].Epochs
	if i, found := epochIndex(epochs, m.Epoch.V); found {
		return &epochs[i]
	}
	return nil
}

// latest is the last message of a producer in its latest epoch.
func (p producers) latest(name string) (manifest.Epoch, bool) {
	epochs := p[name].Epochs
	if len(epochs) == 0 {
		return manifest.Epoch{}, false
	}
	return epochs[len(epochs)-1], true
}

// fenced is the error for a message that is new, but comes from a producer that was
// replaced.
func (p producers) fenced(m *segments.Message) error {
	if !m.Producer.Valid || !m.Sequence.Valid {
		return nil
	}
	if latest, known := p.latest(m.Producer.V); known && m.Epoch.V < latest.Epoch {
		return fmt.Errorf("producer %q is fenced: it sends in epoch %d, and epoch %d has begun", m.Producer.V, m.Epoch.V, latest.Epoch)
	}
	return nil
}

// note remembers that m was added. It reports whether sequences are missing between the
// last one of its producer and epoch and this one: a source has compacted them away, or
// they were lost before they came here.
func (p producers) note(m *segments.Message, now segments.Millis) (gap bool) {
	if !m.Producer.Valid || !m.Sequence.Valid {
		return false
	}
	from, last := p[m.Producer.V], p.last(m)
	from.changed = true
	if last == nil {
		i, _ := epochIndex(from.Epochs, m.Epoch.V)
		from.Epochs = slices.Insert(from.Epochs, i, manifest.Epoch{Epoch: m.Epoch.V, Sequence: m.Sequence.V - 1, Added: now})
		last = &from.Epochs[i]
	}
	gap = m.Sequence.V-1 > last.Sequence
	last.Sequence, last.Position = m.Sequence.V, m.Position
	last.Added = max(last.Added, now) // a clock that is slow must not make it forgotten
	return gap
}
