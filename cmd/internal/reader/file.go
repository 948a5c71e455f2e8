package reader

import (
	"context"
	"slices"
	"unicode/utf8"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/ingest/ndjson"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/segments/parquet"
)

// The formats beside table and json.
const (
	formatRaw     = "raw"
	formatCSV     = "csv"
	formatArrow   = "arrow"
	formatParquet = "parquet"
)

// isFile reports whether the output is a binary file, whose types must be known before the first message is written.
func isFile(s *program.Session) bool { return s.Format == formatArrow || s.Format == formatParquet }

// checkOutput checks that the flags for the output fit together.
func checkOutput(s *program.Session) error {
	switch {
	case isFile(s) && s.Out.IsTerminal():
		return program.Usagef("-o %s writes a binary file; redirect it: > messages.%s", s.Format, s.Format)
	case s.Flags.Bool("csv-safe") && s.Format != formatCSV:
		return program.Usagef("--csv-safe is for spreadsheets; use it with -o csv")
	case s.Format == formatRaw && (isTyped(s) || s.Flags.IsSet("fields")):
		return program.Usagef("-o raw prints only the values; use --typed, --select or --fields with another format")
	case isTyped(s) && s.Flags.IsSet("fields"):
		return program.Usagef("--fields chooses fields of messages, and --typed makes columns of their values; use one of them").WithHint("--select chooses columns")
	}
	return nil
}

// fileWriter writes a file that is complete only after Close.
type fileWriter interface {
	Write(*segments.Message) error
	Close() error
}

// preview returns a function that reads the selected messages, and then moves r back to its start.
func (sel *selection) preview(ctx context.Context, r *source, start readerlib.Start) func(do func(*segments.Message)) error {
	return func(do func(*segments.Message)) error {
		err := sel.each(sel.candidates(ctx, r), func(m *segments.Message) error { do(m); return nil })
		if err != nil {
			return err
		}
		return r.Seek(ctx, start)
	}
}

// printFile prints the selected messages. It reads them first to find the types of the columns.
func printFile(ctx context.Context, s *program.Session, r *source, o readerlib.Options, sel selection, fields []ndjson.Field) error {
	var text []string
	var hasBytes [3]bool
	hasNanos := false
	err := sel.preview(ctx, r, o.Start)(func(m *segments.Message) {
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
