package rows

import (
	"bytes"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/util/lazy"
)

// This file looks for signs that the line taken for the header is not the header, or not all of it.

// isHeaderUnconfirmed reports whether the rows are events, and neither an option nor a wanted column says which line is the header.
func (f *csvFile) isHeaderUnconfirmed() bool {
	return f.IsForTable && len(f.Wanted) == 0 && f.HeaderLine == 0 && f.hasHeader()
}

const numberPattern = `[-+]?[.,]?\d+(?:[.,]\d+)*(?:[eE][-+]?\d+)?`

var (
	dataCell = lazy.Regexp(`^(?:` + strings.Join([]string{
		`(` + numberPattern + `)`,
		`(` + numberPattern + `%)`,
		`([-+]?\p{Sc}` + numberPattern + `)`,
		`(\d{1,4}[-/.](?:\d\d?|[A-Za-z]{3})[-/.]\d{1,4}(?:,?[T ]\d.*)?|\d{4}-\d\d)`, // a date, a month or a fiscal year
		`(\d\d?:\d\d\b.*)`, // a time of day
		`([[:xdigit:]]{8}(?:-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12})`,
	}, "|") + `)$`)
	yearCell = lazy.Regexp(`^(19|20)\d\d$`)
)

// kindDate is the group of dataCell for dates. The groups before it are for amounts.
const kindDate = 4

func isAmount(kind int) bool { return kind != 0 && kind < kindDate }

// kindOfData returns the number of the group of dataCell that matches a text, or 0 if the text may be a name.
func kindOfData(text []byte) int {
	for group, match := range dataCell().FindSubmatch(text) {
		if group > 0 && match != nil {
			return group
		}
	}
	return 0
}

// mayBeRow reports whether an unconfirmed header has a number, a date, a time or a UUID. Years and dates are common names, so
// the cells below them decide.
func (f *csvFile) mayBeRow(names []string) bool {
	if !f.isHeaderUnconfirmed() {
		return false
	}
	var dateColumns, yearColumns []int
	for i, name := range names {
		switch kind := kindOfData([]byte(name)); {
		case kind == kindDate:
			dateColumns = append(dateColumns, i)
		case yearCell().MatchString(name):
			yearColumns = append(yearColumns, i)
		case kind != 0:
			return true
		}
	}
	return f.areDatesData(dateColumns) || f.areYearsData(yearColumns)
}

// areDatesData reports whether the columns that a date names have dates, or no amounts.
func (f *csvFile) areDatesData(columns []int) bool {
	hasAmounts := false
	for text := range f.firstCells(columns) {
		kind := kindOfData(text)
		if kind == kindDate {
			return true
		}
		hasAmounts = hasAmounts || isAmount(kind)
	}
	return len(columns) > 0 && !hasAmounts
}

// areYearsData reports whether only one column is named after a year, which may be any number, or whether such columns have no
// amounts other than years.
func (f *csvFile) areYearsData(columns []int) bool {
	if len(columns) == 1 {
		return true
	}
	for text := range f.firstCells(columns) {
		if isAmount(kindOfData(text)) && !yearCell().Match(text) {
			return false
		}
	}
	return len(columns) > 0
}

// firstCells yields the texts that the first rows have in some columns, unless they stand for a missing value.
func (f *csvFile) firstCells(columns []int) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for r := range f.firstRows() {
			for _, i := range columns {
				if i >= len(r.cells) {
					break
				}
				if text := bytes.TrimSpace(r.cells[i].text); !f.isMissing(string(text)) && !yield(text) {
					return
				}
			}
		}
	}
}

// mayBeTitle reports whether the header is unconfirmed, and one of the first rows has values beyond its last name.
// Spreadsheets pad a title with empty cells.
func (f *csvFile) mayBeTitle() bool {
	if !f.isHeaderUnconfirmed() || f.named == len(f.columns) {
		return false
	}
	for r := range f.firstRows() {
		if r.err == nil && !allBlank(r.cells[min(f.named, len(r.cells)):]) {
			return true
		}
	}
	return false
}

// checkUnits refuses a row of units below the header of an event file, whose rows cannot be retracted. A file with a key
// gets a doubt instead, because a resync can remove the row.
func (f *csvFile) checkUnits(headerLine int64) error {
	if !f.IsForTable || f.HeaderLine > 0 || !f.hasHeader() || !f.beginsWithUnits() {
		return nil
	}
	if f.isHeaderUnconfirmed() {
		return errorAt(f.line, "it looks like a row of units; to leave it out, name the columns with {columns} and use {header-line %d}; {header-line %d} takes it for data", f.line, headerLine)
	}
	f.Warn(fmt.Sprintf("line %d looks like a row of units; to leave it out, name the columns with --columns and use --header-line %[1]d", f.line))
	if f.Unsure != nil {
		f.Unsure("the line below the header looks like a row of units; the options header-line and columns decide")
	}
	return nil
}

// noUnit matches what a row of units has above a column of text: nothing, a dash, or a remark in brackets.
var noUnit = lazy.Regexp(`^(?:\p{Pd}*|\[.*\]|\(.*\))$`)

// beginsWithUnits reports whether the line below the header labels columns of numbers or times, and has no value of its own.
func (f *csvFile) beginsWithUnits() (hasUnit bool) {
	const leastData = 2 // one number does not show what a column holds
	var first []string
	dataCells, hasText := make([]int, f.named), make([]bool, f.named)
	for r := range f.firstRows() {
		isWhole := r.err == nil && len(r.cells) >= f.named
		if first == nil {
			if !isWhole || f.named < 2 || f.repeatsHeader(r) {
				return false
			}
			first = r.texts()[:f.named]
			if slices.ContainsFunc(first, func(text string) bool { return kindOfData(bytes.TrimSpace([]byte(text))) != 0 }) {
				return false
			}
			continue
		}
		for i := 0; isWhole && i < f.named; i++ {
			switch text := bytes.TrimSpace(r.cells[i].text); {
			case kindOfData(text) != 0:
				dataCells[i]++
			case !f.isMissing(string(text)):
				hasText[i] = true
			}
		}
	}
	for i, text := range first {
		switch text = strings.TrimSpace(text); {
		case f.isMissing(text):
		case dataCells[i] >= leastData && !hasText[i]:
			hasUnit = i > 0 // a text in the first column alone is more often an id
		case !noUnit().MatchString(text):
			return false
		}
	}
	return hasUnit
}

// missingValue matches the usual words for a missing value. They are data, whatever NullText has.
var missingValue = lazy.Regexp(`^(?:N[Aa]|na|(?i:#na|#?n/a|nan|null|none)|\\N|)$`)

func (f *csvFile) isMissing(text string) bool {
	return missingValue().MatchString(text) || slices.Contains(f.NullText, text)
}

// hasRivalHeader reports whether an empty row follows the header, and then another one with the wanted columns.
func (f *csvFile) hasRivalHeader() bool {
	r, rows := f.firstFilled(f.rest[:min(len(f.rest), chunkBytes/2)])
	return rows > 1 && len(f.Wanted) > 0 && r.err == nil && f.hasWanted(&r) && !bytes.Equal(r.text, f.header)
}
