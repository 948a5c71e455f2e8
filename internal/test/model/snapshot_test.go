package model_test

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/drivers"
	"github.com/ledgerfold/ledgerfold/internal/test/model"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// takeSnapshot ingests the state of the topic with some keys changed and some left out. The product
// chooses the messages. The model folds them, and must come to this state.
func (w *world) takeSnapshot(d dice) {
	want, isKept := map[string][]byte{}, map[string]bool{}
	var lines []model.Line
	add := func(key, value []byte, event segments.Null[segments.Instant]) {
		want[string(key)] = value
		m := segments.Message{Key: key, Value: value, PublishTime: model.ByClock}
		if event.Valid {
			m.SetEventTime(event.V)
		}
		lines = append(lines, model.Line{Messages: []segments.Message{m}})
	}
	change := func(key []byte) {
		w.values++
		add(key, fmt.Appendf(nil, `{"%s":"%d%s"}`, pick(d, "a", "b"), w.values, strings.Repeat("x", pick(d, 1, 400))),
			pick(d, segments.Null[segments.Instant]{}, segments.Some(model.Tick(d.IntN(8)))))
	}
	change([]byte(pick(d, "a", "b", "c")))
	for _, r := range w.t.Rows {
		if _, isSeen := want[string(r.Key)]; isSeen || r.Key == nil {
			continue
		}
		switch held := w.t.Get(r.Key, true); {
		case held != nil && len(held.Value) > 0 && d.oneIn(2):
			add(r.Key, held.Value, held.Event())
			isKept[string(r.Key)] = held.Exactness == segments.Exact // a snapshot confirms a marked row by replacing it
		case d.oneIn(2):
			change(r.Key)
		default:
			want[string(r.Key)] = nil
		}
	}
	w.tell("snapshot\n%s", model.Text(lines))
	err := drivers.Ingest(ctx, w.Name(), source.Options{Snapshot: true, AllowMassDelete: true},
		source.Env{Store: w.Store, Topics: w.Env(), Stdin: strings.NewReader(model.Text(lines))})
	isNoRow := func(l model.Line) bool {
		value := jsontext.Value(l.Messages[0].Value)
		return value.Kind() != '{' || !value.IsValid()
	}
	if w.drops && slices.ContainsFunc(lines, isNoRow) {
		same("a snapshot that may have a dropped column is refused", errors.Is(err, ingest.ErrBadInput), true)
		w.reach("refused: a snapshot that may have a dropped column")
		return
	}
	if len(w.t.OpenTransactions()) > 0 {
		same("a snapshot waits for open transactions", errors.Is(err, manifest.ErrConflict), true)
		return
	}
	must(err)
	r, err := readerlib.Open(ctx, w.Topic.Topic, readerlib.Options{Start: readerlib.At(segments.At(w.t.Last().Ledger+1, 0))})
	must(err)
	var added []model.Line
	for m, err := range r.Messages(ctx) {
		must(err)
		if isKept[string(m.Key)] && w.t.Settings.ValueRetention == manifest.Forever {
			fail("a snapshot adds a message for key %q, whose row is the same", m.Key)
		}
		added = append(added, model.Line{ID: segments.Some(m.Position), Messages: []segments.Message{m.Clone()}})
	}
	w.appended(added)
	for key, value := range want {
		if got := w.t.Get([]byte(key), true); (got == nil) != (value == nil) || got != nil && !bytes.Equal(got.Value, value) {
			fail("after a snapshot key %q has %+v, want %q", key, got, value)
		}
	}
	w.reach("a snapshot")
}
