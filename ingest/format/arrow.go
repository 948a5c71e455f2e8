package format

import (
	"bufio"
	"errors"
	"fmt"
	"io"

	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/segments"
)

// arrowTable is the format of Arrow files and streams: segments, what reader
// read -o arrow wrote, and any table that has the columns key and value. The
// others of a segment count where they are there.
type arrowTable struct {
	settings *Settings
	reader   *segments.ArrowReader
	rows     *segments.ArrowRows
	row      int   // of rows, the next one
	read     int64 // rows of the whole input

	message [1]segments.Message
}

func newArrow(in *bufio.Reader, s *Settings) format {
	return &arrowTable{reader: newArrowReader(in, s), settings: s}
}

func newArrowReader(in io.Reader, s *Settings) *segments.ArrowReader {
	return segments.NewArrowReader("arrow input", limits.Input{Reader: in, Memory: s.Memory}, max(s.MaxLineBytes, s.MaxInflateBytes))
}

func (f *arrowTable) Next(rec *Record) error {
	for f.rows == nil || f.row == f.rows.Len() {
		rows, err := f.reader.Next()
		if errors.Is(err, segments.ErrNotMessages) {
			err = option.Errorf("%w; for any other table say which column is the key, as in {key id}", err)
		}
		switch {
		case err == io.EOF:
			return io.EOF
		case errors.Is(err, segments.ErrCorrupt), errors.Is(err, segments.ErrNotMessages), errors.As(err, new(corrupt)):
			return Rows.Bad(&Record{Line: f.read + 1}, err)
		case err != nil:
			return err
		}
		if f.rows == nil {
			f.settings.warnOfLeftOut(f.reader.Ignored())
		}
		f.rows, f.row = rows, 0
	}
	f.read++
	m := &f.message[0]
	*m = segments.Message{Position: segments.None, BatchSize: 1, PublishTime: Untimed}
	err := f.rows.Read(f.row, m)
	f.row++
	if err == nil {
		err = f.record(m, rec)
	}
	if err != nil {
		*rec = Record{Line: f.read, Messages: f.message[:]}
		return Rows.BadRecord(rec, err)
	}
	return nil
}

// record makes rec of a row, whose columns must go together.
func (f *arrowTable) record(m *segments.Message, rec *Record) error {
	*rec = Record{Line: f.read}
	if !m.Position.IsNone() {
		rec.ID = segments.Some(m.Position)
	}
	kind, at := m.Kind, m.Position
	m.Kind, m.Position = segments.KindMessage, segments.None
	switch {
	case kind.IsMarker() && !m.Txn.Valid:
		return errors.New("a marker without a transaction")
	case kind.IsMarker() && (m.Key != nil || m.Value != nil):
		return errors.New("a marker with a key or a value")
	case kind.IsMarker() && at.Batch >= 0:
		return fmt.Errorf("a marker takes an entry of its own, not %s", at)
	case kind.IsMarker():
		rec.Kind, rec.Txn = kind, m.Txn.V
		return nil
	case kind == segments.KindTombstone && m.Key == nil:
		return errors.New("a tombstone without a key")
	case kind == segments.KindTombstone && len(m.Value) > 0:
		return errors.New("a tombstone with a value")
	case at.Batch < 0 && m.BatchSize != 1:
		return fmt.Errorf("a batch size of %d without an index", m.BatchSize)
	case at.Batch >= m.BatchSize:
		return fmt.Errorf("index %d does not fit into a batch of %d", at.Batch, m.BatchSize)
	}
	m.Kind, rec.Messages = kind, f.message[:]
	return nil
}
