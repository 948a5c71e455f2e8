package tables

import (
	"context"
	"encoding/json/v2"
	"fmt"
	"io"
	"slices"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// No snapshot can outlive the process that has planned a backfill. So the plan only stores a cursor at a position of the log, from
// which the slot keeps all changes. Each task then reads its pages as they are when it runs:
//
//	log       ---- P ------------------------------------------ E ---->
//	plan           cursor
//	tasks              pages 0-99   pages 200-299   pages 100-199
//	commit                                                      changes from P to E
//
// A row that was not changed after P is copied once. Any other may be copied in a later version, twice or not at all, but its changes
// follow the copy in the topic. So the topic equals the table at E, and only then is it published. The cursor's copy stays active
// until that, and so DDL, large columns and tables without a key are treated as in any snapshot that spans cycles.

// pageRange is a part of a split: the pages of a table or a partition from From on, and before End.
type pageRange struct {
	Part string `json:"part"` // its catalog.Part.ID
	From uint64 `json:"from,omitzero"`
	End  uint64 `json:"end,omitzero"` // 0: all that are left
}

// PageBits is how far the page is shifted in the id of a row.
const PageBits = 16

// PlanSplits is Divide for the cursor of an empty topic.
func (t *Synced) PlanSplits(ctx context.Context, to *source.Import, cursor manifest.Postgres, drop []string, tasks int) (d source.Division, _ error) {
	cursor.Turn, cursor.Dropped = t.Loaded.Turn()+1, t.numbersOf(drop)
	cursor.EventTime = segments.MillisOf(t.Session.Snapshot.Time)
	if _, err := to.Topic.Commit(ctx, manifest.Change{Edit: manifest.Append{After: segments.None, Postgres: &cursor}}); err != nil {
		return d, err
	}
	for _, note := range cursor.Table.Notes {
		to.Env.Log.Warn(note, "topic", t.Topic)
	}
	sizes, err := t.partSizes(ctx)
	if err != nil {
		return d, Classify(err)
	}
	free, err := t.freeConnections(ctx)
	if err != nil {
		return d, Classify(err)
	}
	d.MaxTasks = max(1, free/2/taskConnections) // the other half is for the application
	for _, part := range sizes {
		d.Rows += part.Rows
	}
	d.Splits, err = dividePages(sizes, min(tasks, d.MaxTasks))
	return d, err
}

// taskConnections is how many an import task has: one for the catalog, and one for the scan.
const taskConnections = 2

// freeConnections returns how many more connections the server, the database and the role allow now.
func (t *Synced) freeConnections(ctx context.Context) (int, error) {
	rows, err := server.Select[struct{ Free int }](ctx, t.Session.Conn, `
		with others as (select datname, usename from pg_stat_activity where datname is not null and pid <> pg_backend_pid())
		select least(
			current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int
				- coalesce(current_setting('reserved_connections', true)::int, 0) - (select count(*) from others),
			(select nullif(datconnlimit, -1) - (select count(*) from others where others.datname = d.datname)
				from pg_database d where d.datname = current_database()),
			(select nullif(rolconnlimit, -1) - (select count(*) from others where usename = rolname)
				from pg_roles where rolname = session_user)) as free`)
	if err != nil {
		return 0, err
	}
	return rows[0].Free, nil
}

// partSize is the size of a part's file.
type partSize struct {
	ID        string `json:"-"`
	Pages     uint64
	PageBytes int64
	Rows      int64 // as the statistics have them; 0: unknown
}

func (t *Synced) partSizes(ctx context.Context) ([]partSize, error) {
	var oids []uint32
	for _, part := range t.Definition.Parts {
		oids = append(oids, part.OID)
	}
	sizes, err := server.Select[partSize](ctx, t.Session.Conn, `
		select coalesce(pg_relation_size(part), 0) / bytes as pages, bytes as pageBytes,
			coalesce((select greatest(reltuples, 0)::int8 from pg_class where oid = part), 0) as rows
		from unnest($1::oid[]) with ordinality parts (part, place), cast(current_setting('block_size') as int8) bytes order by place`, server.Array(oids))
	for i := range sizes {
		sizes[i].ID = t.Definition.Parts[i].ID
	}
	return sizes, err
}

// dividePages returns splits with equally many pages. The last range of each part has no end.
func dividePages(parts []partSize, tasks int) (list []source.Split, _ error) {
	if len(parts) == 0 {
		return nil, nil
	}
	var pages uint64
	for _, part := range parts {
		pages += part.Pages
	}
	pageBytes := parts[0].PageBytes
	count := uint64(source.SplitCount(int64(pages)*pageBytes, tasks))
	share := max(1, (pages+count-1)/count)
	var ranges []pageRange
	var taken uint64 // pages of these
	end := func() error {
		what, err := json.Marshal(ranges)
		list = append(list, source.Split{Bytes: int64(taken) * pageBytes, Ledgers: 1, What: what})
		ranges, taken = nil, 0
		return err
	}
	for _, part := range parts {
		var from uint64
		for part.Pages-from > share-taken {
			if room := share - taken; room > 0 {
				ranges, taken = append(ranges, pageRange{part.ID, from, from + room}), share
				from += room
			}
			if err := end(); err != nil {
				return nil, err
			}
		}
		ranges = append(ranges, pageRange{Part: part.ID, From: from})
		taken += part.Pages - from
	}
	err := end()
	return list, err
}

// CopySplit copies the pages of a split.
func (t *Synced) CopySplit(ctx context.Context, to *source.Import, s source.Split) error {
	if err := database.CheckEmpty(to, t.Definition.Name); err != nil {
		return err
	}
	r := &splitImporter{Importer: t.NewImporter(to, nil, nil)}
	r.IsSplit = true
	defer r.Close()
	if err := json.Unmarshal(s.What, &r.ranges); err != nil {
		return err
	}
	planned := to.Latest.Postgres
	if planned.System != t.Session.Identity.System || !hasSameRows(&planned.Table, &t.Current.PostgresTable) {
		return fmt.Errorf("%w: %s was altered", source.ErrSplitChanged, t.Definition.Name)
	}
	if err := t.Session.Conn.CheckReached(ctx, planned.Position); err != nil {
		return Classify(err)
	}
	settings, err := to.LogSettings(ctx, to.Format)
	if err != nil {
		return err
	}
	r.Drop = settings.Format.Drop // which Divide has checked
	to.Saved.Findings().Add("", r.Drop...)
	added, err := ingest.RunLive(ctx, to.Topic, r, settings)
	to.Add(&added)
	return Classify(err)
}

// hasSameRows reports whether a scan gives the same messages for the rows of a table under two definitions.
func hasSameRows(a, b *manifest.PostgresTable) bool {
	return a.OID == b.OID && a.Membership == b.Membership && a.Key == b.Key && a.Shape == b.Shape && slices.Equal(a.ColumnVersions, b.ColumnVersions)
}

// splitImporter is the importer of a split. It adds no changes, and opens no transaction.
type splitImporter struct {
	*Importer
	ranges []pageRange
}

func (r *splitImporter) Load(ctx context.Context, a *appender.Appender) error {
	if err := r.Begin(ctx, a); err != nil {
		return err
	}
	r.Cursor = *r.Start.Postgres.Clone()
	r.Cursor.Copy.HasLaterRows = true
	r.Layout = r.storedLayout()
	return nil
}

// Next adds all rows by itself, and then reports the end of the input.
func (r *splitImporter) Next(ctx context.Context, _ *format.Record) error {
	for _, pages := range r.ranges {
		err := r.copyRange(ctx, pages)
		if err == database.ErrPaused && r.IsTimeOver() {
			return io.EOF
		}
		if err == database.ErrPaused {
			return fmt.Errorf("%w: %s was rewritten or altered", source.ErrSplitChanged, r.Table.Name)
		}
		if err != nil {
			return err
		}
	}
	return io.EOF
}

func (r *splitImporter) copyRange(ctx context.Context, pages pageRange) error {
	at := slices.IndexFunc(r.Table.Parts, func(p catalog.Part) bool { return p.ID == pages.Part })
	if at < 0 { // it has another file now
		return database.ErrPaused
	}
	part, all := r.Table.Parts[at], r.Cursor.Table.Parts
	if pages.End > 0 {
		part.Filter = fmt.Sprintf("(%s) and ctid < '(%d,0)'", part.Filter, pages.End)
	}
	left := all[slices.Index(all, pages.Part):]
	if err := r.CopyFrom(ctx, part, left, pages.From<<PageBits); err != nil {
		return err
	}
	job := &r.Cursor.Copy
	job.Parts, job.Row = left, pages.End<<PageBits
	if pages.End == 0 {
		job.Parts = left[1:]
	}
	return nil
}

func (r *splitImporter) Mark() { r.MarkHere() }

func (r *splitImporter) Save(to *manifest.Append, _ bool) appender.Urgency {
	to.Postgres = r.marked.cursor
	to.Postgres.Turn = r.Start.Postgres.Turn + r.turn + 1
	to.Types = r.Layout.Declared()
	r.SaveFindings(to, r.marked.findings)
	return appender.Required
}
