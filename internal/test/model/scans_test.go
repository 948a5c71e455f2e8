package model_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/test/model"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/scan"
	"github.com/ledgerfold/ledgerfold/segments"
)

// scannedFields has no header, so a scan must find its rows without reading any.
type scannedFields struct {
	A     string `ledgerfold:"a,optional"`
	B     string `ledgerfold:"b,optional"`
	Value []byte `ledgerfold:"value,optional"`
}

type scannedHeaders struct {
	Key    string `ledgerfold:"_key"`
	Ledger int64  `ledgerfold:"_ledger"`
	Entry  int64  `ledgerfold:"_entry"`
}

func fieldsOf(m *segments.Message) scannedFields {
	var members map[string]json.RawMessage
	if json.Unmarshal(m.Value, &members) != nil || members == nil {
		return scannedFields{Value: m.Value}
	}
	textOf := func(name string) (text string) {
		if json.Unmarshal(members[name], &text) != nil {
			return string(members[name])
		}
		return text
	}
	return scannedFields{A: textOf("a"), B: textOf("b")}
}

// checkScan compares the splits of a scan with the model: of the newest version or an earlier one, whole or within a range.
// It has dice of its own, so that the other checks of a seed stay the same.
func (w *world) checkScan() {
	d := dice{rand.New(rand.NewPCG(uint64(len(w.versions)), uint64(len(w.newest().Rows))))}
	head, err := w.Topic.Latest(ctx)
	must(err)
	v := pick(d, w.newest(), pick(d, w.versions[head.ErasedIn:]...))
	options := []scan.Option{scan.AtVersion(v.number), scan.Unpinned(), scan.ColumnsOf[scannedFields]()}
	var want []segments.Message
	switch {
	case d.oneIn(3) && w.kept(v.number):
		through := pick(d, v.places()...).EntryPosition()
		options = append(options, scan.Log(), scan.Through(through))
		want = slices.DeleteFunc(slices.Clone(v.list(model.View{})), func(m segments.Message) bool { return m.Position.EntryPosition().After(through) })
	case v.Settings.Fold == manifest.FoldAll && d.oneIn(2):
		want = slices.Clone(v.list(model.View{Compacted: true}))
	default:
		options = append(options, scan.Latest())
		want = slices.Clone(v.list(model.View{Latest: true}))
	}
	if len(want) > 0 && d.oneIn(3) {
		since := pick(d, want...).PublishTime
		options = append(options, scan.PublishTimes(since.Time(), time.Time{}))
		want = slices.DeleteFunc(want, func(m segments.Message) bool { return m.PublishTime < since })
	}
	topic := scan.Of(w.Topic.Topic)
	whole, err := topic.Scan(ctx, options...)
	if errors.Is(err, scan.ErrUnknownState) && !w.kept(v.number) {
		return
	}
	must(err)
	splits, err := whole.Splits(ctx, 1+d.IntN(3))
	must(err)
	var fields []scannedFields
	var headers []scannedHeaders
	for _, split := range splits {
		part, err := topic.ScanSplit(ctx, split)
		must(err)
		fields = append(fields, collect(scan.Structs[scannedFields](ctx, part))...)
		headers = append(headers, collect(scan.Structs[scannedHeaders](ctx, part))...)
	}
	what := fmt.Sprint("a scan of version ", v.number)
	same("rows of "+what, [2]int{len(fields), len(headers)}, [2]int{len(want), len(want)})
	for i, m := range want {
		same("headers of "+what, headers[i], scannedHeaders{string(m.Key), m.Position.Ledger, m.Position.Entry})
		same("fields of "+what, fmt.Sprintf("%q", fields[i]), fmt.Sprintf("%q", fieldsOf(&m)))
	}
	if len(splits) > 1 {
		w.reach("a scan in several splits")
	}
}
