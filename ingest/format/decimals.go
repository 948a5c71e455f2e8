package format

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/util/lazy"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
)

// The cell 1.200 is 1.2 in an English file, and 1200 in a German one. Tables read it as 1.2. The layers doubtfulPoints and
// decimalCommas keep that from happening to a file with decimal commas.

// The values of Settings.DecimalMark.
const (
	decimalPoint = "point"
	decimalComma = "comma"
)

// Cells as JSON.
var (
	// commaNumber is a number of a file with decimal commas. It has points between thousands, or a comma, or both.
	commaNumber = lazy.Regexp(`^"[-+]?(?:[1-9]\d{0,2}(?:\.\d{3})+(?:,\d+)?|\d+,\d+)"$`)

	// commaAmount is a number with a comma that cannot stand between thousands, and with a currency or a unit.
	commaAmount = lazy.Regexp(`^"[-+]?(?:\p{Sc}|[A-Z]{3})?\p{Zs}?[-+]?\d[\d.\p{Zs}]*,(?:\d{1,2}|\d{4,})\p{Zs}?(?:[\p{Sc}%°\pL][\pL/²³.]{0,4})?"$`)

	// pointNumber is a number whose point cannot stand between thousands.
	pointNumber = lazy.Regexp(`^"[-+]?(?:\d+\.(?:\d{1,2}|\d{4,})|(?:0|\d{4,})\.\d{3}|\d{1,3}(?:,\d{3})+\.\d+)"$`)

	// twoMeanings is a number whose only separator can be a decimal mark, or stand between thousands.
	twoMeanings = lazy.Regexp(`^"[-+]?[1-9]\d{0,2}[.,]\d{3}"$`)
)

// cellsOf returns the members of a value, or none if it is no object.
func cellsOf(scanner *jsonscan.Scanner, row []byte) []jsonscan.Member {
	if _, err := scanner.Value(row); err != nil {
		return nil
	}
	return scanner.Members
}

// mayBeNumber spares most cells the regular expressions.
func mayBeNumber(cell []byte) (hasMark bool) {
	for _, c := range cell {
		switch {
		case c == '.' || c == ',':
			hasMark = true
		case c-'0' > 9 && c != '"' && c != '+' && c != '-':
			return false
		}
	}
	return hasMark
}

// doubtfulPoints is a layer over the rows of a CSV file without Settings.DecimalMark. Once this file or an earlier
// one has had a decimal comma, it declares each column that has had a cell such as 1.200 as text, so that no table makes
// a number of it, and asks for the option. If the schema of the topic makes one all the same, it raises a doubt.
type doubtfulPoints struct {
	format
	findings *mapping.Findings
	warn     func(string)
	doubt    func(reason string)
	scanner  jsonscan.Scanner

	rows     int
	mayHave  bool             // decimal commas, so all rows are searched
	known    mapping.Decimals // as findings has last returned it
	declared int              // how many of the doubtful columns types has as text
	types    *declared.Type   // nil until a column is declared

	searchesAll atomic.Bool // mayHave or known.HasComma, for the steps
}

// sampledRows is how many rows are searched of a file whose delimiter is a comma. Such files seldom have decimal commas.
const sampledRows = 1000

func (f *doubtfulPoints) Next(rec *Record) error {
	if err := f.format.Next(rec); err != nil || len(rec.Messages) != 1 || rec.Types == nil {
		return err
	}
	f.rows++
	if f.rows == 1 {
		f.mayHave = bytes.ContainsAny(rec.Raw, ";\t|")
		f.known = f.findings.Decimals()
	}
	if f.mayHave || f.known.HasComma || f.rows <= sampledRows {
		f.search(rec)
	}
	if (f.mayHave || f.known.HasComma) && !f.searchesAll.Load() {
		f.searchesAll.Store(true)
	}
	if f.known.HasComma && f.declared < len(f.known.Doubtful) {
		f.declare(rec.Types)
	}
	if f.types != nil {
		rec.Types = f.types
	}
	return nil
}

func (f *doubtfulPoints) search(rec *Record) {
	if bytes.IndexByte(rec.Raw, '.') < 0 && (f.known.HasComma || bytes.IndexByte(rec.Raw, ',') < 0) {
		return
	}
	row := rec.Messages[0].Value
	for _, m := range cellsOf(&f.scanner, row) {
		switch cell := m.Value(row); {
		case !f.known.HasComma && hasDecimalComma(cell):
			f.known = f.findings.AddDecimals(mapping.Decimals{HasComma: true})
		case hasDoubtfulPoint(cell):
			if name := string(jsonscan.Unquote(new([]byte), row[m.NameFrom:m.NameTo])); !slices.Contains(f.known.Doubtful, name) {
				f.known = f.findings.AddDecimals(mapping.Decimals{Doubtful: []string{name}})
			}
		}
	}
}

// hasDecimalComma reports whether the JSON of a cell is a number whose comma cannot stand between thousands.
func hasDecimalComma(cell []byte) bool {
	comma := bytes.IndexByte(cell, ',')
	if comma < 1 || comma+1 == len(cell) || cell[comma+1]-'0' > 9 {
		return false
	}
	return mayBeNumber(cell) && commaNumber().Match(cell) && !twoMeanings().Match(cell) || commaAmount().Match(cell)
}

// hasDoubtfulPoint reports whether the JSON of a cell is a number such as 1.200.
func hasDoubtfulPoint(cell []byte) bool {
	return len(cell) >= len(`"1.200"`) && cell[len(cell)-len(`.200"`)] == '.' && twoMeanings().Match(cell)
}

// step searches the cells of a draft, if Next would search any of its rows.
func (f *doubtfulPoints) step() mapping.Step {
	return func(d *mapping.Draft) record.Reason {
		var found *mapping.Decimals
		if f.searchesAll.Load() || d.Lines[0] <= 2*sampledRows { // some lines are no rows
			found = searchColumns(d.Values)
		}
		d.Require(func() record.Reason {
			if !f.knows(found) {
				return record.NewFinding
			}
			return ""
		})
		count := len(d.Lines)
		d.WhenTaken(func() { f.rows += count })
		return ""
	}
}

func (f *doubtfulPoints) describe(b *record.ColumnBatch) { b.Types = cmp.Or(f.types, b.Types) }

// searchColumns returns what some values show. They may be nil.
func searchColumns(values *shred.Batch) *mapping.Decimals {
	found := new(mapping.Decimals)
	for _, c := range textColumns(values) {
		searchColumn(found, c.Path[0], c.Array())
	}
	return found
}

// textColumns returns the columns with the cells of some rows of CSV, which may be nil.
func textColumns(values *shred.Batch) []*shred.Column {
	if values == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(values.Columns), func(c *shred.Column) bool { return c.Kind != shred.Text })
}

func searchColumn(found *mapping.Decimals, name string, cells *shred.Array) {
	seeksComma := !found.HasComma && bytes.IndexByte(cells.Data, ',') >= 0
	seeksPoint := bytes.IndexByte(cells.Data, '.') >= 0
	var cell []byte
	for row := 0; row < cells.Length && (seeksComma || seeksPoint); row++ {
		text := cells.Text(row)
		mayHavePoint := len(text) > len(".200") && text[len(text)-len(".200")] == '.'
		if !seeksComma && !mayHavePoint {
			continue
		}
		cell = append(append(append(cell[:0], '"'), text...), '"') // no number needs an escape
		if seeksComma && hasDecimalComma(cell) {
			found.HasComma, seeksComma = true, false
		}
		if seeksPoint && hasDoubtfulPoint(cell) {
			found.Doubtful, seeksPoint = append(found.Doubtful, name), false
		}
	}
}

// knows reports whether Next would find nothing new in the rows of a batch. found is nil if they were not searched.
func (f *doubtfulPoints) knows(found *mapping.Decimals) bool {
	if !f.mayHave && !f.known.HasComma && f.rows >= sampledRows {
		return true
	}
	isNew := func(name string) bool { return !slices.Contains(f.known.Doubtful, name) }
	return found != nil && (f.known.HasComma || !found.HasComma) && !slices.ContainsFunc(found.Doubtful, isNew)
}

// declare makes text of the doubtful columns in the type of the rows.
func (f *doubtfulPoints) declare(row *declared.Type) {
	f.types = &declared.Type{Kind: declared.Struct, Fields: slices.Clone(row.Fields)}
	for i, field := range f.types.Fields {
		if slices.Contains(f.known.Doubtful, field.Name) {
			f.types.Fields[i].Type.Kind = declared.String
		}
	}
	for _, name := range f.findings.UnreportedDoubts() {
		const text = "this file or an earlier one has decimal commas, so a point in the column %q may separate thousands, %s; " +
			"say which it is with `--decimal-mark %s` or `--decimal-mark %s`"
		if mapping.IsTypedColumn(f.findings, name) {
			f.doubt(fmt.Sprintf(text, name, "but the schema makes tables read it as a decimal point", decimalComma, decimalPoint))
		} else {
			f.warn(fmt.Sprintf(text, name, "and tables have the column as text", decimalComma, decimalPoint))
		}
	}
	f.declared = len(f.known.Doubtful)
}
