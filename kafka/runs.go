package kafka

import (
	"context"
	"runtime"

	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/decode/plain"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/internal/util/ahead"
	"github.com/ledgerfold/ledgerfold/segments"
)

// The merge can run ahead of the appender. It then collects plain records in runs, of which other goroutines make column batches. The
// records of a run that is too short for a batch, or whose batch is not taken, go to the appender one by one.
//
//	appender <- | run | run | run | next step <- queues of the cursors

// runs is the part of a merger that is ahead of the appender.
type runs struct {
	list   []*run
	making *ahead.Pool[appender.Offer] // has a job for each run that is full

	// The outcome of the step behind the last run, which Next returns after that.
	hasStep bool
	stepErr error

	isTaken bool           // Next has returned the first record of the first run
	free    []*queueMemory // that no run refers to any more

	retired, mostRetired int64 // bytes of the memories in all runs
	lastLength           int   // records of the run that was collected last
}

// run is some plain records in the order of the merge.
type run struct {
	records []placed
	isFull  bool // so it has a job, until that is awaited
	offer   appender.Offer

	retired []*queueMemory // that this run is the last to refer to
}

// placed is a record with its partition.
type placed struct {
	*queued
	from *cursor
}

// placeBytes is about what the properties of a record's place add to Message.Bytes.
const placeBytes = 72

// PeekBatch offers the next records as a batch, whose Lines are not set. b is the same in each call.
func (m *merger) PeekBatch(b rows.Batching) appender.Offer {
	r := &m.runs
	r.passTaken()
	for (!r.hasStep || (r.stepErr == nil && m.isPlain(b))) && len(r.list) <= min(runtime.GOMAXPROCS(0), maxRunsAhead) && m.mayRetire() {
		m.collect(b)
	}
	if len(r.list) == 0 {
		return appender.Offer{Why: record.OddMessage}
	}
	first := r.list[0]
	if first.isFull {
		first.offer, first.isFull = r.awaitOffer(), false
	}
	return first.offer
}

// maxRunsAhead bounds the memory of runs on a machine with many cores.
const maxRunsAhead = 4

// mayRetire reports whether the runs may keep more queues in memory. The limit is in bytes.
func (m *merger) mayRetire() bool { return m.runs.retired <= m.runs.mostRetired }

// TakeBatch passes over the batch that PeekBatch has just returned, whose Rows become the caller's.
func (m *merger) TakeBatch() { m.runs.dropFirst() }

// isPlain reports whether the record of the last step can be in a batch.
func (m *merger) isPlain(b rows.Batching) bool {
	return m.waiting[0].queue[0].CanBeInBatch(b.MostBytes)
}

// collect adds a run, unless the next record is not plain.
func (m *merger) collect(b rows.Batching) {
	r := &m.runs
	if !r.hasStep {
		r.hasStep, r.stepErr = true, m.step(m.fetchCtx)
	}
	if r.stepErr != nil || !m.isPlain(b) {
		return
	}
	next := &run{offer: appender.Offer{Why: record.ShortRun}, records: make([]placed, 0, r.lastLength+r.lastLength/8)}
	r.list = append(r.list, next)
	most := plain.FullBytes(b, m.waiting[0].queue[0].Value)
	var size int64
	var alike plain.Run
	for size < most && r.stepErr == nil && m.isPlain(b) && m.mayRetire() {
		c := m.waiting[0]
		q := &c.queue[0]
		if !alike.Join(&q.Record) {
			break
		}
		next.records = append(next.records, placed{q, c})
		size += q.Bytes() + placeBytes
		r.stepErr = m.step(m.fetchCtx)
	}
	r.lastLength = len(next.records)
	// The rows of a short run are better joined with their neighbours in a block.
	next.isFull = size >= most/2
	if next.isFull {
		records := next.records
		r.making.Start(0, func() appender.Offer { return offerOf(records, alike, b.Setting) })
	}
}

// offerOf makes a batch of the records that have joined a run, for a topic with a setting of batch_bytes.
func offerOf(records []placed, alike plain.Run, setting int64) (offer appender.Offer) {
	var maker messageMaker
	at := func(row int, message *segments.Message) *plain.Record {
		maker.setMessage(message, records[row])
		return &records[row].Record
	}
	offer.ColumnBatch, offer.Why = alike.Batch(len(records), at, setting)
	return offer
}

func (r *runs) awaitOffer() appender.Offer {
	defer r.making.Release()
	offer, _ := r.making.First()
	return offer
}

// next returns the first record of the runs, or false if there is none. It stays the first until the next call.
func (r *runs) next() (placed, bool) {
	r.passTaken()
	if len(r.list) == 0 {
		return placed{}, false
	}
	first := r.list[0]
	if first.isFull {
		first.offer = r.awaitOffer()
	}
	if first.offer.ColumnBatch != nil {
		first.offer.Rows.Release()
	}
	first.offer.ColumnBatch, first.isFull, r.isTaken = nil, false, true
	return first.records[0], true
}

func (r *runs) passTaken() {
	if !r.isTaken {
		return
	}
	first := r.list[0]
	first.records, r.isTaken = first.records[1:], false
	if len(first.records) == 0 {
		r.dropFirst()
	}
}

func (r *runs) dropFirst() {
	r.free = append(r.free, r.list[0].retired...)
	for _, memory := range r.list[0].retired {
		r.retired -= memory.heldBytes()
	}
	r.list[0] = nil
	r.list = r.list[1:]
}

// retire takes the memory of a queue that the merge has passed, which runs may refer to. It can be nil.
func (r *runs) retire(used *queueMemory) {
	switch {
	case used == nil:
	case len(r.list) == 0:
		r.free = append(r.free, used)
	default:
		last := r.list[len(r.list)-1]
		last.retired = append(last.retired, used)
		r.retired += used.heldBytes()
	}
}

// freeMemory returns memory in which a cursor can queue records.
func (r *runs) freeMemory() *queueMemory {
	if len(r.free) == 0 {
		return new(queueMemory)
	}
	unused := r.free[len(r.free)-1]
	r.free = r.free[:len(r.free)-1]
	return unused
}

// firstOffsets returns the offset of the first record that each partition has in the runs, and the first of all these records, or nil.
func (r *runs) firstOffsets() (offsets map[*cursor]int64, first *queued) {
	offsets = make(map[*cursor]int64)
	for _, run := range r.list {
		for _, p := range run.records {
			if first == nil {
				first = p.queued
			}
			if _, isKnown := offsets[p.from]; !isKnown {
				offsets[p.from] = p.offset
			}
		}
	}
	return offsets, first
}

// takeStep returns the outcome of the merge's next step, which it may have made already.
func (m *merger) takeStep(ctx context.Context) error {
	if r := &m.runs; r.hasStep {
		r.hasStep = false
		return r.stepErr
	}
	return m.step(ctx)
}
