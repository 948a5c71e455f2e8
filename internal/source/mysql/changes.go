package mysql

import (
	"cmp"
	"context"
	"encoding/binary"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/value/headers"
	"github.com/ledgerfold/ledgerfold/internal/value/primarykey"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
	"github.com/ledgerfold/ledgerfold/segments"
)

// chunkBytes returns the size of the JSON of a chunk. Most chunks are then one batch.
func (r *importer) chunkBytes() int { return int(min(maxChunkBytes, r.Run.SegmentBytes()/16)) }

func (r *importer) batchRule() batchRule {
	return batchRule{r.Batching(), int(min(r.Memory.IncompressibleBytes()/2, maxChunkBytes))}
}

// eachChunk passes the changes of a log to take, without the transactions for which has is true. work follows their spelling on
// another goroutine.
func (r *importer) eachChunk(log *changeLog, has func(*changeHeader) bool, work func(*chunk), take func(*chunk) error) error {
	chunks := database.NewChunks(func(c *chunk) error {
		defer c.reset()
		return take(c)
	})
	defer chunks.Close()
	layout, mostBytes := r.layout, r.chunkBytes()
	start := func() error {
		return chunks.Start(func(c *chunk) {
			c.spellChanges(layout, log)
			work(c)
		})
	}
	for message, err := range log.queue.All() {
		if err != nil {
			return err
		}
		h, _ := cutHeader(message)
		if has(&h) {
			continue
		}
		c := chunks.Filling
		c.data = append(binary.AppendUvarint(c.data, uint64(len(message))), message...)
		c.count += h.count
		if len(c.data)+c.count*layout.nameBytes < mostBytes {
			continue
		}
		if err := start(); err != nil {
			return err
		}
		if len(message) > maxChunkBytes { // large rows go one at a time
			if err := chunks.Flush(); err != nil {
				return err
			}
		}
	}
	if err := start(); err != nil {
		return err
	}
	return chunks.Flush()
}

// addChanges adds those of a log. With moves, it leaves out what the cursor has, moves the cursor along, and can pause.
func (r *importer) addChanges(ctx context.Context, log *changeLog, moves bool) error {
	from, rule := r.cursor, r.batchRule()
	has := func(h *changeHeader) bool { return moves && from.position.Has(r.feed.sequence.At(h.txn)) }
	work := func(c *chunk) { c.makeRuns(rule) }
	adder := changeAdder{importer: r, moves: moves}
	if moves && from.isInside {
		adder.partial, adder.stored = from.Last, from.Rows
	}
	return r.eachChunk(log, has, work, func(c *chunk) error { return adder.addChunk(ctx, c) })
}

// changeAdder adds chunks of changes.
type changeAdder struct {
	*importer
	moves bool

	// The topic has the first changes of one transaction. So many of them are yet to be passed.
	partial stamp
	stored  int64
}

// enter moves the cursor before a change.
func (a *changeAdder) enter(row *chunkRow) {
	a.advanceTime(row.micros)
	if !a.moves || (a.hasTxn && a.txn == row.txn) {
		return
	}
	a.txn, a.hasTxn, a.hasMoved = row.txn, true, true
	a.cursor.Last, a.cursor.Rows, a.cursor.isInside = stamp{a.feed.sequence.At(row.txn), row.stamp}, 0, true
	if a.cursor.Last == a.partial {
		a.cursor.Rows = a.stored
	}
}

// pass moves the cursor behind it.
func (a *changeAdder) pass() {
	if a.moves {
		a.cursor.Rows++
	}
}

func (a *changeAdder) addChunk(ctx context.Context, c *chunk) error {
	from := 0
	for i := range c.runs {
		r := &c.runs[i]
		rows := c.rows[from:r.end]
		from = r.end
		if a.stored > 0 {
			r.why = record.PartlyStored
		}
		if r.why == "" {
			isTaken, err := a.addBatch(ctx, r, rows)
			if err != nil {
				return err
			}
			if isTaken {
				continue
			}
		} else {
			a.Because(r.why)
		}
		for i := range rows {
			if err := a.addChange(ctx, c, &rows[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

// addChange is the definition of what a change adds. An update of the key is a delete and an insert.
func (a *changeAdder) addChange(ctx context.Context, c *chunk, row *chunkRow) error {
	a.enter(row)
	if a.stored > 0 && a.cursor.Last == a.partial {
		a.stored--
		return nil
	}
	err := a.NextStep(ctx, a.moves)
	key, oldKey, value := c.bytes(row.key), c.bytes(row.oldKey), c.bytes(row.value)
	var bad *format.Error
	if value != nil {
		bad = cmp.Or(row.bad, a.WhyBad(key, value))
	}
	switch {
	case err != nil, key == nil:
	case value == nil:
		err = a.AddDelete(ctx, key)
	case bad != nil && oldKey != nil:
		err = a.AddDelete(ctx, oldKey)
		if err == nil {
			err = a.Refuse(ctx, key, value, bad)
		}
	case bad != nil:
		err = a.Refuse(ctx, key, value, bad)
	case oldKey != nil:
		err = a.AddMove(ctx, oldKey, key, value, nil)
	default:
		err = a.Add(ctx, key, value, nil)
	}
	if err == nil {
		a.pass()
	}
	return err
}

// addBatch is addChange for the rows of a run. If it reports false, it has added nothing.
func (a *changeAdder) addBatch(ctx context.Context, r *run, rows []chunkRow) (isTaken bool, _ error) {
	a.enter(&rows[0]) // the import can pause here, and the appender can commit
	if a.moves && a.IsTimeToPause() {
		return false, database.ErrPaused
	}
	h := headers.Columns{Deletes: make([]bool, len(rows)), Events: make([]int64, len(rows)), Deleter: primarykey.Deleter, Txn: a.BatchTxn()}
	time, valueBytes := int64(a.cursor.EventTime), 0
	for i := range rows {
		time = max(time, rows[i].micros/1000)
		h.Events[i], h.Deletes[i] = time, rows[i].value == shred.NoValue
		valueBytes += int(rows[i].value.To - rows[i].value.From)
	}
	batch := segments.NewBatchWith(len(rows), r.values, &r.keys, &h)
	r.values = nil
	if isTaken, err := a.AddBatch(ctx, batch, len(rows), valueBytes); !isTaken {
		return false, err
	}
	for i := range rows {
		a.enter(&rows[i])
		a.pass()
	}
	for i := 0; i < len(rows) && a.Start.ErasedIn > 0; i++ {
		if err := a.EndErasure(ctx, r.keys.Text(i)); err != nil {
			return true, err
		}
	}
	return true, ctx.Err()
}
