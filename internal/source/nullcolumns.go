package source

import (
	"bytes"
	"context"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/value/colname"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// ColumnSearch is the result of SearchColumn.
type ColumnSearch struct {
	IsAllNull bool  // the topic has rows, and none has a value in the column
	Passed    int64 // messages without such a value that were read
}

// SearchColumn reads the current rows of a topic, the oldest first, until one has a value in a column.
func SearchColumn(ctx context.Context, t *manifest.Topic, column string) (search ColumnSearch, _ error) {
	var scanner jsonscan.Lenient
	var room []byte
	isFound, passed, err := hasCurrentRow(ctx, t, func(value []byte) bool {
		object, isObject := scanner.Split(value)
		return isObject && slices.ContainsFunc(scanner.Members, func(m jsonscan.Member) bool {
			room = room[:0]
			return string(m.Value(object)) != "null" && colname.Same(string(jsonscan.Unquote(&room, object[m.NameFrom:m.NameTo])), column)
		})
	})
	search.Passed = passed
	if isFound || err != nil {
		return search, err
	}
	search.IsAllNull, _, err = hasCurrentRow(ctx, t, func([]byte) bool { return true })
	return search, err
}

// hasCurrentRow reports whether the value of a current row matches, and how many messages did not. A later message may have replaced one
// that matches, so their keys are looked up, in ever larger groups.
func hasCurrentRow(ctx context.Context, t *manifest.Topic, matches func(value []byte) bool) (isFound bool, passed int64, _ error) {
	reader, err := readerlib.Open(ctx, t, readerlib.Options{View: readerlib.Compacted})
	if err != nil {
		return false, 0, err
	}
	var keys [][]byte
	lookUp := func() (bool, error) {
		rows, err := reader.GetMany(ctx, keys)
		keys = keys[:0]
		return slices.ContainsFunc(rows, func(row segments.Null[segments.Message]) bool { return row.Valid && matches(row.V.Value) }), err
	}
	group := 1
	for m, err := range reader.Messages(ctx) {
		switch {
		case err != nil:
			return false, passed, err
		case m.Key == nil || m.Kind != segments.KindMessage:
		case matches(m.Value):
			keys = append(keys, bytes.Clone(m.Key))
		default:
			passed++
		}
		if len(keys) < group {
			continue
		}
		if isFound, err := lookUp(); isFound || err != nil {
			return isFound, passed, err
		}
		group = min(8*group, sampleKeys)
	}
	isFound, err = lookUp()
	return isFound, passed, err
}
