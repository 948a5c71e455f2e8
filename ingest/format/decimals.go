package format

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/util/lazy"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/internal/value/colname"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
	"github.com/ledgerfold/ledgerfold/segments"
)

// The cell 1.200 is 1.2 in an English file, and 1200 in a German one. Tables read it as 1.2. The two layers of this
// file keep that from happening to a file with decimal commas.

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

// decimalCommas is a layer over the rows of a CSV file that has decimal commas by Settings.DecimalMark. It writes
// their numbers as JSON does: 1.234,50 becomes 1234.50. The columns of the key stay as they are.
type decimalCommas struct {
	format
	settings *Settings
	keys     []string
	scanner  jsonscan.Scanner
	message  [1]segments.Message
	row      []byte

	hasComma, hasAddress bool
	hasWarned            bool            // of decimal points
	points, thousands    map[string]bool // the columns that have had a cell as 2.5, and one as 3.125
}

func newDecimalCommas(in format, s *Settings) *decimalCommas {
	f := &decimalCommas{format: in, settings: s, points: map[string]bool{}, thousands: map[string]bool{}}
	for _, p := range s.rules().Key {
		f.keys = append(f.keys, p.String())
	}
	return f
}

func (f *decimalCommas) Next(rec *Record) error {
	if err := f.format.Next(rec); err != nil || len(rec.Messages) != 1 {
		return err
	}
	row := rec.Messages[0].Value
	f.row = f.row[:0]
	copied := 0
	for _, m := range cellsOf(&f.scanner, row) {
		isKey := func(name string) bool { return colname.Finds(m.Name(row), name) }
		if cell := m.Value(row); mayBeNumber(cell) && !slices.ContainsFunc(f.keys, isKey) && f.see(m.Name(row), cell) {
			f.row = appendWithPoint(append(f.row, row[copied:m.From]...), cell)
			copied = int(m.To)
		}
	}
	f.row = append(f.row, row[copied:]...)
	isOneNumber := mayBeNumber(row) && f.see([]byte(f.settings.Value), fmt.Appendf(nil, `"%s"`, row)) // the value is one column
	if !f.hasWarned && f.hasDecimalPoints() {
		if f.settings.MayHaveDecimalPoints {
			return f.settings.Unit().Bad(rec, option.Errorf("the file has numbers with a decimal point, as in 2.5, but earlier files had decimal commas, "+
				"with which a cell such as 3.125 is 3125; say which it is with {decimal-mark %s} or {decimal-mark %s}", decimalPoint, decimalComma))
		}
		f.settings.Warn("the decimal mark is a comma, so a cell such as 3.125 is read as 3125, although the file also has cells such as 2.5, which stay as they are")
		f.hasWarned = true
	}
	if isOneNumber {
		f.row = appendWithPoint(f.row[:0], row)
	} else if copied == 0 {
		return nil
	}
	f.message[0] = rec.Messages[0]
	f.message[0].Value = f.row
	replaceMessages(rec, f.message[:])
	return nil
}

// see notes what a cell shows about the decimal mark, and reports whether it is a number to rewrite.
func (f *decimalCommas) see(column, cell []byte) bool {
	switch {
	case !commaNumber().Match(cell):
		if !f.points[string(column)] && pointNumber().Match(cell) {
			f.points[string(column)] = true
		}
		return false
	case twoMeanings().Match(cell):
		if !f.thousands[string(column)] && bytes.IndexByte(cell, '.') >= 0 {
			f.thousands[string(column)] = true
		}
	case bytes.IndexByte(cell, ',') >= 0:
		if !f.hasComma {
			f.settings.Findings.AddDecimals(mapping.Decimals{HasComma: true})
		}
		f.hasComma = true
	case isAddress(cell):
		if !f.hasAddress {
			f.settings.Warn(fmt.Sprintf("a cell of the column %q can be an IP address or a number; such cells stay as they are", column))
		}
		f.hasAddress = true
		return false
	}
	return true
}

// hasDecimalPoints reports whether the rows so far speak against taking a point for a separator of thousands. Beside
// decimal commas, 2.5 in another column is rather a version or a section.
func (f *decimalCommas) hasDecimalPoints() bool {
	for column := range f.points {
		if f.thousands[column] || !f.hasComma && len(f.thousands) > 0 {
			return true
		}
	}
	return false
}

// isAddress reports whether a cell has four groups of digits of at most 255, as an IPv4 address has.
func isAddress(cell []byte) bool {
	groups := bytes.Split(bytes.Trim(cell, `"`), []byte("."))
	return len(groups) == 4 && !slices.ContainsFunc(groups, func(group []byte) bool {
		_, err := strconv.ParseUint(string(group), 10, 8)
		return err != nil
	})
}

// cellsOf returns the members of a value, or none if it is no object.
func cellsOf(scanner *jsonscan.Scanner, row []byte) []jsonscan.Member {
	if _, err := scanner.Value(row); err != nil {
		return nil
	}
	return scanner.Members
}

// mayBeNumber spares most cells the regular expressions.
func mayBeNumber(cell []byte) bool {
	return len(bytes.Trim(cell, `"+-.,0123456789`)) == 0 && bytes.ContainsAny(cell, ".,")
}

func appendWithPoint(dst, number []byte) []byte {
	for _, c := range number {
		switch c {
		case '.', '+':
		case ',':
			dst = append(dst, '.')
		default:
			dst = append(dst, c)
		}
	}
	return dst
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

	searchesAll atomic.Bool // mayHave or known.HasComma, for the inspector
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

// inspector returns what searches the cells of a batch, if Next would search any of its rows. It may run on any goroutine.
func (f *doubtfulPoints) inspector() func(*mapping.Batch) {
	return func(b *mapping.Batch) {
		values := b.Rows.Shredded()
		if values == nil || !f.searchesAll.Load() && b.Lines[0] > 2*sampledRows { // some lines are no rows
			return
		}
		b.Decimals = new(mapping.Decimals)
		for _, c := range values.Columns {
			if c.Kind == shred.Text {
				searchColumn(b.Decimals, c.Path[0], c.Array())
			}
		}
	}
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

// knows reports whether Next would find nothing new in the rows of a batch.
func (f *doubtfulPoints) knows(b *mapping.Batch) bool {
	if !f.mayHave && !f.known.HasComma && f.rows >= sampledRows {
		return true
	}
	isNew := func(name string) bool { return !slices.Contains(f.known.Doubtful, name) }
	return b.Decimals != nil && (f.known.HasComma || !b.Decimals.HasComma) && !slices.ContainsFunc(b.Decimals.Doubtful, isNew)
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
