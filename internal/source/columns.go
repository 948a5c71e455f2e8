package source

import (
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/util/lazy"
	"github.com/ledgerfold/ledgerfold/internal/value/colname"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
)

// Columns returns the names of the members that the values of a sample have, in the order of the alphabet.
func (s *Sample) Columns() []string {
	names := make(map[string]bool)
	var scanner jsonscan.Scanner
	for _, r := range slices.Concat(s.Parts...) {
		if len(r.Value) == 0 || r.Value[0] != '{' {
			continue
		}
		if _, err := scanner.Value(r.Value); err != nil {
			continue
		}
		for _, m := range scanner.Members {
			names[string(jsonscan.Unquote(new([]byte), r.Value[m.NameFrom:m.NameTo]))] = true
		}
	}
	return slices.Sorted(maps.Keys(names))
}

// Regularity is what the values of a sample have in common.
type Regularity struct {
	InAllRows []string // the members that no value lacks, in the order of the alphabet
	IsUniform bool     // there are several values, and all have the same members
	HasNull   bool     // a member is null, so the writer does not leave those out
}

// Regularity leaves out deletes, which may have only their keys.
func (s *Sample) Regularity() (r Regularity) {
	const enoughRows = 5 // fewer may be alike by chance
	rows, counts := 0, make(map[string]int)
	var scanner jsonscan.Scanner
	for _, record := range slices.Concat(s.Parts...) {
		if len(record.Value) == 0 || record.Value[0] != '{' {
			continue
		}
		if _, err := scanner.Value(record.Value); err != nil {
			continue
		}
		rows++
		for _, m := range scanner.Members {
			counts[string(jsonscan.Unquote(new([]byte), record.Value[m.NameFrom:m.NameTo]))]++
			r.HasNull = r.HasNull || string(record.Value[m.From:m.To]) == "null"
		}
	}
	r.InAllRows = slices.DeleteFunc(slices.Sorted(maps.Keys(counts)), func(name string) bool { return counts[name] < rows })
	r.IsUniform = rows >= enoughRows && len(r.InAllRows) == len(counts)
	return r
}

// commonColumn matches the names of columns that tables of any kind have.
var commonColumn = lazy.Regexp(`(?i)^(_.*|id|op|.*_at|(created|updated|modified|deleted).*|timestamp)$`)

// ColumnOverlap counts the columns that only one of two sets of rows has, and those that both have.
type ColumnOverlap struct {
	OnlyFirst, OnlySecond, Both int

	IsSparse bool // the rows may leave columns out, so one of its own says little about a side
}

// OverlapOf compares the names of columns. It leaves out those that say nothing about a table, such as updated_at.
func OverlapOf(first, second []string) (o ColumnOverlap) {
	telling := func(names []string) map[string]bool {
		set := make(map[string]bool)
		for _, name := range names {
			if !commonColumn().MatchString(name) {
				set[colname.Key(name)] = true
			}
		}
		return set
	}
	inFirst, inSecond := telling(first), telling(second)
	for name := range inFirst {
		if inSecond[name] {
			o.Both++
		}
	}
	o.OnlyFirst, o.OnlySecond = len(inFirst)-o.Both, len(inSecond)-o.Both
	return o
}

// IsSmall reports whether the rows are unlikely to belong to one table: each side has columns of its own, and they share less than half
// of all. A table that gains columns, loses some or renames one stays the same.
func (o ColumnOverlap) IsSmall() bool {
	fewest, own := min(o.OnlyFirst, o.OnlySecond), o.OnlyFirst+o.OnlySecond
	return (fewest > 1 || fewest == 1 && !o.IsSparse) && own > max(2, o.Both)
}

// IsEmpty reports whether the overlap is small, and they share no column at all.
func (o ColumnOverlap) IsEmpty() bool { return o.IsSmall() && o.Both == 0 }
