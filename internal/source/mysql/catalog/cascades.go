package catalog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/source/mysql/server"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/internal/util/lazy"
)

// Parent is a table whose changes can reach another one through foreign keys with CASCADE or SET NULL, also by way of further tables.
// InnoDB makes those changes by itself, so the log lacks them.
type Parent struct {
	Name     Name  `json:"name"`
	OnDelete bool  `json:"on_delete,omitzero"`
	OnUpdate []int `json:"on_update,omitempty"` // of the columns with these indexes
	Width    int   `json:"width"`               // the number of its columns, as far as the server shows them

	SetsNull    bool `json:"sets_null,omitzero"` // a delete may update rows of the other table
	IsVersioned bool `json:"versioned,omitzero"` // so the log has its deletes as updates
}

// IsMissing reports whether the parent does not exist, so that its columns and its own parents are yet to come.
func (p Parent) IsMissing() bool { return p.Width == 0 }

// foreignKey is one of a child table.
type foreignKey struct {
	parent              Name
	columns, referenced []string
	onDelete, onUpdate  string // CASCADE, SET NULL, or anything else for no change
}

// Families reads the foreign keys of each table once.
type Families struct {
	Conn *server.Conn

	keys    map[Name][]foreignKey
	columns map[Name][]Column

	isVersioned map[Name]bool
}

// ParentsOf returns the parents of a table, which can include that table. Its error is a failure.ErrDenied if the account may not read one.
func (f *Families) ParentsOf(ctx context.Context, child *Table) (parents []Parent, _ error) {
	setsNull := false
	// reach finds what deletes rows of a table, if that matters, and what updates one of some columns.
	var reach func(table Name, deletes bool, columns []string) error
	reach = func(table Name, deletes bool, columns []string) error {
		if err := f.read(ctx, table); err != nil {
			return err
		}
		for _, key := range f.keys[table] {
			matters := slices.ContainsFunc(key.columns, func(name string) bool { return slices.Contains(columns, strings.ToLower(name)) })
			byDelete := (deletes && key.onDelete == "CASCADE") || (matters && strings.HasPrefix(key.onDelete, "SET "))
			var byUpdate []string
			if matters && (key.onUpdate == "CASCADE" || strings.HasPrefix(key.onUpdate, "SET ")) {
				byUpdate = lowered(key.referenced)
			}
			if !byDelete && byUpdate == nil {
				continue
			}
			if err := f.read(ctx, key.parent); err != nil {
				return err
			}
			at := slices.IndexFunc(parents, func(p Parent) bool { return p.Name == key.parent })
			if at < 0 {
				at, parents = len(parents), append(parents, Parent{Name: key.parent, Width: len(f.columns[key.parent]), IsVersioned: f.isVersioned[key.parent]})
			}
			setsNull = setsNull || (byDelete && key.onDelete != "CASCADE")
			if !parents[at].add(byDelete, byUpdate, f.columns[key.parent]) {
				continue
			}
			if err := reach(key.parent, byDelete, byUpdate); err != nil {
				return err
			}
		}
		return nil
	}
	var all []string
	for _, c := range child.Columns {
		all = append(all, strings.ToLower(c.Name))
	}
	err := reach(child.Name, true, all)
	for i := range parents {
		parents[i].SetsNull = setsNull
	}
	return parents, err
}

// add reports whether it has changed the parent.
func (p *Parent) add(onDelete bool, onUpdate []string, columns []Column) (isNews bool) {
	isNews = onDelete && !p.OnDelete
	p.OnDelete = p.OnDelete || onDelete
	for _, name := range onUpdate {
		if at := Find(columns, name); at >= 0 && !slices.Contains(p.OnUpdate, at) {
			p.OnUpdate, isNews = append(p.OnUpdate, at), true
		}
	}
	return isNews
}

func lowered(names []string) (lower []string) {
	for _, name := range names {
		lower = append(lower, strings.ToLower(name))
	}
	return lower
}

// read loads the keys and the columns of a table. One that does not exist has none. It does not use information_schema for the keys,
// because MariaDB shows none there to an account that may only read.
func (f *Families) read(ctx context.Context, table Name) error {
	if _, isKnown := f.keys[table]; isKnown {
		return nil
	}
	if f.keys == nil {
		f.keys, f.columns, f.isVersioned = make(map[Name][]foreignKey), make(map[Name][]Column), make(map[Name]bool)
	}
	row, err := f.Conn.Row(ctx, "show create table "+table.SQL())
	switch {
	case errors.Is(err, server.ErrNoTable):
		f.keys[table] = nil
		return nil
	case errors.Is(err, failure.ErrDenied):
		return Denied(f.Conn, table)
	case err != nil:
		return err
	}
	for line := range strings.Lines(row[1]) {
		if name := columnLine().FindStringSubmatch(line); name != nil {
			f.columns[table] = append(f.columns[table], Column{Name: unquoted(name[1])[0]})
		}
	}
	f.isVersioned[table] = versioning().MatchString(row[1])
	f.keys[table] = parseForeignKeys(table.Database, row[1])
	return nil
}

// Denied returns the error for a table that the account may not read.
func Denied(conn *server.Conn, table Name) error {
	return fmt.Errorf("%w: the account may not read all of %s. As an administrator, run: GRANT SELECT ON %s TO %s;", failure.ErrDenied, table, table.SQL(), conn.Account)
}

const (
	quotedName = "`(?:[^`]|``)+`"
	nameList   = `\(((?:` + quotedName + `,? ?)+)\)`
	action     = `(CASCADE|SET NULL|SET DEFAULT|RESTRICT|NO ACTION)`
)

// The server prints each column and each constraint on a line of its own, and escapes the line breaks of comments.
var (
	anyName        = lazy.Regexp(quotedName)
	versioning     = lazy.Regexp(`(?m)^\).* WITH SYSTEM VERSIONING$`)
	columnLine     = lazy.Regexp(`^  (` + quotedName + `) `)
	constraintLine = lazy.Regexp(`(?m)^  CONSTRAINT ` + quotedName + ` FOREIGN KEY ` + nameList + ` REFERENCES (` + quotedName + `(?:\.` + quotedName + `)?) ` +
		nameList + `(?: ON DELETE ` + action + `)?(?: ON UPDATE ` + action + `)?`)
)

func parseForeignKeys(database, statement string) (keys []foreignKey) {
	for _, match := range constraintLine().FindAllStringSubmatch(statement, -1) {
		name := append([]string{database}, unquoted(match[2])...)
		parent := Name{name[len(name)-2], name[len(name)-1]}
		keys = append(keys, foreignKey{parent, unquoted(match[1]), unquoted(match[3]), match[4], match[5]})
	}
	return keys
}

func unquoted(list string) (names []string) {
	for _, name := range anyName().FindAllString(list, -1) {
		names = append(names, strings.ReplaceAll(name[1:len(name)-1], "``", "`"))
	}
	return names
}
