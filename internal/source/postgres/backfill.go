package postgres

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/source"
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

// pageBits is how far the page is shifted in the id of a row.
const pageBits = 16

// OpenSplits implements source.Splitter.
func (t *table) OpenSplits(_ context.Context, to *source.Import) (source.Splits, error) {
	if !to.Latest.Last.IsNone() || len(to.Latest.Points) > 0 {
		return nil, source.Usagef("the topic has begun to read %s, and only a first snapshot can be a backfill", t.definition.Name).
			WithHint("let `compact sync` go on, or delete the topic")
	}
	return splits{t}, nil
}

// splits is the source.Splits of a table.
type splits struct{ *table }

// Divide stores the cursor with which the backfill begins. The feed must have been read.
func (t splits) Divide(ctx context.Context, to *source.Import, tasks int) ([]source.Split, error) {
	_, drop, err := t.beginImport(ctx, to)
	if err := cmp.Or(err, t.feed.snapshotErr); err != nil {
		return nil, err
	}
	if !t.feed.canCopy() {
		return nil, errors.New("the time was too short to read the changes of the slot")
	}
	return t.divide(ctx, to, t.feed.window.plan(state{}, t.current).next, drop, tasks)
}

// divide is Divide for the cursor of an empty topic.
func (t splits) divide(ctx context.Context, to *source.Import, cursor manifest.Postgres, drop []string, tasks int) ([]source.Split, error) {
	cursor.Turn, cursor.Dropped = t.loaded.turn()+1, t.numbersOf(drop)
	cursor.EventTime = segments.MillisOf(t.feed.snapshot.Time)
	if _, err := to.Topic.Commit(ctx, manifest.Change{Edit: manifest.Append{After: segments.None, Postgres: &cursor}}); err != nil {
		return nil, err
	}
	for _, note := range cursor.Table.Notes {
		to.Env.Log.Warn(note, "topic", t.Topic)
	}
	sizes, err := t.partSizes(ctx)
	if err != nil {
		return nil, classify(err)
	}
	return dividePages(sizes, tasks)
}

// partSize is the size of a part's file.
type partSize struct {
	ID        string `json:"-"`
	Pages     uint64
	PageBytes int64
}

func (t *table) partSizes(ctx context.Context) ([]partSize, error) {
	var oids []uint32
	for _, part := range t.definition.Parts {
		oids = append(oids, part.OID)
	}
	sizes, err := server.Select[partSize](ctx, t.feed.conn, `
		select coalesce(pg_relation_size(part), 0) / bytes as pages, bytes as pageBytes
		from unnest($1::oid[]) with ordinality parts (part, place), cast(current_setting('block_size') as int8) bytes order by place`, server.Array(oids))
	for i := range sizes {
		sizes[i].ID = t.definition.Parts[i].ID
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

// Import copies the pages of a split. It needs no Read of the feed.
func (t splits) Import(ctx context.Context, to *source.Import, s source.Split) error {
	r := &splitImporter{importer: importer{table: t.table, to: to, isSplit: true, scans: t.feed.scansOf(t.definition)}}
	defer r.scans.release()
	if err := json.Unmarshal(s.What, &r.ranges); err != nil {
		return err
	}
	planned := to.Latest.Postgres
	if planned.System != t.feed.identity.System || !hasSameRows(&planned.Table, &t.current.PostgresTable) {
		return fmt.Errorf("%w: %s was altered", source.ErrSplitChanged, t.definition.Name)
	}
	if err := t.feed.conn.CheckReached(ctx, planned.Position); err != nil {
		return classify(err)
	}
	settings, err := to.LogSettings(ctx, to.Format)
	if err != nil {
		return err
	}
	r.drop = settings.Format.Drop // which Divide has checked
	to.Saved.Findings().Add("", r.drop...)
	added, err := ingest.RunLive(ctx, to.Topic, r, settings)
	to.Add(&added)
	return classify(err)
}

// hasSameRows reports whether a scan gives the same messages for the rows of a table under two definitions.
func hasSameRows(a, b *manifest.PostgresTable) bool {
	return a.OID == b.OID && a.Membership == b.Membership && a.Key == b.Key && a.Shape == b.Shape && slices.Equal(a.ColumnVersions, b.ColumnVersions)
}

// splitImporter is the importer of a split. It adds no changes, and opens no transaction.
type splitImporter struct {
	importer
	ranges []pageRange
}

func (r *splitImporter) Load(_ context.Context, a *appender.Appender) error {
	r.run, r.start = a, a.Version()
	r.cursor = *r.start.Postgres.Clone()
	r.cursor.Copy.HasLaterRows = true
	r.layout = r.storedLayout()
	return nil
}

// Next adds all rows by itself, and then reports the end of the input.
func (r *splitImporter) Next(ctx context.Context, _ *format.Record) error {
	for _, pages := range r.ranges {
		err := r.copyRange(ctx, pages)
		if stop := r.to.Env.Stop; err == errPaused && stop != nil && stop() {
			return io.EOF
		}
		if err == errPaused {
			return fmt.Errorf("%w: %s was rewritten or altered", source.ErrSplitChanged, r.definition.Name)
		}
		if err != nil {
			return err
		}
	}
	return io.EOF
}

func (r *splitImporter) copyRange(ctx context.Context, pages pageRange) error {
	at := slices.IndexFunc(r.definition.Parts, func(p catalog.Part) bool { return p.ID == pages.Part })
	if at < 0 { // it has another file now
		return errPaused
	}
	part, all := r.definition.Parts[at], r.cursor.Table.Parts
	if pages.End > 0 {
		part.Filter = fmt.Sprintf("(%s) and ctid < '(%d,0)'", part.Filter, pages.End)
	}
	left := all[slices.Index(all, pages.Part):]
	if err := r.newPartCopy(part.OID, left, pages.From<<pageBits).copy(ctx, part, nil); err != nil {
		return err
	}
	job := &r.cursor.Copy
	job.Parts, job.Row = left, pages.End<<pageBits
	if pages.End == 0 {
		job.Parts = left[1:]
	}
	return nil
}

func (r *splitImporter) Mark() { r.marked = mark{cursor: r.cursor.Clone(), latentGaps: r.latentGaps} }

func (r *splitImporter) Save(to *manifest.Append, _ bool) appender.Urgency {
	to.Postgres = r.marked.cursor
	to.Postgres.Turn = r.start.Postgres.Turn + r.turn + 1
	to.LatentGaps, to.Types = r.marked.latentGaps, r.layout.declared()
	return appender.Required
}

func (r *splitImporter) Committed(context.Context) { r.turn++ }
