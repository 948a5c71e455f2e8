package logical

import (
	"context"
	"runtime"
	"sync"

	input "github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/util/ahead"
	"github.com/ledgerfold/ledgerfold/internal/value/headers"
	"github.com/ledgerfold/ledgerfold/internal/value/primarykey"
	"github.com/ledgerfold/ledgerfold/segments"
)

// decodedSection is a section with its runs, which waits for its turn.
type decodedSection struct {
	*section
	runs []run
	data *database.Framed // nil until the messages are needed
	err  error
}

var sectionRooms = sync.Pool{New: func() any { return new(database.Framed) }}

// messages returns those of the section, and reads them at the first call.
func (s *decodedSection) messages() (database.Framed, error) {
	if s.data == nil {
		s.data = sectionRooms.Get().(*database.Framed)
		s.err = s.Load(s.data)
	}
	return *s.data, s.err
}

// decode sets the runs, or the error.
func (s *decodedSection) decode(d *runDecoder) {
	if data, err := s.messages(); err == nil {
		s.runs = d.decode(s.relations, data)
	}
}

func (s *decodedSection) release() {
	releaseRuns(s.runs)
	if s.data != nil {
		sectionRooms.Put(s.data)
	}
}

// sectionsAtOnce returns how many sections may be decoded at the same time. They then take about as much memory as a segment of a size.
func sectionsAtOnce(segmentBytes int64) int {
	const bytesOfEach = 6 * sectionBytes // as it came, as JSON and in columns
	return max(1, min(runtime.GOMAXPROCS(0), 8, int(segmentBytes/bytesOfEach)))
}

// addSections adds the changes of the lane. Other goroutines decode the next sections meanwhile, unless that was done while they arrived.
func (a *changeAdder) addSections(ctx context.Context) error {
	decoder, why := a.newRunDecoder(a.Batching(), a.Drop)
	if decoder == nil {
		a.Because(why)
		return a.addEach(ctx, a.lane.queue.All())
	}
	usesEarly := a.lane.earlyDecoder != nil && decoder.agreesWith(a.lane.earlyDecoder)
	decoding := ahead.NewPool[*decodedSection]()
	defer decoding.Close()
	start := func(s *decodedSection) {
		if usesEarly && decoder.takes(s.early) {
			s.runs = s.early
		}
		s.early = nil // the batches take over their memory
		decoding.Start(0, func() *decodedSection {
			if s.runs == nil && !s.isLarge() { // the memory may hold only one large message
				s.decode(decoder)
			}
			return s
		})
	}

	sections, started := a.lane.allSections(), 0
	for i := range sections {
		for ; started < min(len(sections), i+1+sectionsAtOnce(a.Run.SegmentBytes())); started++ {
			start(&decodedSection{section: sections[started]})
		}
		s, _ := decoding.First()
		decoding.Release()
		if err := a.addSection(ctx, s); err != nil {
			return err
		}
	}
	return nil
}

func (a *changeAdder) addSection(ctx context.Context, s *decodedSection) error {
	defer s.release()
	if s.err != nil {
		return s.err
	}
	if s.isLarge() {
		a.Because(input.LargeRows)
		return a.addEach(ctx, s.All())
	}
	end := 0
	for i := range s.runs {
		r := &s.runs[i]
		end += r.bytes
		isTaken, err := a.addBatch(ctx, r)
		if err != nil {
			return err
		}
		if isTaken {
			continue
		}
		data, err := s.messages()
		if err != nil {
			return err
		}
		if err := a.addEach(ctx, data[end-r.bytes:end].All()); err != nil {
			return err
		}
	}
	return nil
}

// addBatch is addEach for the messages of a run. If it reports false, it has added nothing, and has told the appender why.
func (a *changeAdder) addBatch(ctx context.Context, r *run) (isTaken bool, _ error) {
	count, begins, place := len(r.deletes), r.begins, a.change.changePlace
	if len(begins) > 0 && begins[0].row == 0 {
		place.commit, place.number = begins[0].commit, 0
	}
	why := r.why
	switch {
	case why != "":
	case !a.isNew(&place):
		why = input.PartlyStored
	case a.reinserts.isBefore(place.index + uint64(count)):
		why = input.Reinserted
	}
	if why != "" {
		a.Because(why)
		return false, nil
	}

	// The import can pause before the batch, and the appender can commit there.
	place.moveBefore(&a.Cursor, &a.previous)
	if a.IsTimeToPause() {
		return false, database.ErrPaused
	}

	h := headers.Columns{Deletes: r.deletes, Events: make([]int64, count), Txn: a.BatchTxn()}
	if a.ProvesDeletes() {
		h.Deleter = primarykey.Deleter
	}
	cursor, previous := a.Cursor, a.previous
	for row := range count {
		if len(begins) > 0 && begins[0].row == row {
			place.commit, place.number = begins[0].commit, 0
			begins = begins[1:]
		}
		place.moveBefore(&cursor, &previous)
		h.Events[row] = int64(cursor.EventTime)
		place.number++
		place.index++
	}

	valueBytes := 0
	if r.values != nil {
		valueBytes = r.values.Bytes()
	}
	batch := segments.NewBatchWith(count, r.values, &r.keys, &h)
	r.values = nil
	if isTaken, err := a.AddBatch(ctx, batch, count, valueBytes); !isTaken {
		return false, err
	}
	a.Cursor, a.previous, a.change.changePlace = cursor, previous, place
	if err := a.noteKeys(ctx, r); err != nil {
		return true, err
	}
	return true, ctx.Err()
}

// noteKeys does for the keys of a batch what addKeyed and take do for one. Most imports need neither.
func (a *changeAdder) noteKeys(ctx context.Context, r *run) error {
	if len(a.filled) == 0 && a.Start.ErasedIn == 0 {
		return nil
	}
	for row, isDelete := range r.deletes {
		key := r.keys.Text(row)
		a.checkFilled(key, nil)
		if a.Start.ErasedIn == 0 || (isDelete && !a.ProvesDeletes()) {
			continue
		}
		if err := a.EndErasure(ctx, key); err != nil {
			return err
		}
	}
	return nil
}
