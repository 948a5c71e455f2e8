package mysql

import (
	"errors"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/mysql/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/mysql/server"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// checkDrop returns an error if the table cannot be stored without some columns. remembered are those of them that the topic has met before.
func (t *table) checkDrop(c *cursor, drop, remembered []string) error {
	for _, name := range drop {
		switch {
		case t.definition == nil:
		case hasName(t.definition.Key, name):
			return source.Usagef("{drop} has the column %q, which is a part of the key of %s", name, t.name)
		case slices.Contains(t.unknownDrops, name) && !slices.Contains(remembered, name):
			return source.Usagef("no table of the source has the column %q of {drop}, which takes whole columns", name)
		case c != nil:
			if now := t.mayBeNewNameOf(name, c.Definition.Columns, drop); now != "" {
				return source.Usagef("the column %q of {drop} may now be called %q in %s, and would be stored", name, now, t.name).
					WithHint("if it is that column, put the new name into {drop}, and run `compact repair TOPIC`; if not, run `compact sync FILE --resync TOPIC`")
			}
		}
	}
	return nil
}

// mayBeNewNameOf returns a stored column that may have the values of a dropped one, or "". Columns have nothing but their names and their
// order, so that is a new column, or the one in its place, once the dropped column is gone or DDL has named it.
func (t *table) mayBeNewNameOf(dropped string, were []catalog.Column, drop []string) string {
	are := t.definition.Columns
	was, is := catalog.Find(were, dropped), catalog.Find(are, dropped)
	if was < 0 || (is >= 0 && !t.named[were[was].Name] && t.lost == "") {
		return ""
	}
	isNew := func(c catalog.Column) bool { return catalog.Find(were, c.Name) < 0 }
	if slices.ContainsFunc(are, func(c catalog.Column) bool { return isNew(c) && hasName(drop, c.Name) }) {
		return "" // the user has named it
	}
	if at := slices.IndexFunc(are, isNew); at >= 0 {
		if was < len(are) && isNew(are[was]) {
			at = was
		}
		return are[at].Name
	}
	if was >= len(are) || hasName(drop, are[was].Name) {
		return ""
	}
	other := were[catalog.Find(were, are[was].Name)]
	if t.named[other.Name] || (t.lost != "" && is >= 0) { // it may have taken the name of a column that was dropped or renamed too
		return are[was].Name
	}
	return ""
}

// checkResync returns an error if the snapshot cannot replace the rows of a version, which is nil outside of a resync.
func (t *table) checkResync(m *manifest.Manifest) error {
	if m == nil || m.Database() == nil || t.feed.pass.IsAudit || m.MaxRead == m.Last {
		return nil
	}
	return errors.New("an import of the topic is unfinished; let cycles with the earlier options complete it first")
}

// errKey names no value, because an erasure does not reach the stored errors.
func (t *table) errKey(fault string) error {
	var quoted []string
	for _, name := range t.definition.Key {
		quoted = append(quoted, server.Quote(name))
	}
	columns := strings.Join(quoted, ", ")
	return source.Usagef("the key (%s) of %s %s, so its rows cannot be told apart", strings.Join(t.definition.Key, ", "), t.name, fault).
		WithHint("choose another {key}, or find the rows with: SELECT %s FROM %s GROUP BY %[1]s HAVING count(*) > 1 OR count(*) > count(concat(%[1]s));", columns, t.name.SQL())
}
