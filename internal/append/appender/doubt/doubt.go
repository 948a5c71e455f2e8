// Package doubt carries the doubts of an import from the place that finds them to the commit that stores them.
package doubt

import (
	"fmt"
	"slices"
	"sync"

	"github.com/ledgerfold/ledgerfold/manifest"
)

// Pending has the doubts that are raised and not committed yet. Each commit of the appender takes those that it finds.
// So a doubt that is raised before its record is added is stored with that record or before it, and never after it.
//
// The zero value is ready to use. It is safe for concurrent use.
type Pending struct {
	// Warn is told the first doubt of each kind. It may be nil.
	Warn func(text string)

	// Found is told the same doubts as Warn. It may be nil.
	Found func(manifest.Doubt)

	mu      sync.Mutex
	pending []manifest.Doubt
	told    []manifest.DoubtKind
}

// Raise notes a doubt. Its reason must name no key and no value; see manifest.Doubt.
func (p *Pending) Raise(kind manifest.DoubtKind, reason string, args ...any) {
	p.Add(manifest.Doubt{Kind: kind, Reason: fmt.Sprintf(reason, args...)})
}

// Add is Raise for a doubt that has more than a reason.
func (p *Pending) Add(d manifest.Doubt) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if i := slices.IndexFunc(p.pending, func(first manifest.Doubt) bool { return first.Kind == d.Kind }); i < 0 {
		p.pending = append(p.pending, d)
	} else if d.OldPartsIn == 0 {
		p.pending[i].OldPartsIn = 0 // the first case stands for this one, too
	}
	p.warn(d)
}

// Tell warns of doubts that were committed without being pending, unless the version has settled them at once.
func (p *Pending) Tell(committed []manifest.Doubt, m *manifest.Manifest) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, d := range committed {
		if m.HasDoubt(d.Kind) {
			p.warn(d)
		}
	}
	for _, d := range m.Doubts {
		if d.Version == m.Version { // a commit can raise doubts by itself
			p.warn(d)
		}
	}
}

// warn is called with the lock held.
func (p *Pending) warn(d manifest.Doubt) {
	if slices.Contains(p.told, d.Kind) {
		return
	}
	p.told = append(p.told, d.Kind)
	if p.Found != nil {
		p.Found(d)
	}
	if p.Warn != nil && d.Kind == manifest.DoubtLostColumn {
		p.Warn(d.Reason + "; check the queries that use it")
	} else if p.Warn != nil {
		p.Warn(fmt.Sprintf("the topic is suspect: %s; %s", d.Reason, d.Kind.Remedy()))
	}
}

// Take returns the pending doubts for a commit. If the commit fails, they must be put back.
func (p *Pending) Take() []manifest.Doubt {
	p.mu.Lock()
	defer p.mu.Unlock()
	taken := p.pending
	p.pending = nil
	return taken
}

// PutBack makes doubts that were taken pending again.
func (p *Pending) PutBack(taken []manifest.Doubt) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pending = append(slices.Clone(taken), p.pending...)
}

// Any reports whether a doubt is pending.
func (p *Pending) Any() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.pending) > 0
}

// Has reports whether a doubt of a kind is pending.
func (p *Pending) Has(kind manifest.DoubtKind) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.has(kind)
}

func (p *Pending) has(kind manifest.DoubtKind) bool {
	return slices.ContainsFunc(p.pending, func(d manifest.Doubt) bool { return d.Kind == kind })
}
