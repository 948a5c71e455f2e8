package catalog

import "slices"

// Migration is the difference between a table and an earlier Record of it. Each method reports true only if the catalog proves it.
//
// DDL can replace values in two ways. It can change how the same bytes are spelled, which the types of the columns show. Or it can
// write other bytes, as ALTER ... USING does, and that always gives the table a new file.
type Migration struct {
	Was *Record
	Now *Table
}

// KeepsPlace reports whether the table has stayed in the publication although Table.Membership has changed. That changes with each
// ALTER PUBLICATION, since an option that was switched off and on again leaves no other trace. A new owner, or another choice for
// generated columns, explains such a change.
func (m Migration) KeepsPlace() bool {
	return m.Was.Place == m.Now.place && m.Was.Attributes != m.Now.publicationAttributes
}

// KeepsKeySpelling reports whether a row with the same values has the same message key as before.
func (m Migration) KeepsKeySpelling() bool {
	numbers := m.Now.KeyNumbers()
	if !slices.Equal(numbers, m.Was.KeyNumbers()) {
		return false
	}
	for _, number := range numbers {
		was := m.Was.column(number)
		now := m.Now.recorded(&m.Now.attributes[number-1], 0)
		isBareValue := len(numbers) == 1 // a key of several columns has their names
		if was.Spelling != now.Spelling || (!isBareValue && was.Name != now.Name) {
			return false
		}
	}
	return true
}

// KeepsKeyIndex reports whether the key has been unique all the time.
func (m Migration) KeepsKeyIndex() bool {
	for i, was := range m.Was.KeyIndexes {
		if was != "" && was == m.Now.keyIdentities[i] {
			return true
		}
	}
	return false
}

// KeepsSpelling reports whether the column with a number is still published, and spells the same bytes as it did.
func (m Migration) KeepsSpelling(number int) bool {
	was := m.Was.column(number)
	if was == nil || number > len(m.Now.attributes) || !m.Now.attributes[number-1].isPublished {
		return false
	}
	now := m.Now.recorded(&m.Now.attributes[number-1], was.Labels)
	return was.Family == now.Family && was.Dimensions == now.Dimensions && was.Contents == now.Contents
}

// KeepsName reports whether the column with a number has the name that it had.
func (m Migration) KeepsName(number int) bool {
	was := m.Was.column(number)
	return was != nil && was.Name == m.Now.NameOf(number)
}

// IsUntouched reports whether no DDL has run on the column with a name, or on its type.
func (m Migration) IsUntouched(name string) bool {
	number := m.Now.NumberOf(name)
	return m.KeepsName(number) && m.KeepsSpelling(number) && m.Was.column(number).AlteredBy == uint32(m.Now.attributes[number-1].AlteredBy)
}

// IsFormerType reports whether the column with a name had a type, and has another one now.
func (m Migration) IsFormerType(name string, oid uint32) bool {
	number := m.Now.NumberOf(name)
	return m.KeepsName(number) && m.Was.column(number).Type == oid && m.Now.attributes[number-1].Type != oid
}

// isAddedWithoutDefault reports whether the catalog shows the column with a number as added since, under a new name and without
// values for the older rows. See mayHideDefaults.
func (m Migration) isAddedWithoutDefault(number int) bool {
	a := &m.Now.attributes[number-1]
	reusesName := slices.ContainsFunc(m.Was.Columns, func(c RecordedColumn) bool { return c.Name == a.Name })
	return number > m.Was.ColumnCount && !a.IsDropped && !a.IsFilled && !reusesName
}

// IsNewAndEmpty reports whether the column with a number was added since, and has only the values that changes have given it.
func (m Migration) IsNewAndEmpty(number int) bool {
	return m.isAddedWithoutDefault(number) && !slices.ContainsFunc(m.Now.Parts, m.mayHideDefaults)
}

// mayHideDefaults reports whether a part may have been copied to a new file after a column was added with a default. The copy has that
// value in each row, and the catalog forgets the default.
func (m Migration) mayHideDefaults(p Part) bool {
	was, wasThere := m.Was.Files[p.OID]
	return wasThere && was.File != p.File && m.HasNewColumns()
}

// HasNewColumns reports whether a column was added since, even if it was dropped again.
func (m Migration) HasNewColumns() bool { return m.Was.ColumnCount != m.Now.ColumnCount() }

// NewColumns returns the names of the published columns that were added since, in a new slice.
func (m Migration) NewColumns() []string {
	return slices.DeleteFunc(m.Now.ColumnNames(), func(name string) bool { return m.Now.NumberOf(name) <= m.Was.ColumnCount })
}

// HasAlteredColumns reports whether any DDL has run on a column that the record has.
func (m Migration) HasAlteredColumns() bool {
	return slices.ContainsFunc(m.Was.Columns, func(c RecordedColumn) bool {
		return c.Number > m.Now.ColumnCount() || c.AlteredBy != uint32(m.Now.attributes[c.Number-1].AlteredBy)
	})
}

// KeepsShape reports whether a row that is still in the same file makes the same message as before, but for new columns that are null.
func (m Migration) KeepsShape() bool {
	if m.Was.Timeline != m.Now.timeline || !m.KeepsKeyIndex() || m.Was.ColumnCount > m.Now.ColumnCount() {
		return false
	}
	for _, a := range m.Now.attributes {
		var isKept bool
		switch {
		case m.Was.column(a.Number) != nil:
			isKept = m.KeepsName(a.Number) && m.KeepsSpelling(a.Number)
		case a.isPublished:
			isKept = m.isAddedWithoutDefault(a.Number)
		default: // the changes can have a column that has come and gone
			isKept = a.Number <= m.Was.ColumnCount || !a.IsDropped
		}
		if !isKept {
			return false
		}
	}
	return true
}

// KeepsBytesOf reports whether no ALTER TABLE has rewritten a part that the record has. It may have got a new file by TRUNCATE, VACUUM FULL
// or CLUSTER. These keep its table for large values, which ALTER TABLE replaces. For a part without one, all reasons for ALTER TABLE
// to rewrite it must be ruled out: a retyped column, a new column with a volatile default, and SET UNLOGGED.
func (m Migration) KeepsBytesOf(p Part) bool {
	was := m.Was.Files[p.OID]
	if was.File == p.File || (was.Toast != 0 && was.Toast == p.Toast) {
		return true
	}
	return !m.Now.MayHaveBeenUnlogged() && !m.HasNewColumns() && !m.HasAlteredColumns()
}

// KeepsBytes reports whether no ALTER TABLE has rewritten any part that the table had and has.
func (m Migration) KeepsBytes() bool {
	isKept := len(m.Was.Files) == 0
	for _, p := range m.Now.Parts {
		if _, wasThere := m.Was.Files[p.OID]; wasThere {
			if !m.KeepsBytesOf(p) {
				return false
			}
			isKept = true
		}
	}
	return isKept
}

// KeepsRows reports whether a part with a new file has the rows that it had before, unless it was truncated. Whether the stream has
// such a TRUNCATE is another question; see Table.SendsTruncates.
func (m Migration) KeepsRows(p Part) bool {
	_, wasThere := m.Was.Files[p.OID]
	return wasThere && m.KeepsBytesOf(p) && !m.mayHideDefaults(p)
}

// LooksTruncated reports whether the last new file of a part is that of a TRUNCATE, unless the part has been in another tablespace in
// the meantime. That alone is no proof.
func (m Migration) LooksTruncated(p Part) bool {
	was, wasThere := m.Was.Files[p.OID]
	return wasThere && p.isNextToItsIndex && was.Tablespace == p.Tablespace
}
