package model_test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/ingest/ndjson"
	"github.com/ledgerfold/ledgerfold/internal/test/model"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// state has the value of each key.
type state map[string]string

func stateOf(list []segments.Message) state {
	s := state{}
	for _, m := range list {
		s.set(m.Key, m.Value)
	}
	return s
}

func (v *version) state() state { return stateOf(v.list(model.View{Latest: true})) }

func (s state) set(key, value []byte) {
	switch {
	case key == nil:
	case value == nil:
		delete(s, string(key))
	default:
		s[string(key)] = string(value)
	}
}

func (s state) is(what string, got state) {
	if !maps.Equal(got, s) {
		fail("%s has the state\n%.90q\nwant\n%.90q", what, got, s)
	}
}

// checkState compares every way to see the state with the model.
func (w *world) checkState(d dice, isLast bool) {
	v, latest := w.newest(), model.View{Latest: true}
	want := v.state()
	r := w.open(optionsOf(latest))
	compare(latest.String(), collect(r.Messages(ctx)), v.list(latest))
	w.checkGets(v, latest, r)
	w.eager.check(w, want)
	if isLast || d.oneIn(6) {
		w.lazy.check(w, want)
	}
	// A copy is a function of the messages and the settings, so most steps that change neither get none.
	compacted := model.View{Compacted: true}
	if isLast || w.copied == nil || w.copied.Settings != v.Settings || !reflect.DeepEqual(w.copied.list(compacted), v.list(compacted)) || d.oneIn(8) {
		w.checkCopy(d, want)
		w.checkKafka(d, want)
		w.copied = v
	}
}

// followers keep the state from version to version.
type followers struct {
	table *readerlib.Table

	watched state
	catchUp func() (error, bool) // lets Watch run until it waits

	changed state
	version manifest.Version // of changed
}

func (f *followers) start(w *world) {
	var err error
	f.table, err = readerlib.OpenTable(ctx, w.Topic.Topic)
	must(err)
	f.watched, f.changed = state{}, state{}
	r := w.open(readerlib.Options{View: readerlib.Latest, Interval: time.Hour}) // after so long it looks in any case
	var stop func()
	f.catchUp, stop = iter.Pull(func(yield func(error) bool) {
		for m, err := range r.Watch(ctx, func(context.Context, time.Duration) error {
			if !yield(nil) {
				return io.EOF
			}
			return nil
		}) {
			if err == nil && m.Key == nil {
				err = errors.New("a watched message has no key")
			}
			if err != nil && (err == io.EOF || !yield(err)) {
				return
			}
			f.watched.set(m.Key, m.Value)
		}
	})
	w.atEnd = append(w.atEnd, stop)
}

func (f *followers) check(w *world, want state) {
	if f.table == nil {
		f.start(w)
	}
	err, _ := f.catchUp()
	must(err)
	want.is("Watch", f.watched)

	_, err = f.table.Refresh(ctx)
	must(err)
	byPosition := func(a, b segments.Message) int { return a.Position.Compare(b.Position) }
	compare("Table", slices.SortedFunc(f.table.All(), byPosition), w.newest().list(model.View{Latest: true}))

	if !w.kept(f.version) {
		w.reach("followers whose version is gone")
		f.version, f.changed = w.expired, w.versions[w.expired].state()
	}
	for _, c := range collect(readerlib.Changes(ctx, w.Topic.Topic, f.version, w.newest().number)) {
		if c.Message.Kind == segments.KindTombstone {
			c.Message.Value = nil
		}
		f.changed.set(c.Message.Key, c.Message.Value)
	}
	f.version = w.newest().number
	want.is("the sum of all changes", f.changed)
}

// drawCopiedView returns a view whose messages tell the state.
func (w *world) drawCopiedView(d dice) model.View {
	hasOtherRule := func(v *version) bool {
		return v.Settings.Fold != w.t.Settings.Fold || v.Settings.EventTimeOrder != w.t.Settings.EventTimeOrder
	}
	if d.oneIn(2) && w.t.Trimmed.IsNone() && !w.hasExpired && !w.isRebuiltByEvent && len(w.t.Erasures) == 0 && !slices.ContainsFunc(w.versions, hasOtherRule) {
		return model.View{}
	}
	return pick(d, model.View{Compacted: true}, model.View{Compacted: true}, model.View{Latest: true})
}

// checkCopy copies a view to a new topic, through Arrow or message lines.
func (w *world) checkCopy(d dice, want state) {
	vw, name := w.drawCopiedView(d), pick(d, format.Arrow, format.NDJSON)
	encode := arrowFile
	if name == format.NDJSON {
		encode = lines("", func(m *segments.Message) string { return string(ndjson.Append(nil, m, ndjson.SettledFields())) })
	}
	rule := "fold=" + cmp.Or(string(w.t.Settings.Fold), "last")
	if w.t.Settings.EventTimeOrder {
		rule = "order=event_time"
	}
	to := testtopic.New(thrower{}, rule)
	to.Now = w.Now
	file := encode(collect(w.open(optionsOf(vw)).Messages(ctx)))
	_, err := ingest.Run(ctx, to.Topic, bytes.NewReader(file), ingest.Settings{Format: format.Settings{Name: name}})
	must(err)
	r, err := readerlib.Open(ctx, to.Topic, readerlib.Options{View: readerlib.Latest})
	must(err)
	want.is(fmt.Sprintf("a copy of the %s through %s", vw, name), stateOf(collect(r.Messages(ctx))))
}
