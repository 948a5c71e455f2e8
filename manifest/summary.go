package manifest

import (
	"context"
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/ledgerfold/ledgerfold/segments"
)

// A summary keeps a few numbers of what a job deletes: the timeline of versions, and the renewals of values. It
// is the last object of a chain, and has all that still matters of those before it. Its number is that of the
// version that it was made from. No version names it, so programs that do not know it leave it alone.
const (
	timelineFolder = "timeline/"
	renewalsFolder = "renewals/"
)

const reasonSummary Reason = "replaced by a newer summary"

// summary is a table of whole numbers. Each is stored as a varint of its difference to the one above it.
type summary struct {
	Columns int      `json:"columns"`
	Rows    []byte   `json:"rows"`
	Texts   []string `json:"texts,omitempty"` // that rows refer to by number

	above []int64
}

func (s *summary) add(row ...int64) {
	if s.above == nil {
		s.Columns, s.above = len(row), make([]int64, len(row))
	}
	for i, n := range row {
		s.Rows = binary.AppendVarint(s.Rows, n-s.above[i])
	}
	copy(s.above, row)
}

// each calls do with each row, which has at least so many columns.
func (s *summary) each(columns int, do func(row []int64)) error {
	if s.Columns < columns || s.Columns > len(s.Rows) {
		return fmt.Errorf("%w: %d columns in %d bytes, want %d", segments.ErrCorrupt, s.Columns, len(s.Rows), columns)
	}
	row := make([]int64, s.Columns)
	for left := s.Rows; len(left) > 0; do(row) {
		for i := range row {
			delta, n := binary.Varint(left)
			if n <= 0 {
				return fmt.Errorf("%w: a row is incomplete", segments.ErrCorrupt)
			}
			row[i], left = row[i]+delta, left[n:]
		}
	}
	return nil
}

// readSummary calls do with each row of a summary, if there is one.
func (t *Topic) readSummary(ctx context.Context, folder string, columns int, do func(row []int64, texts []string)) error {
	return listAgain(func() error {
		links, err := t.chain(folder).list(ctx, 0)
		if err != nil || len(links) == 0 {
			return err
		}
		key := links[len(links)-1].Key
		var s summary
		body, err := t.store.Get(ctx, key, maxObjectBytes)
		if err == nil {
			err = unseal(body, &s)
		}
		if err == nil {
			err = s.each(columns, func(row []int64) { do(row, s.Texts) })
		}
		if err != nil {
			return fmt.Errorf("read %s: %w", key, err)
		}
		return nil
	})
}

// writeSummary stores a summary, unless another job has made one from the same version.
func (t *Topic) writeSummary(ctx context.Context, folder string, v Version, s *summary) error {
	body, err := seal(s)
	if err == nil {
		_, err = t.chain(folder).create(ctx, uint64(v), body)
	}
	return err
}

// oldSummaries lists the summaries that newer ones replace, among them the timeline that Delete writes.
func (s *survey) oldSummaries(ctx context.Context) (old []Garbage, err error) {
	folders := []string{timelineFolder}
	if !s.latest.RetainedAfter.IsNone() {
		folders = append(folders, renewalsFolder)
	}
	for _, folder := range folders {
		links, err := s.topic.chain(folder).list(ctx, 0)
		if err != nil {
			return nil, err
		}
		for i, l := range links {
			if i+1 < len(links) || folder == timelineFolder && Version(l.n) < s.before && !s.isFull {
				old = append(old, Garbage{strings.TrimPrefix(l.Key, s.topic.key("")), l.Bytes, reasonSummary})
			}
		}
	}
	return old, nil
}
