package mysql

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"io"
	"strconv"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/source/mysql/catalog"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// No snapshot can outlive the process that has planned a backfill. So the plan only stores a cursor, and each task reads its range of keys
// as it is when the task runs. The changes since the cursor follow the copy in the topic, which makes each row right again. If anything has
// made the table stale meanwhile, the next cycle compares it, as after any other pause.

// Divide implements source.Splitter. It stores the cursor with which the backfill begins. The feed must have been read.
func (t *table) Divide(ctx context.Context, to *source.Import, tasks int) (d source.Division, _ error) {
	if err := database.CheckEmpty(to, t.name.String()); err != nil {
		return d, err
	}
	_, drop, err := t.beginImport(ctx, to)
	if err := cmp.Or(err, t.feed.snapshotErr); err != nil {
		return d, err
	}
	if !t.hasSnapshot() {
		return d, fmt.Errorf("%w: %s was altered or made stale during each try to take its snapshot", failure.ErrBlocked, t.name)
	}
	r := t.newImporter(to, drop)
	r.moveToEnd()
	r.advanceTime(t.feed.snapshot.time.UnixMicro())
	r.cursor.Definition, r.cursor.ReadAt = t.definition, t.feed.now.UnixMicro()
	r.cursor.order = r.cursor.orderAfter(nil)
	keys, err := t.newLayout(ctx, t.definition, func(string) bool { return false })
	if err != nil {
		return d, err
	}
	s := newScan(t.feed.snapshot, t.found, t.definition.Key, keys)
	if !s.isOfKey || t.definition.IsUnguarded {
		return d, source.Usagef("no index has the rows of %s in the order of their key, so it cannot be backfilled", t.name).WithHint("`compact sync` reads it")
	}
	r.cursor.Copy = copyJob{isActive: true, Index: s.index.Name}

	if d.MaxTasks, err = t.feed.maxTasks(ctx); err != nil {
		return d, err
	}
	d.Splits, d.Rows, err = s.divide(ctx, min(tasks, d.MaxTasks))
	if err == database.ErrPaused {
		return d, fmt.Errorf("%w: %s was altered while it was divided", manifest.ErrConflict, t.name)
	} else if err != nil {
		return d, err
	}
	planned := r.cursor.stored(t.feed.conn.Engine())
	planned.Turn = 1
	if was := to.Latest.DatabaseCursor; was != nil {
		planned.Turn += was.Turn
	}
	_, err = to.Topic.Commit(ctx, manifest.Change{Edit: manifest.Append{After: segments.None, DatabaseCursor: planned}})
	return d, err
}

// maxTasks returns how many tasks take half of the free connections. The other half is for the application.
func (f *feed) maxTasks(ctx context.Context) (int, error) {
	const taskConnections = 3 // for the catalog, the snapshot and the log
	f.mu.Lock()
	defer f.mu.Unlock()
	limits, err := f.conn.Row(ctx, "select @@max_connections, @@max_user_connections")
	if err != nil {
		return 0, err
	}
	used, err := f.conn.Row(ctx, "show global status like 'Threads_connected'")
	if err != nil {
		return 0, err
	}
	number := func(text string) int {
		n, _ := strconv.Atoi(text) // the server has printed one
		return n
	}
	free := (number(limits[0]) - number(used[1])) / 2
	if ofUser := number(limits[1]); ofUser > 0 {
		free = min(free, ofUser)
	}
	return max(1, free/taskConnections), nil
}

// divide returns splits with equally many rows, and about how many rows they have. It walks the index in even steps, because the
// statistics of the server can be far off.
func (c *scan) divide(ctx context.Context, tasks int) (list []source.Split, rows int64, _ error) {
	const stepsPerSplit, leastRowBytes = 32, 32
	rowBytes := max(c.table.RowBytes, leastRowBytes)
	mostSteps := 2 * stepsPerSplit * source.SplitCount(c.table.Rows*rowBytes, tasks)
	step := max(1, 2*c.table.Rows/int64(mostSteps))
	bounds := []bound{nil}
	for {
		sql, err := c.query(keyRange{After: bounds[len(bounds)-1]})
		if err != nil {
			return nil, 0, err
		}
		var next bound
		_, err = c.snapshot.query(ctx, c.table.Name, fmt.Sprint(sql, " limit 1 offset ", step-1), func(row []byte) (err error) {
			next, err = c.boundOf(row)
			return err
		})
		if err != nil {
			return nil, 0, err
		}
		if next == nil {
			break
		}
		bounds = append(bounds, next)
		if len(bounds) > mostSteps {
			for i := range mostSteps/2 + 1 {
				bounds[i] = bounds[2*i]
			}
			bounds, step = bounds[:mostSteps/2+1], 2*step
		}
	}

	steps := len(bounds) - 1
	rows = int64(steps) * step
	count := max(1, min(source.SplitCount(rows*rowBytes, tasks), steps))
	for i := range count {
		r := keyRange{After: bounds[i*steps/count]}
		if i+1 < count {
			r.Through = bounds[(i+1)*steps/count]
		}
		what, err := json.Marshal(r)
		if err != nil {
			return nil, 0, err
		}
		list = append(list, source.Split{Bytes: rows * rowBytes / int64(count), Ledgers: 1, What: what})
	}
	return list, rows, nil
}

// ImportSplit implements source.Splitter. It needs no Read of the feed.
func (t *table) ImportSplit(ctx context.Context, to *source.Import, split source.Split) (jsontext.Value, error) {
	planned, err := cursorOf(to.Latest)
	if err := cmp.Or(err, database.CheckEmpty(to, t.name.String())); err != nil {
		return nil, err
	}
	if planned == nil {
		return nil, fmt.Errorf("%w: the topic has no cursor of %s", source.ErrSplitChanged, t.name)
	}
	own := &table{Member: t.Member, feed: t.feed, name: t.name, givenKey: t.givenKey} // a cycle may be using t
	r := &splitImporter{copier: copier{importer: own.newImporter(to, nil)}, planned: planned}
	if err := json.Unmarshal(split.What, &r.keys); err != nil {
		return nil, err
	}
	if r.snapshot, err = t.feed.openSnapshot(ctx); err != nil {
		return nil, err
	}
	defer r.snapshot.close()
	if err := r.snapshot.begin(ctx, planned.position, []*table{own}); err != nil {
		return nil, err
	}
	t.feed.mu.Lock()
	found, err := catalog.Read(ctx, t.feed.conn, t.name.Database, t.name.Table)
	t.feed.mu.Unlock()
	if err != nil {
		return nil, err
	}
	own.define(found[t.name.Table])
	if own.definition == nil || !own.definition.HasSameRows(planned.Definition) {
		return nil, r.errAltered()
	}
	settings, err := to.LogSettings(ctx, to.Format)
	if err != nil {
		return nil, err
	}
	r.drop, r.IsSplit = settings.Format.Drop, true // which Divide has checked
	to.Saved.Findings().Add("", r.drop...)
	added, err := ingest.RunLive(ctx, to.Topic, r, settings)
	to.Add(&added)
	return nil, err
}

// splitImporter is the importer of a split. It adds no changes, and opens no transaction.
type splitImporter struct {
	copier
	planned *cursor
	keys    keyRange
}

func (r *splitImporter) errAltered() error {
	return fmt.Errorf("%w: %s was altered", source.ErrSplitChanged, r.name)
}

// Load is that of appender.Cursor.
func (r *splitImporter) Load(ctx context.Context, a *appender.Appender) error {
	if err := r.Begin(ctx, a); err != nil {
		return err
	}
	r.origin = r.planned
	r.cursor, r.turn, r.hasMoved = *r.planned, r.planned.turn, true
	r.cursor.Copy.through, r.cursor.Copy.HasLaterRows = r.keys.After, true
	return r.useDefinition(ctx, r.planned.Definition)
}

// Next adds all rows by itself, and then reports the end of the input.
func (r *splitImporter) Next(ctx context.Context, _ *format.Record) error {
	s, job := r.newScan(r.layout), &r.cursor.Copy
	defer s.close()
	if !s.isOfKey || s.index.Name != job.Index {
		return r.errAltered()
	}
	switch err := r.addRange(ctx, s, r.keys); {
	case err == database.ErrPaused && r.IsTimeOver():
		return io.EOF
	case err == database.ErrPaused:
		return r.errAltered()
	case err != nil:
		return err
	}
	job.through, job.IsScanned = r.keys.Through, r.keys.Through == nil
	return io.EOF
}
