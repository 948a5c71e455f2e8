package files

import (
	"context"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/util/hidden"
	"github.com/ledgerfold/ledgerfold/internal/value/colname"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// A table keeps a column that its newest file lacks, with nulls in the new rows. That is right, but queries of the column are not, so the
// topic lists it as a problem. It remembers the columns that it has listed, so that each is listed once.
var lostColumns = hidden.JSON[[]string]("lost columns")

// noteLostColumns compares the table with the newest file, after that was imported. isExport says that the file has all rows.
func (t *target) noteLostColumns(ctx context.Context, isExport bool) error {
	next := t.newest
	showsAllColumns := !next.isSparse || (isExport && next.isWhole)
	if !next.tells() || !showsAllColumns || t.Env.ResyncOf != nil || t.Format.Value != "" {
		return nil
	}
	table, err := fileProbe{ctx, t}.topicColumns()
	if err != nil {
		return err
	}
	given, _ := columns.Parse(t.Latest.Settings.Schema) // the topic has accepted it
	sent, err := t.Latest.DeclaredTypes(ctx)
	if err != nil {
		return err
	}
	lost := slices.DeleteFunc(table.columns, func(name string) bool {
		isConstant := slices.ContainsFunc(next.constants, func(c format.Constant) bool { return colname.Same(c.Name, name) })
		isGiven := slices.ContainsFunc(given.Columns(), func(c columns.Column) bool { return colname.Same(c.Name, name) })
		wasSent := slices.ContainsFunc(sent.Fields, func(f declared.Field) bool { return colname.Same(f.Name, name) })
		return hasColumn(next.columns, name) || hasColumn(t.Format.Drop, name) || isConstant || (isGiven && !wasSent)
	})
	stored, isStored, err := t.Latest.Source(ctx, lostColumns.Name())
	if err != nil || (len(lost) == 0 && !isStored) {
		return err
	}
	listed, err := lostColumns.Load(func(name string) (hidden.Item, bool, error) {
		return hidden.Item{Name: name, Revision: stored.Lines, Text: stored.Origin}, isStored, nil
	}, manifest.ErrUnsupported)
	if err != nil {
		return err
	}
	news := slices.DeleteFunc(slices.Clone(lost), func(name string) bool { return hasColumn(listed.V, name) })
	if !isExport { // files of changes may take turns in having a column
		lost = slices.Concat(listed.V, news)
	}
	if len(news) == 0 && len(lost) == len(listed.V) {
		return nil
	}
	if len(news) > 0 {
		t.Doubts.Raise(manifest.DoubtLostColumn, "%s lacks %s, which is null in its rows", next.name, strings.Join(news, ", "))
	}
	record, err := sourceOfRecord(lostColumns, lost, listed.Revision+1)
	if err != nil {
		return err
	}
	return t.CommitState(ctx, manifest.Append{Sources: []manifest.Source{record}})
}
