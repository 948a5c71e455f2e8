package logical

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgtype"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/snapshot"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// layoutOfRelation returns the layout of the changes that follow a Relation message. These can be older than the table's definition.
// was is what the topic remembers of the table, or nil.
func layoutOfRelation(m *pgoutput.Message, t *catalog.Table, was *catalog.Record, types pgtype.Definitions, drop []string) *snapshot.Layout {
	place := make(map[string]int, len(t.Columns))
	for i, c := range t.Columns {
		place[c.Name] = i
	}
	var all []snapshot.Field
	var names []string
	fits := true
	for at, c := range m.Columns {
		i, isKnown := place[c.Name]
		fits = fits && isKnown && i < len(m.Columns) && types.Family(t.Columns[i].TypeOID) == types.Family(c.Type)
		all = append(all, snapshot.NewField(c.Name, types.Of(c.Type, c.Modifier, 0), at))
		all[at].TypeOID = c.Type
		names = append(names, c.Name)
	}
	if fits { // a partition can have its columns in another order
		slices.SortFunc(all, func(a, b snapshot.Field) int { return place[a.Name] - place[b.Name] })
	}
	numbers := t.NumbersOf(m.Table, names, was)
	key, isTableKey := keyOfChanges(m, numbers, t, was)
	if slices.ContainsFunc(key, func(name string) bool { return slices.Contains(drop, name) }) {
		key, isTableKey = nil, false
	}
	l := snapshot.NewLayout(all, key, drop)
	l.HasTableKey = isTableKey
	isOtherIdentity := func(c pgoutput.Column) bool { return c.IsIdentity != slices.Contains(key, c.Name) }
	l.IsKeyUnique = isTableKey && !m.HasFullIdentity && !slices.ContainsFunc(m.Columns, isOtherIdentity)
	l.Fits = fits && isTableKey && slices.Equal(key, t.Key) && t.IsInOrder(m.Table, names)
	for at, name := range names {
		if now := t.NameOf(numbers[at]); now != name {
			l.Misnamed = append(l.Misnamed, name, now)
		}
	}
	return l
}

// keyOfChanges returns the names that the columns of the table's key have in a Relation message, whose columns have some numbers.
// If the changes do not tell that key, it returns the key that they had, or nil.
func keyOfChanges(m *pgoutput.Message, numbers []int, t *catalog.Table, was *catalog.Record) (key []string, isTableKey bool) {
	if t.Key == nil {
		return nil, true
	}
	var identity []string
	for _, c := range m.Columns {
		if c.IsIdentity {
			identity = append(identity, c.Name)
		}
	}
	namesOfKey := func(key []int) (names []string) {
		for _, number := range key {
			at := slices.Index(numbers, number)
			if at < 0 {
				return nil
			}
			names = append(names, m.Columns[at].Name)
		}
		slices.Sort(names)
		return names
	}
	hasOnlyInserts := len(identity) == 0
	if key = namesOfKey(t.KeyNumbers()); key != nil && (hasOnlyInserts || catalog.ContainsAll(identity, key)) {
		return key, true
	}
	if m.HasFullIdentity {
		return namesOfKey(was.KeyNumbers()), false
	}
	slices.Sort(identity)
	return identity, false
}

// dropOfRelation returns the columns to leave out of the changes that follow a Relation message. These are the ones in drop, and any that
// is a dropped column under an earlier name. The message has no numbers, so that is told by its position. doubtful are the columns that
// are left out although they may be other ones.
func (t *table) dropOfRelation(m *pgoutput.Message, drop []string) (all, doubtful []string) {
	var names []string
	for _, c := range m.Columns {
		names = append(names, c.Name)
	}
	all = slices.Clone(drop)
	if t.Definition.IsInOrder(m.Table, names) {
		return all, nil
	}
	for _, name := range drop {
		for _, number := range t.KnownNumbers(name) {
			candidates, isCertain := t.Definition.Locate(m.Table, number, names)
			for _, c := range candidates {
				if slices.Contains(all, c) || t.isAnotherColumn(m.Table, names, c, name) {
					continue
				}
				all = append(all, c)
				if !isCertain {
					doubtful = append(doubtful, c)
				}
			}
		}
	}
	return all, doubtful
}

// isAnotherColumn reports whether a candidate for a dropped column is explained as a stored one. names are the columns of a Relation message for an OID.
func (t *table) isAnotherColumn(oid uint32, names []string, candidate, dropped string) bool {
	d := t.Definition
	isInPlace := func(name string) bool {
		candidates, _ := d.Locate(oid, d.NumberOf(name), names)
		return slices.Contains(candidates, name)
	}
	if !slices.Equal(t.CurrentNumber(dropped), t.EarlierNumbers(dropped)) { // the dropped column was removed, replaced or added
		return isInPlace(candidate)
	}
	pair := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name != candidate && name != dropped })
	isOld := d.NumberOf(candidate) > 0 && d.NumberOf(candidate) <= t.Loaded.Cursor.Table.Columns // one that was replaced has moved by itself
	haveSwapped := isOld && !d.IsInOrder(oid, pair)
	return !haveSwapped && (isInPlace(candidate) || isInPlace(dropped))
}

// layoutOfChanges returns the layout of the changes that follow a Relation message.
func (r *importer) layoutOfChanges(m *pgoutput.Message) *snapshot.Layout {
	drop, doubtful := r.dropOfRelation(m, r.Drop)
	if len(doubtful) > 0 {
		r.To.Doubts.Raise(manifest.DoubtLogGap, "the changes during a migration lack the columns %q, which may have been a dropped column under another name", doubtful)
	}
	return layoutOfRelation(m, r.Definition, r.lane.record, r.feed.Catalog.Types, drop)
}

// decodeChange completes the new row of a change from its old row, and converts both. Only the new row can make it a bad record, so that
// the update which corrects a value is none.
func (r *importer) decodeChange(ctx context.Context, c *change) error {
	r.Bad = nil
	if c.Kind == pgoutput.Truncate {
		return nil
	}
	c.fillFromOld()
	if err := r.Decode(ctx, c.layout.Fields, c.Old); err != nil {
		return err
	}
	r.Bad = nil
	return r.Decode(ctx, c.layout.Fields, c.New)
}

// decodeNames converts the names of the columns of a Relation message.
func decodeNames(ctx context.Context, d *server.Decoder, m *pgoutput.Message) error {
	for i, c := range m.Columns {
		name, err := d.Decode(ctx, []byte(c.Name))
		if errors.Is(err, server.ErrEncoding) { // the column has another name by now, or the catalog could not have been read
			name = fmt.Appendf(nil, `\x%x`, c.Name)
		} else if err != nil {
			return err
		}
		m.Columns[i].Name = string(name)
	}
	return nil
}
