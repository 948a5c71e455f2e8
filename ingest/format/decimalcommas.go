package format

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"

	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/internal/value/colname"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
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

	seen      numberFacts
	hasWarned bool // of decimal points
}

func newDecimalCommas(in format, s *Settings) *decimalCommas {
	f := &decimalCommas{format: in, settings: s}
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
		cell := m.Value(row)
		if cell[0] == '"' && mayBeNumber(cell) && !f.isKey(m.Name(row)) && f.see(m.Name(row), cell[1:len(cell)-1]) {
			f.row = appendWithPoint(append(f.row, row[copied:m.From]...), cell)
			copied = int(m.To)
		}
	}
	f.row = append(f.row, row[copied:]...)
	isOneNumber := mayBeNumber(row) && f.see([]byte(f.settings.Value), row) // the value is one column
	if !f.hasWarned && f.seen.hasDecimalPoints() {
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

func (f *decimalCommas) isKey(column []byte) bool {
	return slices.ContainsFunc(f.keys, func(name string) bool { return colname.Finds(column, name) })
}

// see is numberFacts.see, and reports what is new.
func (f *decimalCommas) see(column, text []byte) bool {
	hadComma, hadAddress := f.seen.hasComma, f.seen.hasAddress
	isNumber := f.seen.see(column, text)
	if f.seen.hasComma != hadComma {
		f.settings.Findings.AddDecimals(mapping.Decimals{HasComma: true})
	}
	if f.seen.hasAddress != hadAddress {
		f.settings.Warn(fmt.Sprintf("a cell of the column %q can be an IP address or a number; such cells stay as they are", column))
	}
	return isNumber
}

func (f *decimalCommas) step() mapping.Step {
	return func(d *mapping.Draft) record.Reason {
		var seen numberFacts
		for _, c := range textColumns(d.Values) {
			quoted := jsonvalue.AppendText(nil, c.Path[0])
			name, cells := quoted[1:len(quoted)-1], c.Array()
			if f.isKey(name) || !hasNumberWithMark(cells) {
				continue
			}
			d.Values.Rewrite(c, func(dst, text []byte) []byte {
				if mayBeNumber(text) && seen.see(name, text) {
					return appendWithPoint(dst, text)
				}
				return append(dst, text...)
			})
		}
		d.Require(func() record.Reason {
			if !f.seen.includes(&seen) {
				return record.NewFinding
			}
			return ""
		})
		return ""
	}
}

func (*decimalCommas) describe(*record.ColumnBatch) {}

func hasNumberWithMark(cells *shred.Array) bool {
	if bytes.IndexByte(cells.Data, '.') < 0 && bytes.IndexByte(cells.Data, ',') < 0 {
		return false
	}
	for row := range cells.Length {
		if mayBeNumber(cells.Text(row)) {
			return true
		}
	}
	return false
}

// numberFacts is what some cells have shown about the decimal mark. The zero value is ready to use.
type numberFacts struct {
	hasComma, hasAddress bool
	points, thousands    []string // the columns that have had a cell as 2.5, and one as 3.125

	forms   map[string]numberForm // by pattern
	pattern []byte
}

// numberForm says which regular expressions a cell matches.
type numberForm struct{ isCommaNumber, isPointNumber, hasTwoMeanings bool }

// see takes the text of a cell, and reports whether it is a number to rewrite.
func (n *numberFacts) see(column, text []byte) bool {
	switch form := n.formOf(text); {
	case !form.isCommaNumber:
		if form.isPointNumber {
			n.points = withColumn(n.points, column)
		}
		return false
	case form.hasTwoMeanings:
		if bytes.IndexByte(text, '.') >= 0 {
			n.thousands = withColumn(n.thousands, column)
		}
	case bytes.IndexByte(text, ',') >= 0:
		n.hasComma = true
	case isAddress(text):
		n.hasAddress = true
		return false
	}
	return true
}

// formOf runs the regular expressions once for each pattern. Of the digits, they ask only whether the first one is 0.
func (n *numberFacts) formOf(text []byte) numberForm {
	const mostForms = 1024
	n.pattern = append(n.pattern[:0], '"')
	isFirst := true
	for _, c := range text {
		if isDigit := c-'0' <= 9; isDigit {
			if !isFirst || c != '0' {
				c = '1'
			}
			isFirst = false
		}
		n.pattern = append(n.pattern, c)
	}
	n.pattern = append(n.pattern, '"')

	form, isKnown := n.forms[string(n.pattern)]
	if !isKnown {
		if n.forms == nil || len(n.forms) == mostForms {
			n.forms = make(map[string]numberForm)
		}
		form = numberForm{commaNumber().Match(n.pattern), pointNumber().Match(n.pattern), twoMeanings().Match(n.pattern)}
		n.forms[string(n.pattern)] = form
	}
	return form
}

func withColumn(columns []string, name []byte) []string {
	for _, known := range columns {
		if known == string(name) {
			return columns
		}
	}
	return append(columns, string(name))
}

// includes reports whether other cells would add nothing.
func (n *numberFacts) includes(other *numberFacts) bool {
	hasAll := func(known, found []string) bool {
		return !slices.ContainsFunc(found, func(name string) bool { return !slices.Contains(known, name) })
	}
	hasFlags := (n.hasComma || !other.hasComma) && (n.hasAddress || !other.hasAddress)
	return hasFlags && hasAll(n.points, other.points) && hasAll(n.thousands, other.thousands)
}

// hasDecimalPoints reports whether the cells speak against taking a point for a separator of thousands. Beside
// decimal commas, 2.5 in another column is rather a version or a section.
func (n *numberFacts) hasDecimalPoints() bool {
	for _, column := range n.points {
		if slices.Contains(n.thousands, column) || (!n.hasComma && len(n.thousands) > 0) {
			return true
		}
	}
	return false
}

// isAddress reports whether a text has four groups of digits of at most 255, as an IPv4 address has.
func isAddress(text []byte) bool {
	groups := bytes.Split(text, []byte("."))
	return len(groups) == 4 && !slices.ContainsFunc(groups, func(group []byte) bool {
		_, err := strconv.ParseUint(string(group), 10, 8)
		return err != nil
	})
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
