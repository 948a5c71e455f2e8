package manifest

import (
	"context"
	"iter"
	"slices"
	"strings"
)

// The list of sources is in order of the digests of their names. That spreads the sources of one commit over all
// nodes, so with a source for each file, the bytes written would grow with the square of the number of files.
//
// A topic with many sources therefore moves them to a second list, which is in order of the names. Files are added in
// that order, so a commit changes only a few neighbouring nodes. Sources whose names begin with NUL hold state of the
// topic itself, which readers need, and stay in the first list.

// sortedSources is named once the second list is in use. A writer that did not know it would add all files again.
var sortedSources = feature{name: "sorted_sources", need: byWriters}

// sortedSourcesList is the name of the second list.
const sortedSourcesList = "sortedsources"

// sortedSource is a Source in the second list.
type sortedSource Source

func (s sortedSource) key() key      { return key{name: s.Name} }
func (s sortedSource) sum() Totals   { return Totals{Items: 1} }
func (s sortedSource) check() error  { return nil }
func (s sortedSource) names() string { return "" }

// maxUnsorted returns how many sources the first list takes. They fill about eight nodes.
func (n *nodes) maxUnsorted() int64 { return int64(n.nodeBytes() / 24) }

func isSortable(name string) bool { return name != "" && name[0] != 0 }

// HasManySources reports whether the topic has had so many sources that it keeps them in order of their names. Only then
// can they be listed and forgotten.
func (m *Manifest) HasManySources() bool {
	return slices.Contains(m.required.Writers, sortedSources.name)
}

// Source returns a named input, or false if it is new.
func (m *Manifest) Source(ctx context.Context, name string) (Source, bool, error) {
	if m.HasManySources() && isSortable(name) {
		s, ok, err := getItem(ctx, m.nodes, m.lists.SortedSources, key{name: name})
		return Source(s), ok, err
	}
	return getItem(ctx, m.nodes, m.lists.Sources, nameKey(name))
}

// SourcesNamed returns those of some named inputs that are known. It reads each node of the lists once, and many at a time, so it suits
// any number of names in any order.
func (m *Manifest) SourcesNamed(ctx context.Context, names []string) (map[string]Source, error) {
	var sorted, unsorted []key
	for _, name := range names {
		if m.HasManySources() && isSortable(name) {
			sorted = append(sorted, key{name: name})
		} else {
			unsorted = append(unsorted, nameKey(name))
		}
	}
	known := make(map[string]Source)
	err := getItems(ctx, m.nodes, m.lists.SortedSources, sorted, func(s *sortedSource) { known[s.Name] = Source(*s) })
	if err != nil {
		return nil, err
	}
	return known, getItems(ctx, m.nodes, m.lists.Sources, unsorted, func(s *Source) { known[s.Name] = *s })
}

// SourcesWithPrefix yields the sources whose names begin with a prefix, in order of their names. It yields none unless
// HasManySources is true.
//
//go:noinline // or each caller compiles the whole iterator again
func (m *Manifest) SourcesWithPrefix(ctx context.Context, prefix string) iter.Seq2[Source, error] {
	return func(yield func(Source, error) bool) {
		for s, err := range scanList(ctx, m.nodes, m.lists.SortedSources, key{name: prefix}, key{name: prefix + "\xff"}, nil) {
			if err != nil {
				yield(Source{}, err)
				return
			}
			if strings.HasPrefix(s.Name, prefix) && !yield(Source(*s), nil) {
				return
			}
		}
	}
}

// AllSources yields all sources, in no particular order.
//
//go:noinline // or each caller compiles the whole iterator again
func (m *Manifest) AllSources(ctx context.Context) iter.Seq2[Source, error] {
	return func(yield func(Source, error) bool) {
		for s, err := range scanList(ctx, m.nodes, m.lists.Sources, key{}, endKey, nil) {
			if err != nil {
				yield(Source{}, err)
				return
			}
			if !yield(*s, nil) {
				return
			}
		}
		m.SourcesWithPrefix(ctx, "")(yield)
	}
}

// changeSources stores the sources that are later states of known ones, or new, and deletes those to forget. unsorted has
// further changes of the first list.
func (m *Manifest) changeSources(ctx context.Context, sources []Source, forget []string, unsorted []change[Source]) error {
	names := make([]string, len(sources))
	for i := range sources {
		names[i] = sources[i].Name
	}
	stored, err := m.SourcesNamed(ctx, names)
	if err != nil {
		return err
	}
	var later []Source
	for _, s := range sources {
		known, isKnown := stored[s.Name]
		if isKnown && s.Target() != known.Target() {
			return ErrReserved
		}
		if !isKnown || s.replaces(known) {
			later = append(later, s)
		}
		if s.Log != nil {
			m.LastLog = s.Name
		}
	}
	for _, name := range forget {
		if !m.HasManySources() || !isSortable(name) {
			return broken("source %q cannot be forgotten", name)
		}
	}
	return m.putSources(ctx, later, forget, unsorted)
}

// putSources is changeSources without conditions.
func (m *Manifest) putSources(ctx context.Context, sources []Source, gone []string, unsorted []change[Source]) error {
	if slices.ContainsFunc(sources, Source.hasNewerSum) {
		m.require(sourceSums)
	}
	if slices.ContainsFunc(sources, Source.hasTimedSum) {
		m.require(timedSums)
	}
	if !m.HasManySources() && max(sumOf(m.lists.Sources).Items, int64(len(sources))) > m.nodes.maxUnsorted() {
		if err := m.sortSources(ctx); err != nil {
			return err
		}
	}
	var sorted []change[sortedSource]
	for _, s := range sources {
		if m.HasManySources() && isSortable(s.Name) {
			sorted = append(sorted, put(sortedSource(s)))
		} else {
			unsorted = append(unsorted, put(s))
		}
	}
	for _, name := range gone {
		if k := (key{name: name}); m.HasManySources() && isSortable(name) {
			sorted = append(sorted, change[sortedSource]{from: k, to: k.next()})
		} else {
			unsorted = append(unsorted, change[Source]{from: nameKey(name), to: nameKey(name).next()})
		}
	}
	if err := changeList(ctx, m, &m.lists.SortedSources, sortedSourcesList, sorted...); err != nil {
		return err
	}
	return changeList(ctx, m, &m.lists.Sources, "sources", unsorted...)
}

// sortSources moves the sources to the second list.
func (m *Manifest) sortSources(ctx context.Context) error {
	var kept []Source
	var moved []sortedSource
	for s, err := range scanList(ctx, m.nodes, m.lists.Sources, key{}, endKey, nil) {
		switch {
		case err != nil:
			return err
		case isSortable(s.Name):
			moved = append(moved, sortedSource(*s))
		default:
			kept = append(kept, *s)
		}
	}
	slices.SortFunc(moved, func(a, b sortedSource) int { return strings.Compare(a.Name, b.Name) })
	m.require(sortedSources)
	m.lists.Sources = list[Source]{Items: kept}
	return changeList(ctx, m, &m.lists.SortedSources, sortedSourcesList, change[sortedSource]{key{}, endKey, moved})
}

// hasSortedNode reports whether an object is a node of the second list. The name of such an object has no room for its
// first key, so all nodes are compared.
func (m *Manifest) hasSortedNode(ctx context.Context, object string) (bool, error) {
	for l := m.lists.SortedSources.Nodes; l != nil; l = l.Nodes {
		for ref, err := range scanList(ctx, m.nodes, *l, key{}, endKey, nil) {
			if err != nil || ref.Object == object {
				return err == nil, err
			}
		}
	}
	return false, nil
}
