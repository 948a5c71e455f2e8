package mapping

import (
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/value/colname"
)

// Decimals is what CSV files have shown about how they write numbers. Topics store it.
type Decimals struct {
	HasComma bool     `json:"has_comma,omitzero"` // a cell had a decimal comma
	Doubtful []string `json:"doubtful,omitempty"` // columns with a cell such as 1.200, whose point has two meanings
}

// AddDecimals adds to what is known about numbers, and returns all of it. The caller must not change the result.
func (f *Findings) AddDecimals(more Decimals) Decimals {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.decimals.HasComma = f.decimals.HasComma || more.HasComma
	for _, name := range more.Doubtful {
		if !slices.Contains(f.decimals.Doubtful, name) {
			f.decimals.Doubtful = append(f.decimals.Doubtful, name)
		}
	}
	return f.decimals
}

// Decimals returns what is known about numbers. The caller must not change it.
func (f *Findings) Decimals() Decimals { return f.AddDecimals(Decimals{}) }

// UnreportedDoubts returns the doubtful columns that no earlier call has returned, so that each gets one warning.
func (f *Findings) UnreportedDoubts() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	names := f.decimals.Doubtful[f.reportedDoubts:]
	f.reportedDoubts = len(f.decimals.Doubtful)
	return names
}

// SetTypedColumns names the columns that the schema of the topic gives another type than text. Tables convert their cells, whatever
// an input declares.
func SetTypedColumns(f *Findings, names []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.typedColumns = names
}

// IsTypedColumn reports whether SetTypedColumns has named a column.
func IsTypedColumn(f *Findings, name string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.ContainsFunc(f.typedColumns, func(typed string) bool { return colname.Finds(typed, name) })
}
