package reader

import (
	"log/slog"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
	"github.com/ledgerfold/ledgerfold/segments/parquet"
)

// rowPrinter prints typed rows as JSON lines or as a table.
type rowPrinter struct {
	session  *program.Session
	selected []string         // nil: all columns
	widener  *columns.Widener // of a follower, whose later messages can bring new columns; else nil
	isGlance bool             // the table leaves out the columns that do not fit the window

	schema columns.Schema
	rows   *columns.JSONWriter
	table  *output.Table // nil for JSON lines
}

// hiddenInTables are the columns that a table shows only if they are selected. They would fill a terminal.
var hiddenInTables = []string{"_event_time", "_publish_time", "_ledger", "_entry", "_batch_index"}

func newRowPrinter(s *program.Session, schema columns.Schema, selected []string, follows bool) *rowPrinter {
	p := &rowPrinter{session: s, selected: selected}
	if follows {
		p.widener = &columns.Widener{Schema: schema.Clone()}
	}
	p.begin(schema)
	return p
}

// begin prepares for rows of a schema.
func (p *rowPrinter) begin(schema columns.Schema) {
	s, selected := p.session, p.selected
	if selected == nil && !s.JSON() {
		selected = slices.DeleteFunc(schema.Names(), func(name string) bool { return slices.Contains(hiddenInTables, name) })
	}
	chosen := project(schema, selected)
	names := chosen.names()
	for i, f := range chosen.schema.Fields() {
		if f.Type.ID() == arrow.BINARY && !slices.Contains(names, f.Name+jsonvalue.BinarySuffix) {
			names[i] += jsonvalue.BinarySuffix
		}
		if !s.JSON() {
			names[i] = output.Escape(names[i])
		}
	}
	emit := func(cells [][]byte) error { return s.Out.Object(names, cells) }
	if !s.JSON() {
		p.table = output.NewTable(s.Out, names...)
		if p.isGlance {
			p.table.OmitColumns("--select chooses columns, and --typed shows all")
		}
		emit = p.addToTable
	}
	p.schema = schema
	p.rows = columns.NewJSONWriter(schema, chosen.indexes, emit)
}

func (p *rowPrinter) addToTable(cells [][]byte) error {
	texts := make([]any, len(cells))
	for i, cell := range cells {
		texts[i] = output.JSONCell(cell)
	}
	return p.table.Row(texts...)
}

func (p *rowPrinter) print(m *segments.Message) error {
	if p.widener != nil {
		p.widener.Add(m)
		if !p.widener.Schema.Equal(&p.schema) {
			if err := p.close(); err != nil {
				return err
			}
			p.begin(p.widener.Schema.Clone())
		}
	}
	return p.rows.Write(m)
}

func (p *rowPrinter) close() error {
	err := p.rows.Flush()
	if err != nil || p.table == nil {
		return err
	}
	return p.table.Close()
}

// rowFile prints typed rows as Arrow, Parquet or CSV.
type rowFile struct {
	rows *columns.Writer
	log  *slog.Logger
}

func newRowFile(s *program.Session, schema columns.Schema, selected []string) (*rowFile, error) {
	file := projectedFile{projection: project(schema, selected)}
	var err error
	switch s.Format {
	case formatArrow:
		file.File, err = columns.NewArrowFile(s.Out, file.schema)
	case formatParquet:
		file.File = parquet.NewTableWriter(s.Out, file.schema)
	default:
		file.File = output.NewCSVTable(s.Out, file.names())
	}
	return &rowFile{columns.NewWriter(schema, file), s.Log}, err
}

func (f *rowFile) print(m *segments.Message) error { return f.rows.Write(m) }

func (f *rowFile) close() error {
	if n := f.rows.Unfit(); n > 0 {
		f.log.Warn("some fields do not fit the columns; they are in the column _rest", "messages", n)
	}
	if n := f.rows.Unparsed(); n > 0 {
		f.log.Warn("some values begin like a JSON object and cannot be parsed; each is whole in the column value or _rest", "messages", n)
	}
	return f.rows.Close()
}

// projection is some columns of a schema.
type projection struct {
	schema  *arrow.Schema
	indexes []int
}

// project chooses columns that the schema has, or all if names is nil.
func project(schema columns.Schema, names []string) projection {
	if names == nil {
		names = schema.Names()
	}
	all := schema.Arrow()
	var indexes []int
	var fields []arrow.Field
	for _, name := range names {
		i := all.FieldIndices(name)[0]
		indexes = append(indexes, i)
		fields = append(fields, all.Field(i))
	}
	return projection{arrow.NewSchema(fields, nil), indexes}
}

func (p projection) names() (names []string) {
	for _, f := range p.schema.Fields() {
		names = append(names, f.Name)
	}
	return names
}

// projectedFile writes some columns of each batch to a file.
type projectedFile struct {
	columns.File
	projection
}

func (f projectedFile) Write(batch arrow.RecordBatch) error {
	var arrays []arrow.Array
	for _, i := range f.indexes {
		arrays = append(arrays, batch.Column(i))
	}
	return f.File.Write(array.NewRecordBatch(f.schema, arrays, batch.NumRows()))
}
