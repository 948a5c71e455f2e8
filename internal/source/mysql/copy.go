package mysql

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/source/mysql/server"
	"github.com/ledgerfold/ledgerfold/internal/topic/reconcile"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// copier adds rows of the snapshot.
type copier struct {
	*importer
	snapshot *snapshot

	// changed has the keys of the overlap, with whether they have a row at its end. The log has decided those rows.
	changed map[reconcile.Identity]bool

	passed int64 // rows of the snapshot with such keys
}

// copy does what the cursor has left of its copy, or returns database.ErrPaused. The cursor is at the end of the cycle.
func (r *importer) copy(ctx context.Context) error {
	c := &copier{importer: r, snapshot: r.feed.snapshot}
	job := &r.cursor.Copy
	if was := r.cursor.Definition; was != nil {
		r.doubtMigration(was, r.definition)
	}
	if err := r.useDefinition(ctx, r.definition); err != nil {
		return err
	}
	if r.plan.jumps && r.overlap.count > 0 {
		if err := r.addChanges(ctx, r.overlap, false); err != nil {
			return err
		}
	}
	if err := c.findChanged(); err != nil {
		return err
	}
	r.advanceTime(c.snapshot.time.UnixMicro())

	s := c.newScan(r.layout)
	defer s.close()
	if job.through != nil && (!c.mayPause(s) || job.Index != s.index.Name) {
		job.restart()
	}
	if !job.Compares && !job.IsScanned && (r.Start.ErasedIn > 0 || r.definition.IsUnguarded) { // only a comparison looks at each key
		job.restart()
	}
	if s.index != nil {
		job.Index = s.index.Name
	}
	isWhole := job.through == nil && !job.IsScanned
	var err error
	switch {
	case job.IsScanned:
	case job.Compares:
		err = c.compare(ctx, s)
	default:
		err = c.addRange(ctx, s, keyRange{After: job.through})
	}
	if err != nil {
		return err
	}
	if isWhole {
		r.scanned = c.summary(s)
	}
	job.through, job.IsScanned = nil, true
	if job.Sweeps {
		if err := c.sweep(ctx); err != nil {
			return err
		}
	}
	*job, r.hasScanned = copyJob{}, true
	return nil
}

func (c *copier) identity(key []byte) reconcile.Identity {
	return reconcile.IdentityOf(c.Run.Topic().Hasher().Digest(key))
}

func (c *copier) findChanged() error {
	if c.overlap.count == 0 {
		return nil
	}
	c.changed = make(map[reconcile.Identity]bool)
	return c.eachChunk(c.overlap, func(*changeHeader) bool { return false }, func(*chunk) {}, func(changes *chunk) error {
		for _, row := range changes.rows {
			if row.oldKey != shred.NoValue {
				c.changed[c.identity(changes.bytes(row.oldKey))] = false
			}
			if row.key != shred.NoValue {
				c.changed[c.identity(changes.bytes(row.key))] = row.value != shred.NoValue
			}
		}
		return nil
	})
}

func (c *copier) isChanged(id reconcile.Identity) bool {
	_, isThere := c.changed[id]
	return isThere
}

func (c *copier) newScan(l *layout) *scan {
	s := newScan(c.snapshot, c.found, c.definition.Key, l)
	s.chunkBytes, s.keptBytes = c.chunkBytes(), reconcile.SorterBytes(c.To.Env.MaxMemory)/2
	return s
}

// mayPause reports whether a later snapshot can go on behind a row of a scan. If the table goes stale during each pause, only a
// copy without one can end.
func (c *copier) mayPause(s *scan) bool {
	const mostRestarts = 2
	return s.isOfKey && !c.definition.IsUnguarded && !(c.plan.restarts && c.cursor.Copy.Restarts > mostRestarts)
}

// rowAdder adds chunks of a scan.
type rowAdder struct {
	*copier
	scan   *scan
	chunks *database.Chunks[chunk]

	moves   bool // the rows are all that the scan finds, so the cursor follows them
	hasRows bool
}

func (c *copier) newRowAdder(ctx context.Context, s *scan, moves bool) *rowAdder {
	a := &rowAdder{copier: c, scan: s, moves: moves && c.mayPause(s)}
	a.chunks = database.NewChunks(func(rows *chunk) error {
		defer rows.reset()
		return cmp.Or(rows.err, a.addChunk(ctx, rows))
	})
	return a
}

// addRange adds all rows of a range.
func (c *copier) addRange(ctx context.Context, s *scan, all keyRange) error {
	a := c.newRowAdder(ctx, s, true)
	defer a.chunks.Close()
	err := s.each(ctx, all, func(_ int, rows []byte, count int) error {
		a.chunks.Filling.data, a.chunks.Filling.count = append(a.chunks.Filling.data, rows...), count
		return a.start()
	})
	if err != nil {
		return err
	}
	return a.chunks.Flush()
}

// start hands over the chunk that fills.
func (a *rowAdder) start() error {
	rule, isLarge := a.batchRule(), len(a.chunks.Filling.data) > 2*maxChunkBytes
	each := a.Message(nil, nil)
	err := a.chunks.Start(func(c *chunk) {
		if a.changed == nil {
			c.makeWhole(a.scan.layout, len(a.scan.selected), each, rule)
		}
		if c.whole == nil {
			a.spell(c, rule)
		}
	})
	if err == nil && isLarge { // large rows go one at a time
		return a.chunks.Flush()
	}
	return err
}

// spell makes the runs of a chunk, without the rows that the log has decided.
func (a *rowAdder) spell(c *chunk, rule batchRule) {
	c.spellScan(a.scan.layout, len(a.scan.selected))
	if a.changed != nil {
		c.rows = slices.DeleteFunc(c.rows, func(row chunkRow) bool { return a.isChanged(a.identity(c.bytes(row.key))) })
	}
	c.makeRuns(rule)
}

func (a *rowAdder) addChunk(ctx context.Context, c *chunk) error {
	if a.moves && a.hasRows && a.IsTimeOver() {
		return database.ErrPaused
	}
	if whole := c.whole; whole != nil {
		c.whole = nil
		isTaken, err := a.AddBatch(ctx, whole, c.count, whole.Shredded().Bytes())
		if isTaken {
			return cmp.Or(a.pass(c, &chunkRow{from: c.lastRow}), ctx.Err())
		}
		if err != nil {
			return err
		}
		a.spell(c, a.batchRule())
	}
	a.passed += int64(c.count - len(c.rows))
	from := 0
	for i := range c.runs {
		r := &c.runs[i]
		rows := c.rows[from:r.end]
		from = r.end
		isTaken, err := a.addBatch(ctx, c, r, rows)
		if isTaken {
			err = a.pass(c, &rows[len(rows)-1])
		}
		for i := 0; i < len(rows) && !isTaken && err == nil; i++ {
			err = a.addRow(ctx, c, &rows[i])
		}
		if err != nil {
			return err
		}
	}
	return ctx.Err()
}

// pass moves the cursor behind a row.
func (a *rowAdder) pass(c *chunk, row *chunkRow) (err error) {
	a.hasRows = true
	if a.moves {
		a.cursor.Copy.through, err = a.scan.boundOf(c.data[row.from:])
	}
	return err
}

func (a *rowAdder) addRow(ctx context.Context, c *chunk, row *chunkRow) error {
	if err := a.NextStep(ctx, false); err != nil {
		return err
	}
	key, value := c.bytes(row.key), c.bytes(row.value)
	var err error
	if bad := cmp.Or(row.bad, a.WhyBad(key, value)); bad != nil {
		err = a.Refuse(ctx, key, value, bad)
	} else {
		err = a.Add(ctx, key, value, nil)
	}
	if err != nil {
		return err
	}
	return a.pass(c, row)
}

// addBatch is addRow for the rows of a run, apart from the cursor. If it reports false, it has added nothing.
func (a *rowAdder) addBatch(ctx context.Context, c *chunk, r *run, rows []chunkRow) (isTaken bool, _ error) {
	if r.why != "" {
		a.Because(r.why)
		return false, nil
	}
	message := func(row *chunkRow) segments.Message {
		return a.Message(bytes.Clone(c.bytes(row.key)), bytes.Clone(c.bytes(row.value)))
	}
	valueBytes := r.values.Bytes()
	batch := segments.NewShreddedBatch(r.values, &r.keys, message(&rows[0]), message(&rows[len(rows)-1]))
	batch.IsOfSnapshot, r.values = true, nil
	return a.AddBatch(ctx, batch, len(rows), valueBytes)
}

// comparison is one pass over the table and the topic.
type comparison struct {
	*copier
	scan *scan

	sweeps    bool                  // stored rows that the scan lacks are deleted
	differing *database.Differences // nil if only deletes are wanted
	pausedAt  bound                 // nil unless the time has ended the scan behind that row

	erased map[reconcile.Identity]segments.Digest // the keys whose erased rows the table may have, until the scan finds them
}

// compare adds the rows behind the cursor that the topic lacks, or has with other values. If these are all rows, it sweeps too.
func (c *copier) compare(ctx context.Context, s *scan) error {
	job := &c.cursor.Copy
	pass := &comparison{copier: c, scan: s, sweeps: job.through == nil, differing: c.NewDifferences()}
	defer pass.differing.Close()
	if err := pass.find(ctx, keyRange{After: job.through}); err != nil {
		return err
	}
	if err := pass.addDiffering(ctx); err != nil {
		return err
	}
	job.Sweeps = job.Sweeps && !pass.sweeps
	if pass.pausedAt != nil {
		job.through = pass.pausedAt
		return database.ErrPaused
	}
	return nil
}

// sweep deletes the rows that the table lacks. The stored keys are not in the order of the server, so it needs all keys of the table in one cycle.
func (c *copier) sweep(ctx context.Context) error {
	keys, err := c.newLayout(ctx, c.definition, func(string) bool { return false })
	if err != nil {
		return err
	}
	pass := &comparison{copier: c, scan: c.newScan(keys), sweeps: true}
	defer pass.scan.close()
	return pass.find(ctx, keyRange{})
}

// find notes the differing rows of a range, and deletes the stale ones.
func (c *comparison) find(ctx context.Context, rows keyRange) error {
	open, err := c.OpenErasures(ctx)
	if err != nil {
		return err
	}
	c.erased = make(map[reconcile.Identity]segments.Digest, len(open))
	for digest := range open {
		c.erased[reconcile.IdentityOf(digest)] = digest
	}
	var stored database.Stored
	if c.differing != nil {
		var room []byte
		stored.Digest = func(value []byte) segments.Digest { return digestOf(value, &room) }
	}
	scan := func(reading context.Context, add func(*database.TableRow) error) error {
		return c.digest(ctx, reading, rows, add)
	}
	pair := func(stored *database.StoredRow, row *database.TableRow) error { return c.pair(ctx, stored, row) }
	if err := c.Compare(ctx, stored, scan, pair); err != nil || !c.sweeps {
		return err
	}
	clear(open)
	for _, digest := range c.erased {
		open[digest] = true
	}
	c.EndErasures(open)
	return nil
}

var errTimeIsOver = errors.New("the time is over")

// digest passes the rows of a range to add, until reading ends. Its queries use ctx, because other tables share their connection.
func (c *comparison) digest(ctx, reading context.Context, rows keyRange, add func(*database.TableRow) error) error {
	mayPause := c.differing != nil && c.mayPause(c.scan)
	var last []byte // the last row that was compared, and whose key the cursor may store
	chunks := database.NewChunks(func(rows *chunk) (err error) {
		defer rows.reset()
		if mayPause && last != nil && c.IsTimeOver() {
			return errTimeIsOver
		}
		for i := 0; i < len(rows.digests) && err == nil; i++ {
			if rows.rows[i].key == shred.NoValue {
				return c.errKey("is null in a row")
			}
			err = add(&rows.digests[i])
		}
		for i, row := range slices.Backward(rows.digests) {
			if _, isErased := c.erased[row.ID]; !isErased {
				last = append(last[:0], rows.data[rows.rows[i].from:]...)
				break
			}
		}
		return cmp.Or(rows.err, err, context.Cause(reading))
	})
	defer chunks.Close()
	var at database.Place
	err := c.scan.each(ctx, rows, func(part int, data []byte, count int) error {
		if part != at.Part {
			at = database.Place{Part: part}
		}
		chunks.Filling.data, chunks.Filling.first = append(chunks.Filling.data, data...), at
		at.Row += uint64(count)
		if err := chunks.Start(c.digestChunk); err != nil || len(data) <= 2*maxChunkBytes {
			return err
		}
		return chunks.Flush() // large rows go one at a time
	})
	if err == nil {
		err = chunks.Flush()
	}
	if err == errTimeIsOver {
		c.sweeps = false
		c.pausedAt, err = c.scan.boundOf(last)
	}
	return err
}

func (c *comparison) digestChunk(rows *chunk) {
	rows.spellScan(c.scan.layout, len(c.scan.selected))
	var room []byte
	for i, row := range rows.rows {
		at := database.Place{Part: rows.first.Part, Row: rows.first.Row + uint64(i)}
		rows.digests = append(rows.digests, database.TableRow{Place: at, ID: c.identity(rows.bytes(row.key)), Values: digestOf(rows.bytes(row.value), &room)})
	}
}

// pair decides what a key needs. One of the rows is nil if its side lacks the key.
func (c *comparison) pair(ctx context.Context, stored *database.StoredRow, row *database.TableRow) error {
	if row == nil {
		if !c.sweeps || c.isChanged(stored.ID) {
			return nil
		}
		c.doubtDifference()
		return cmp.Or(c.NextStep(ctx, false), c.AddDelete(ctx, stored.Key))
	}
	_, isErased := c.erased[row.ID]
	delete(c.erased, row.ID)
	job, keepsFirst := &c.cursor.Copy, c.Start.Settings.Fold == manifest.FoldFirst
	switch {
	case row.IsRepeated:
		return c.errKey("is the same in several rows")
	case c.differing == nil:
		return nil
	case c.isChanged(row.ID):
		c.passed++
		return nil
	case stored == nil && isErased:
		if job.MissesWrites {
			c.DoubtErasedRows()
		}
		return nil
	case stored != nil && stored.Values == row.Values && !stored.IsMarked:
		return nil
	case stored != nil && keepsFirst && !job.Rekeys: // the topic shows the first values of a row, and has forgotten the others
		return nil
	case stored != nil && keepsFirst:
		if err := cmp.Or(c.NextStep(ctx, false), c.Add(ctx, stored.Key, nil, nil)); err != nil {
			return err
		}
	}
	if stored != nil || c.Start.Settings.ValueRetention == manifest.Forever { // or it may have expired
		c.doubtDifference()
	}
	return c.differing.Add(row.Place, database.RowChanged)
}

func (c *comparison) doubtDifference() {
	if job := &c.cursor.Copy; job.Suspicion != "" {
		c.doubtChanges(database.ForEachChange, job.Suspicion)
		job.Suspicion = ""
	}
}

// addDiffering reads the ranges with differing rows again, and adds those rows.
func (c *comparison) addDiffering(ctx context.Context) error {
	if err := c.differing.Sort(ctx); err != nil {
		return err
	}
	a := c.newRowAdder(ctx, c.scan, false)
	defer a.chunks.Close()
	cells := make([][]byte, len(c.scan.selected))
	for next, hasNext := c.differing.Next(); hasNext; {
		at := database.Place{Part: next.Part}
		err := c.scan.again(ctx, at.Part, func(_ int, rows []byte, _ int) error {
			for ; len(rows) > 0; at.Row++ {
				rest, err := server.CutRow(rows, cells)
				_, differs, takeErr := c.differing.Take(at)
				if err := cmp.Or(err, takeErr); err != nil {
					return err
				}
				if filling := a.chunks.Filling; differs {
					filling.data, filling.count = append(filling.data, rows[:len(rows)-len(rest)]...), filling.count+1
				}
				rows = rest
			}
			if filling := a.chunks.Filling; len(filling.data)+filling.count*c.layout.nameBytes < c.scan.chunkBytes/2 {
				return nil
			}
			return a.start()
		})
		if err != nil {
			return err
		}
		next, hasNext = c.differing.Next()
		if hasNext && next.Part == at.Part {
			return fmt.Errorf("%w: a range of %s had fewer rows when it was read again in the same snapshot", failure.ErrProtocol, c.name)
		}
	}
	if err := a.start(); err != nil {
		return err
	}
	return a.chunks.Flush()
}
