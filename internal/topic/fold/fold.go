// Package fold is the rule by which the messages of a key come to its value: which message wins, what is
// merged, what deletes, and what expires. It reads nothing and has no clock.
//
// A key holds one message. Rule.Next says what the next one, in order of position, does to it:
//
//	                   a value after a value    one of the two deletes
//	fold=last          replace                  replace
//	fold=partial       merge                    replace
//	fold=first         keep                     replace
//	order=event_time   keep if the next one has an older event time, else replace
//
// With fold=all a key holds what it does with fold=last, but the messages that were replaced stay in the compacted view.
//
// What a key holds stands for all its messages so far, so a compaction may stop anywhere. The other
// methods follow from this table. They tell jobs what they need not read.
//
// Where to find it:
//
//   - Which message of a key wins, what is merged, and what deletes: fold.go; Merge in internal/value/partial/partial.go.
//   - How later messages renew a value's TTL: expire.go; compactor/renew.go.
package fold

import (
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/value/partial"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Rule is a fold with its order. The zero value is the default: the last message wins.
type Rule uint8

const (
	last Rule = iota
	merging
	first
	byEvent
	all
)

// Of returns the rule of valid settings.
func Of(s manifest.Settings) Rule {
	switch {
	case s.EventTimeOrder:
		return byEvent
	case s.Fold == manifest.FoldPartial:
		return merging
	case s.Fold == manifest.FoldFirst:
		return first
	case s.Fold == manifest.FoldAll:
		return all
	}
	return last
}

// Row is what the rule needs of a message. Its headers tell it.
type Row struct {
	Event   segments.Instant // see Rank
	Deletes bool
}

// RowOf returns the Row of a message that a topic has.
func RowOf(m *segments.Message) Row { return Row{Rank(m), m.Kind == segments.KindTombstone} }

// RowAt returns the Row of row i.
func RowAt(rows *segments.Rows, i int) Row {
	return Row{RankAt(rows, i), rows.Kind(i) == segments.KindTombstone}
}

// Deletes reports whether a message that is added to a topic deletes its key. A copy of a tombstone does so
// whatever the setting is.
func Deletes(m *segments.Message, emptyIsTombstone bool) bool {
	return m.Key != nil && len(m.Value) == 0 && (m.Value == nil || emptyIsTombstone || m.Kind == segments.KindTombstone)
}

// Effect is what a message does to the one that its key holds.
type Effect uint8

// The effects.
const (
	Replace Effect = iota // the key holds the new message
	Keep                  // the new message loses
	Merge                 // the key holds the new message, with the value that Merged returns
)

// Next returns the effect of a message whose position is after that of the one that is held.
func (r Rule) Next(held, next Row) Effect {
	switch {
	case r == byEvent && next.Event.Before(held.Event):
		return Keep
	case held.Deletes || next.Deletes:
		return Replace
	case r == first:
		return Keep
	case r == merging:
		return Merge
	}
	return Replace
}

// Merged returns the value after a Merge. It may share the memory of next.
func Merged(held, next []byte) []byte { return partial.Merge(held, next) }

// Apply returns what a key holds after the next message. It shares memory with the arguments.
//
// next may also be what several messages have come to, unless one of them Ends. So a search can go from the
// newest message back.
func (r Rule) Apply(held, next segments.Message) segments.Message {
	switch r.Next(RowOf(&held), RowOf(&next)) {
	case Keep:
		return held
	case Merge:
		next.Value = Merged(held.Value, next.Value)
	}
	return next
}

// Resets reports whether a message replaces whatever its key holds.
func (r Rule) Resets(next Row) bool { return r.IsPlain() || r != byEvent && next.Deletes }

// Ends reports whether no message before m matters. It is Resets for a message whose value is known.
func (r Rule) Ends(m *segments.Message) bool {
	return r.Resets(RowOf(m)) || r == merging && !partial.IsObject(m.Value)
}

// IsPlain reports whether each message replaces the one before.
func (r Rule) IsPlain() bool { return r == last || r == all }

// KeepsAll reports whether compaction keeps every committed message, whatever its key holds.
func (r Rule) KeepsAll() bool { return r == all }

// Keeps reports whether a message can lose against an earlier one.
func (r Rule) Keeps() bool { return r == first || r == byEvent }

// Merges reports whether a value can get members of earlier ones.
func (r Rule) Merges() bool { return r == merging }

// ByEvent reports whether Row.Event matters.
func (r Rule) ByEvent() bool { return r == byEvent }

// NeedsHistory reports whether the messages of a key must be taken in order. If not, they can be compared in
// pairs in any order, and Row.Deletes does not matter.
func (r Rule) NeedsHistory() bool { return r == first || r == merging }

// IsPlain reports whether the rule of a topic is the default and always was. Then the last message of a key is its
// value, in each view.
func IsPlain(m *manifest.Manifest) bool {
	return Of(m.Settings) == last && !last.HadOthers(m)
}

// HasKept reports whether a compaction of a topic may have dropped a message in favour of an earlier one.
func HasKept(m *manifest.Manifest) bool {
	return m.EventOrdered || slices.Contains(m.Folds, manifest.FoldFirst)
}

// HadOthers reports whether a topic is known to have had a rule other than r. It does not record the plain one.
func (r Rule) HadOthers(m *manifest.Manifest) bool {
	return m.EventOrdered && r != byEvent || slices.ContainsFunc(m.Folds, func(f manifest.Fold) bool { return Of(manifest.Settings{Fold: f}) != r })
}
