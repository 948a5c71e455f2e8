package reader

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/ingest/ndjson"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// viewFlags select a version and a view.
func viewFlags() []cli.Flag {
	return append(program.VersionFlags(),
		&cli.BoolFlag{Name: "latest", Usage: "read the current state: the latest message of each key, without deleted keys"},
		compactedFlag(), isolationFlag())
}

func compactedFlag() cli.Flag {
	return &cli.BoolFlag{Name: "compacted", Usage: "read the compacted view: the latest message of each key up to the horizon (where compaction has reached), then all newer messages"}
}

func isolationFlag() cli.Flag {
	return &cli.StringFlag{Name: "isolation", Value: "read-committed", Usage: "read-committed, or read-uncommitted to include open transactions"}
}

func fieldsFlag() cli.Flag {
	return &cli.StringFlag{Name: "fields", Usage: "fields to print, in this order, as in id,key,value"}
}

func keyBase64Flag() cli.Flag {
	return &cli.BoolFlag{Name: "key-base64", Usage: "keys on the command line are base64-encoded"}
}

// options reads the flags of viewFlags. A command may have only some of them.
func options(s *program.Session) (readerlib.Options, error) {
	var o readerlib.Options
	var err error
	if o.Version, err = program.ChosenVersion(s); err != nil {
		return o, err
	}
	if s.Flags.Bool("compacted") {
		o.View = readerlib.Compacted
	}
	if s.Flags.Bool("latest") {
		if o.View == readerlib.Compacted {
			return o, program.Usagef("--latest and --compacted are different views; use one of them")
		}
		o.View = readerlib.Latest
	}
	switch text := s.Flags.String("isolation"); text {
	case "", "read-committed":
	case "read-uncommitted":
		o.Isolation = readerlib.ReadUncommitted
	default:
		return o, program.Usagef("unknown isolation %q; use read-committed or read-uncommitted", text)
	}
	return o, nil
}

// open opens a reader of the topic that the first argument names.
func open(ctx context.Context, s *program.Session, o readerlib.Options) (*source, error) {
	t, err := s.Topic(ctx, s.Args[0])
	if err != nil {
		return nil, err
	}
	return openIn(ctx, t, o)
}

// openIn is open for a topic that the command has opened already.
func openIn(ctx context.Context, t *manifest.Topic, o readerlib.Options) (*source, error) {
	r, err := readerlib.Open(ctx, t, o)
	if err != nil {
		if o.Version == readerlib.Newest() {
			err = checkLost(ctx, t, nil, err)
		}
		return nil, err
	}
	return &source{r, t}, nil
}

// openStored is open for the commands that need the segments of a version, which a replay does not give back.
func openStored(ctx context.Context, s *program.Session, o readerlib.Options) (*source, error) {
	o.View = readerlib.ByKey
	r, err := open(ctx, s, o)
	if err == nil && r.IsReplayed() {
		return nil, fmt.Errorf("topic %q: %w: version %d is deleted; reader read, get and changes can replay it from the log",
			s.Args[0], manifest.ErrVersionNotFound, r.Snapshot().Version)
	}
	return r, err
}

// source is a reader and its topic.
type source struct {
	*readerlib.Reader
	topic *manifest.Topic
}

// checkLost calls the function checkLost for an error of this reader.
func (src *source) checkLost(ctx context.Context, err error) error {
	return checkLost(ctx, src.topic, src.Snapshot(), err)
}

// checkLost finds out whether a missing object was collected or lost. compact gc deletes
// objects of old versions only, and then it helps to read again: checkLost returns err. If
// the newest version was read, the object is lost, and it returns manifest.ErrMissing.
func checkLost(ctx context.Context, t *manifest.Topic, read *manifest.Manifest, err error) error {
	if !errors.Is(err, readerlib.ErrSnapshotExpired) {
		return err
	}
	newest, newestErr := t.Latest(ctx)
	if newestErr != nil || read != nil && read.Version != newest.Version {
		return err
	}
	return fmt.Errorf("the newest version of topic %q: %w: %v", t.Name(), manifest.ErrMissing, err)
}

// position reads the value of a flag or argument.
func position(name, text string) (segments.Position, error) {
	p, err := segments.ParsePosition(text)
	if err != nil {
		return p, program.Usagef("%s: %w", name, err)
	}
	return p, nil
}

// printer prints messages, as they are or as typed rows.
type printer interface {
	print(*segments.Message) error

	// close prints what is left. Unless the output is a file, more can be printed afterwards.
	close() error
}

// messagePrinter prints messages one by one: as lines, in pages of a table, or into a file.
type messagePrinter struct {
	out    *output.Writer
	fields []ndjson.Field
	isRaw  bool
	list   *output.List // of a single message; at most one of these is not nil
	table  *output.Table
	csv    *output.CSV
}

// newMessagePrinter returns a printer for the fields of --fields, or for the default fields of
// the format. By default, committed messages are printed without their transaction, because
// compact ingest would open it again.
func newMessagePrinter(s *program.Session, o readerlib.Options) (*messagePrinter, error) {
	if err := checkOutput(s); err != nil {
		return nil, err
	}
	p := &messagePrinter{out: s.Out, isRaw: s.Format == formatRaw}
	switch {
	case s.Flags.IsSet("fields"):
		var err error
		if p.fields, err = ndjson.ParseFields(s.Flags.String("fields")); err != nil {
			return nil, program.Usagef("--fields: %w", err)
		}
	case !s.JSON() && s.Format != formatCSV && !isFile(s):
		p.fields = output.TableFields()
	case o.Isolation == readerlib.ReadUncommitted:
		p.fields = ndjson.AllFields()
	default:
		p.fields = ndjson.SettledFields()
	}
	switch {
	case s.JSON(), p.isRaw, isFile(s): // see printFile
	case s.Format == formatCSV:
		p.csv = output.NewCSV(s.Out, p.fields)
	default:
		p.table = output.NewMessageTable(s.Out, p.fields)
		if s.Flags.IsSet("key") { // the values of one key may differ only near their end
			p.table.KeepCells()
		}
	}
	return p, nil
}

// showWhole makes p print a single message as a list of all its fields, in the place of a table, which
// cuts long values.
func (p *messagePrinter) showWhole(s *program.Session) {
	p.table, p.list = nil, output.NewList(s.Out)
	if !s.Flags.IsSet("fields") {
		p.fields = ndjson.SettledFields()
	}
}

// headersOnly reports whether no payload is printed.
func (p *messagePrinter) headersOnly() bool {
	return !slices.Contains(p.fields, ndjson.Value) && !slices.Contains(p.fields, ndjson.Properties)
}

func (p *messagePrinter) print(m *segments.Message) error {
	switch {
	case p.isRaw:
		return p.out.Raw(m.Value)
	case p.list != nil:
		return p.list.Message(m, p.fields)
	case p.table != nil:
		return p.table.Row(output.Cells(m, p.fields)...)
	case p.csv != nil:
		return p.csv.Row(m)
	}
	return p.out.Line(m, p.fields)
}

// printDeleted prints a key that has no message any more.
func (p *messagePrinter) printDeleted(key []byte) error {
	if p.table == nil {
		return p.out.DeletedKey(key)
	}
	cells := make([]any, len(p.fields))
	for i, f := range p.fields {
		switch f {
		case ndjson.ID:
			cells[i] = "deleted"
		case ndjson.Key:
			cells[i] = output.Cell(key)
		default:
			cells[i] = ""
		}
	}
	return p.table.Row(cells...)
}

// flush writes everything that was printed. It returns an error if the other end of the output
// is closed.
func flush(p printer, out *output.Writer) error {
	if err := p.close(); err != nil {
		return err
	}
	if err := out.Flush(); err != nil {
		return err
	}
	return out.CheckReader()
}

func (p *messagePrinter) close() error {
	switch {
	case p.table != nil:
		return p.table.Close()
	case p.csv != nil:
		return p.csv.Close()
	}
	return nil
}
