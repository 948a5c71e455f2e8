package output

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/jedib0t/go-pretty/v6/text"
)

// pageRows is how many rows a table gathers before it prints them.
const pageRows = 100

// Alarm is a cell that a person should notice. A terminal shows it in red, unless NO_COLOR is set.
type Alarm string

// Path is a cell with an address. Its column gives way first if a row does not fit the window.
type Path string

// Table prints rows in columns, a page at a time: a long table starts at once and
// takes little memory. Columns never get narrower from one page to the next.
// Cells are escaped. Long texts are cut so that a row fits into the window.
type Table struct {
	w       io.Writer
	header  [][]string // one row, or none once it is printed
	rows    [][]string // of the next page
	alarms  []int      // for each row of the page, the column after its Alarm, or 0
	widths  []int
	numbers []bool // whether all cells of a column are numbers; these are right-aligned
	window  int    // columns of the terminal, or 0
	most    int    // columns of a cell, or 0 for any number

	paths    int    // the column with Path cells, or 0
	omission string // see OmitColumns
	shown    int    // columns

	optional []string // see MayHide
	isHidden []bool   // by column
}

// NewTable makes a table with a column for each name. A table without rows prints
// nothing.
func NewTable(w io.Writer, names ...string) *Table {
	t := &Table{w: w, widths: make([]int, len(names)), numbers: slices.Repeat([]bool{true}, len(names))}
	t.isHidden = make([]bool, len(names))
	t.window = windowOf(w)
	t.most, t.shown = t.window, len(names)
	header := make([]string, len(names))
	for i, name := range names {
		header[i] = strings.ToUpper(name)
		t.widths[i] = text.StringWidth(name)
	}
	t.header = [][]string{header}
	return t
}

// OmitColumns lets the table leave out its last columns if a row does not fit the window otherwise. It then says so, with a hint.
func (t *Table) OmitColumns(hint string) { t.omission = hint }

// KeepCells makes the table show each cell whole, even if its rows then wrap.
func (t *Table) KeepCells() { t.most, t.window = 0, 0 }

// MayHide names columns that the table leaves out, in this order, until its first page can fit the window.
func (t *Table) MayHide(names ...string) { t.optional = names }

// Row adds a row of one cell for each column. Times and positions are shown as Text does.
func (t *Table) Row(cells ...any) error {
	row := make([]string, len(t.widths))
	alarm := 0
	for i := range row {
		if text, is := cells[i].(Alarm); is {
			alarm, cells[i] = i+1, string(text)
		}
		if text, is := cells[i].(Path); is {
			t.paths, cells[i] = i, string(text)
		}
		row[i] = Escape(Text(cells[i]))
		if t.most > 0 {
			row[i] = cut(row[i], t.most)
		}
		t.widths[i] = max(t.widths[i], text.StringWidth(row[i]))
		t.numbers[i] = t.numbers[i] && isNumber(row[i])
	}
	t.rows, t.alarms = append(t.rows, row), append(t.alarms, alarm)
	if len(t.rows) == pageRows {
		return t.Close()
	}
	return nil
}

// isNumber is true for 1,234 and 64 MiB and no text, and false for positions, times and "3 days ago".
func isNumber(cell string) bool {
	return cell == "" || '0' <= cell[0] && cell[0] <= '9' && !strings.Contains(cell, ":") && strings.Count(cell, " ") < 2
}

// cut shortens a cell that is wider than a number of columns.
func cut(cell string, width int) string {
	if text.StringWidth(cell) <= width {
		return cell
	}
	return text.Trim(cell, width-1) + "…"
}

// separator is between two columns.
const separator = "  "

// A cell is not cut to fewer columns than these.
const (
	narrow       = len("2006-01-02T15:04:05.000Z")
	shortestPath = 8
)

// hide leaves out optional columns while fit could not make a row narrow enough.
func (t *Table) hide() {
	for _, name := range t.optional {
		least := t.widths[0]
		for i, width := range t.widths {
			switch {
			case i == 0, t.isHidden[i]:
			case i == t.paths:
				least += len(separator) + min(width, shortestPath)
			default:
				least += len(separator) + min(width, narrow)
			}
		}
		if least <= t.window {
			return
		}
		t.isHidden[slices.Index(t.header[0], strings.ToUpper(name))] = true
	}
}

// fit makes the widest columns narrower until a row fits into the window. The first column, which
// has the name of the row, and columns as narrow as a time stay whole, so some tables remain wider.
func (t *Table) fit() {
	total, least := -len(separator), -len(separator)
	for i, width := range t.widths[:t.shown] {
		if t.isHidden[i] {
			t.widths[i] = 0
			continue
		}
		if i > 0 {
			least += len(separator) + min(width, narrow)
		} else {
			least += len(separator) + width
		}
		if i > 0 && t.omission != "" && t.window > 0 && least > t.window {
			t.shown = i
			break
		}
		total += len(separator) + width
	}
	if t.window > 0 && t.paths > 0 {
		spare := max(0, min(total-t.window, t.widths[t.paths]-shortestPath))
		t.widths[t.paths] -= spare
		total -= spare
	}
	for ; t.window > 0 && total > t.window; total-- {
		widest := 0
		for i, width := range t.widths[:t.shown] {
			if i > 0 && width > narrow && (widest == 0 || width > t.widths[widest]) {
				widest = i
			}
		}
		if widest == 0 {
			return
		}
		t.widths[widest]--
	}
}

// Close prints the last page. Rows that are added later start another page.
func (t *Table) Close() error {
	if len(t.rows) == 0 {
		return nil
	}
	shownBefore := t.shown
	if t.window > 0 && len(t.header) > 0 {
		t.hide()
	}
	t.fit()
	var page strings.Builder
	if t.shown < shownBefore {
		fmt.Fprintf(&page, "(%d of %d columns; %s)\n", t.shown, len(t.widths), t.omission)
	}
	for n, row := range slices.Concat(t.header, t.rows) {
		var cells []string
		for i, cell := range row[:t.shown] {
			if t.isHidden[i] {
				continue
			}
			align := text.AlignLeft
			if t.numbers[i] {
				align = text.AlignRight
			}
			cell = align.Apply(cut(cell, t.widths[i]), t.widths[i])
			if t.window > 0 && n >= len(t.header) && t.alarms[n-len(t.header)] == i+1 {
				cell = text.FgRed.Sprint(cell)
			}
			cells = append(cells, cell)
		}
		line := strings.TrimRight(strings.Join(cells, separator), " ")
		if t.window > 0 && n < len(t.header) {
			line = text.Bold.Sprint(line)
		}
		page.WriteString(line + "\n")
	}
	t.header, t.rows, t.alarms = nil, nil, nil
	_, err := io.WriteString(t.w, page.String())
	return err
}
