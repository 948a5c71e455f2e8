package reader

import (
	"context"
	"slices"
	"unicode/utf8"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/ingest/ndjson"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/segments/parquet"
)

// Formats of reader read only.
const (
	formatCSV     = "csv"
	formatArrow   = "arrow"
	formatParquet = "parquet"
)

// isFile reports whether the output has typed columns, whose types must be known before the first
// message is written. Then printFile writes it.
func isFile(s *program.Session) bool {
	return s.Format == formatArrow || s.Format == formatParquet || s.Flags.Bool("typed")
}

// checkFile checks the flags for such an output.
func checkFile(s *program.Session) error {
	isBinary := s.Format == formatArrow || s.Format == formatParquet
	switch {
	case isBinary && s.Out.IsTerminal():
		return program.Usagef("-o %s writes a binary file; redirect it: > messages.%s", s.Format, s.Format)
	case s.Flags.Bool("csv-safe") && s.Format != formatCSV:
		return program.Usagef("--csv-safe is for spreadsheets; use it with -o csv")
	case !s.Flags.Bool("typed"):
	case !isBinary && s.Format != formatCSV:
		return program.Usagef("--typed makes columns; use it with -o parquet, -o arrow or -o csv")
	case s.Flags.IsSet("fields"):
		return program.Usagef("--fields chooses fields of messages, and --typed makes columns of their values; use one of them")
	}
	return nil
}

// fileWriter writes a file that is complete only after Close.
type fileWriter interface {
	Write(*segments.Message) error
	Close() error
}

// printFile prints the selected messages. It reads them first to find the types of the columns,
// unless they are known.
func printFile(ctx context.Context, s *program.Session, r *source, o readerlib.Options, sel selection, fields []ndjson.Field) error {
	look := func(do func(*segments.Message)) error {
		err := sel.each(r.Messages(ctx), func(m *segments.Message) error { do(m); return nil })
		if err != nil {
			return err
		}
		return r.Seek(ctx, o.Start)
	}
	if s.Flags.Bool("typed") {
		return printTyped(ctx, s, r, sel, look)
	}
	var text []string
	var hasBytes [3]bool
	hasNanos := false
	err := look(func(m *segments.Message) {
		hasNanos = hasNanos || m.EventNanos != 0
		for i, b := range [...][]byte{m.Key, m.OrderingKey, m.Value} {
			hasBytes[i] = hasBytes[i] || !utf8.Valid(b)
		}
	})
	if err != nil {
		return err
	}
	for i, column := range []string{"key", "ordering_key", "value"} {
		if !hasBytes[i] {
			text = append(text, column)
		}
	}
	names := fileColumns(s, fields)
	if hasNanos && slices.Contains(names, string(ndjson.EventTime)) {
		names = append(names, segments.EventNanosColumn)
	}
	var file fileWriter
	if s.Format == formatArrow {
		file, err = segments.NewArrowWriter(s.Out, text, names...)
	} else {
		file, err = parquet.NewWriter(s.Out, text, names...)
	}
	if err != nil {
		return err
	}
	hasTxn := slices.Contains(fields, ndjson.Txn)
	err = sel.each(r.Messages(ctx), func(m *segments.Message) error {
		row := *m
		if !hasTxn {
			row.Txn = segments.Null[segments.TxnID]{} // as in a message line
		}
		if row.Kind == segments.KindTombstone && s.Flags.IsSet("fields") {
			row.Value = nil // without the column kind, an empty value would not delete
		}
		return file.Write(&row)
	})
	if err != nil {
		return err
	}
	return file.Close()
}

// fileColumns returns the columns for --fields, or those of a segment.
func fileColumns(s *program.Session, fields []ndjson.Field) []string {
	var columns []string
	if !s.Flags.IsSet("fields") {
		for _, f := range segments.Schema(segments.All).Fields() {
			columns = append(columns, f.Name)
		}
		return columns
	}
	for _, f := range fields {
		switch f {
		case ndjson.ID:
			columns = append(columns, "ledger", "entry", "batch_index", "batch_size")
		case ndjson.Txn:
			columns = append(columns, "txn_most", "txn_least")
		default:
			columns = append(columns, string(f))
		}
	}
	return columns
}

// printTyped prints a column for each field of the values.
func printTyped(ctx context.Context, s *program.Session, r *source, sel selection, look func(func(*segments.Message)) error) error {
	schema, err := r.Snapshot().TableColumns(ctx)
	if err == nil && schema.CanWiden() {
		w := columns.Widener{Schema: schema}
		err = look(w.Add)
		schema = w.Schema
	}
	if err != nil {
		return err
	}
	var file columns.File
	switch s.Format {
	case formatArrow:
		file, err = columns.NewArrowFile(s.Out, schema.Arrow())
	case formatParquet:
		file = parquet.NewTableWriter(s.Out, schema.Arrow())
	default:
		file = output.NewCSVTable(s.Out, schema.Names())
	}
	if err != nil {
		return err
	}
	w := columns.NewWriter(schema, file)
	if err := sel.each(r.Messages(ctx), w.Write); err != nil {
		return err
	}
	if n := w.Unfit(); n > 0 {
		s.Log.Warn("some fields do not fit the columns; they are in the column _rest", "messages", n)
	}
	if n := w.Unparsed(); n > 0 {
		s.Log.Warn("some values begin like a JSON object and cannot be parsed; each is whole in the column value or _rest", "messages", n)
	}
	return w.Close()
}
