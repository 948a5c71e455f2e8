package snapshot

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
)

// SpooledScans fetches the rows of a scan once, and repeats them from a temporary file. That spares the server a second pass over a table
// for a few candidates. And a view may give other rows, or another order, each time that it is read.
type SpooledScans struct {
	*ServerScans
	spool   database.Spool
	fetched map[string]*database.Queue // by the query. A message has the number of some rows, and the rows

	Rows int64 // of all
}

func NewSpooledScans(s *ServerScans) *SpooledScans {
	return &SpooledScans{ServerScans: s, fetched: make(map[string]*database.Queue)}
}

func (s *SpooledScans) Close() { s.spool.Close() }

func (s *SpooledScans) HasRows(context.Context, catalog.Part) (bool, error) { return true, nil }

// Scan must first be called with the lowest id that any call for the same rows has.
func (s *SpooledScans) Scan(ctx context.Context, part catalog.Part, after uint64, fields []Field, use server.UseRows) error {
	q, err := s.fetch(ctx, part, after, fields)
	if err != nil {
		return err
	}
	var parsed rowChunk
	isAfter := after == 0
	for message, err := range q.All() {
		if err != nil {
			return err
		}
		count, size := binary.Uvarint(message)
		rows, skipped := server.Rows(message[size:]), 0
		if !isAfter {
			parsed.data = rows
			if err := parsed.parse(fields, new(uint64)); err != nil {
				return err
			}
			skipped, _ = slices.BinarySearch(parsed.ids, after+1)
			_, rows = rows.Cut(skipped)
			isAfter = len(rows) > 0
		}
		if isAfter {
			err = use(rows, int(count)-skipped)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *SpooledScans) fetch(ctx context.Context, part catalog.Part, after uint64, fields []Field) (*database.Queue, error) {
	query := fmt.Sprint(part.ID, part.Filter, NamesOf(fields), hasBinary(fields))
	if q := s.fetched[query]; q != nil {
		return q, nil
	}
	q := s.spool.NewQueue()
	var message []byte
	err := s.ServerScans.Scan(ctx, part, after, fields, func(rows server.Rows, count int) error {
		s.Rows += int64(count)
		message = append(binary.AppendUvarint(message[:0], uint64(count)), rows...)
		return q.Add(message)
	})
	if err != nil {
		return nil, err
	}
	s.Release() // and with it the locks
	s.fetched[query] = q
	return q, nil
}
