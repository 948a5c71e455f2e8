package model_test

import (
	"errors"
	"io"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/test/model"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// asked counts what was asked about the invariant of readers: is a message
// available exactly when Next returns one?
type asked struct {
	places    map[segments.Position]bool // of this history
	questions int
}

// available asks r both, and compares the message with want, or nothing if it
// is nil.
func (a *asked) available(r *readerlib.Reader, want *segments.Message, what string) {
	place := r.Place()
	if a.places == nil {
		a.places = map[segments.Position]bool{}
	}
	a.places[place] = true
	a.questions++
	has, err := r.HasMessageAvailable(ctx)
	must(err)
	got, err := r.Next(ctx)
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		must(err)
	case has != (err == nil):
		fail("%s, after %s: a message is available: %v, but next is %s, %v", what, place, has, model.Show(&got), err)
	case want == nil && has:
		fail("%s, after %s: next is %s, want nothing", what, place, model.Show(&got))
	case want != nil && !has:
		fail("%s, after %s: nothing is available, want %s", what, place, model.Show(want))
	case want != nil && !isSameMessage(got, *want):
		fail("%s, after %s: next is\n%s\nwant\n%s", what, place, model.Show(&got), model.Show(want))
	}
}

// list is what a view of the version shows.
func (v *version) list(vw model.View) []segments.Message {
	list, ok := v.lists[vw]
	if !ok {
		list = messages(v.Topic.List(vw))
		v.lists[vw] = list
	}
	return list
}

func messages(rows []*model.Row) []segments.Message {
	list := make([]segments.Message, len(rows))
	for i, r := range rows {
		list[i] = r.Message
	}
	return list
}

// end is after all that a view of the version shows, and before all that a
// later version may add to it.
func (v *version) end(vw model.View) segments.Position {
	end := v.MaxRead()
	if vw.Uncommitted {
		end = v.Last()
	}
	if end.IsNone() {
		return end
	}
	return end.EndOfEntry()
}

// first is the first message of the list that is so, or nil.
func first(list []segments.Message, so func(*segments.Message) bool) *segments.Message {
	for i := range list {
		if so(&list[i]) {
			return &list[i]
		}
	}
	return nil
}

func after(list []segments.Message, p segments.Position) *segments.Message {
	return first(list, func(m *segments.Message) bool { return m.Position.After(p) })
}

// places are all that a reader can be told to start from: entries, indexes,
// holes, and what lies before and behind.
func (v *version) places() []segments.Position {
	all := []segments.Position{segments.None, segments.At(0, 0), segments.At(v.Last().Ledger+1, 0)}
	for _, r := range v.Rows {
		next := r.Position
		next.Batch++
		all = append(all, r.Entry(), r.Position, next, r.Entry().EndOfEntry(), r.Entry().NextEntry())
	}
	slices.SortFunc(all, segments.Position.Compare)
	return slices.Compact(all)
}

var views = []model.View{
	{}, {Uncommitted: true},
	{Compacted: true}, {Compacted: true, Uncommitted: true},
	{Latest: true}, {Latest: true, Uncommitted: true},
}

func optionsOf(vw model.View) readerlib.Options {
	var o readerlib.Options
	if vw.Compacted {
		o.View = readerlib.Compacted
	}
	if vw.Latest {
		o.View = readerlib.Latest
	}
	if vw.Uncommitted {
		o.Isolation = readerlib.ReadUncommitted
	}
	return o
}
