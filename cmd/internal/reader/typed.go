package reader

import (
	"bytes"
	"context"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/internal/util/names"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

func typedFlag() cli.Flag {
	return &cli.BoolFlag{Name: "typed", Usage: "print rows instead of messages, with a column for each field of the JSON values"}
}

func selectFlag() cli.Flag {
	return &cli.StringFlag{Name: "select", Usage: "columns to print, in this order, as in _key,amount; implies --typed"}
}

// isTyped reports whether a command prints rows instead of messages.
func isTyped(s *program.Session) bool { return s.Flags.Bool("typed") || s.Flags.IsSet("select") }

// prefersRows reports whether a person looks at the latest state of a topic whose values are JSON objects. Positions and JSON would be
// in the way then.
func prefersRows(ctx context.Context, s *program.Session, r *source, o readerlib.Options, sel selection) (isObject bool, _ error) {
	isForPerson := s.Out.IsTerminal() && s.Format == "table" && !s.Flags.IsSet("fields") && !s.Flags.IsSet("typed") && !isTyped(s)
	if !isForPerson || o.View != readerlib.Latest {
		return false, nil
	}
	sel.limit = min(sel.limit, 1)
	err := sel.preview(ctx, r, o.Start)(func(m *segments.Message) { isObject = bytes.HasPrefix(m.Value, []byte("{")) })
	return isObject, err
}

// glancePrinter returns the printer for prefersRows. It begins at once, and adds columns when it meets them.
func glancePrinter(ctx context.Context, s *program.Session, r *source, showsDeletes bool) (printer, error) {
	schema, err := r.Snapshot().TableColumns(ctx)
	if showsDeletes {
		schema = schema.WithOp()
	}
	p := &rowPrinter{session: s, widener: &columns.Widener{Schema: schema.Clone()}, isGlance: true}
	p.begin(schema)
	return p, err
}

// selectedNames returns the names of --select, or nil.
func selectedNames(s *program.Session) ([]string, error) {
	if !s.Flags.IsSet("select") {
		return nil, nil
	}
	var selected []string
	for name := range strings.SplitSeq(s.Flags.String("select"), ",") {
		name = strings.TrimSpace(name)
		switch {
		case name == "":
			return nil, program.Usagef("--select has an empty name; want columns, as in _key,amount")
		case slices.Contains(selected, name):
			return nil, program.Usagef("--select has the column %q twice", name)
		}
		selected = append(selected, name)
	}
	return selected, nil
}

// rowSource is the messages that a command prints as rows.
type rowSource struct {
	*source                   // of the version whose columns they have
	options readerlib.Options // that source was opened with

	// preview calls do for the messages that will be printed, as far as they exist yet.
	preview func(do func(*segments.Message)) error

	isChanges bool // they are changes, and not a state
	follows   bool // more will come than preview has
}

// printer finds the columns, and returns a printer for the format.
func (src rowSource) printer(ctx context.Context, s *program.Session) (printer, error) {
	selected, err := selectedNames(s)
	if err != nil {
		return nil, err
	}
	if !src.KnowsColumns() {
		s.Log.Warn("the columns of that time are not on record, so they are inferred from its values")
	}
	known, err := src.Snapshot().TableColumns(ctx)
	if err != nil {
		return nil, err
	}
	isText := !isFile(s) && s.Format != formatCSV
	// Programs load typed files by their columns, so these do not gain _op unasked.
	marksDeletes := isText || selected != nil || known.HasOp()
	w, hasDeletes := columns.Widener{Schema: known}, src.follows
	if known.CanWiden() || src.isChanges {
		err = src.preview(func(m *segments.Message) {
			isDelete := m.Kind == segments.KindTombstone
			hasDeletes = hasDeletes || isDelete
			if isDelete && marksDeletes {
				m = &segments.Message{Key: m.Key}
			}
			w.Add(m)
		})
	}
	if err != nil {
		return nil, err
	}
	schema := w.Schema
	if hasDeletes && !marksDeletes {
		s.Log.Warn("deletes are rows without fields; --select '*,_op' marks them, and --latest leaves them out")
	}
	if hasDeletes && selected != nil && !slices.Contains(selected, columns.OpColumn) {
		selected = append(selected, columns.OpColumn) // or a delete would pass for a row of nulls
	}
	lacksOp := slices.Contains(selected, columns.OpColumn) && !slices.Contains(schema.Names(), columns.OpColumn)
	if hasDeletes && marksDeletes || lacksOp || src.isChanges && isText {
		schema = schema.WithOp()
	}
	if i := slices.Index(selected, "*"); i >= 0 {
		if src.follows {
			return nil, program.Usagef("--select '*' cannot get the new columns of later messages; with --follow use --typed")
		}
		others := slices.DeleteFunc(schema.Names(), func(name string) bool { return slices.Contains(selected, name) })
		selected = slices.Replace(selected, i, i+1, others...)
	}
	schema, err = src.withColumns(ctx, schema, selected)
	if err != nil {
		return nil, err
	}
	if isText {
		return newRowPrinter(s, schema, selected, src.follows), nil
	}
	return newRowFile(s, schema, selected)
}

// withColumns returns a schema that has the selected columns. The printed rows may happen to lack one, so it looks at the
// other rows of the version before it calls a name unknown.
func (src rowSource) withColumns(ctx context.Context, schema columns.Schema, selected []string) (columns.Schema, error) {
	isUnknown := func(name string) bool { return !slices.Contains(schema.Names(), name) }
	if slices.ContainsFunc(selected, isUnknown) && schema.CanWiden() {
		o := src.options
		o.Start = readerlib.Earliest()
		if o.View == readerlib.ByKey {
			o.View = readerlib.Latest
		}
		r, err := readerlib.Open(ctx, src.topic, o)
		if err != nil {
			return schema, err
		}
		all, err := r.Columns(ctx)
		if err != nil {
			return schema, err
		}
		schema = schema.Join(&all)
		schema = schema.WithKey()
	}
	i := slices.IndexFunc(selected, isUnknown)
	if i < 0 {
		return schema, nil
	}
	hint := "the columns are " + strings.Join(schema.Names(), ", ")
	if parent, _, isPath := strings.Cut(selected[i], "."); isPath && !isUnknown(parent) {
		return schema, program.Usagef("--select: unknown column %q; only top-level columns such as %q can be selected", selected[i], parent).WithHint("%s", hint)
	}
	if nearest := names.Nearest(selected[i], schema.Names()); nearest != "" {
		return schema, program.Usagef("--select: unknown column %q; did you mean %q?", selected[i], nearest).WithHint("%s", hint)
	}
	return schema, program.Usagef("--select: unknown column %q", selected[i]).WithHint("%s", hint)
}
