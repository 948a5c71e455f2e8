package logical

import (
	"cmp"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/internal/source/database"
)

// earlyDecoding decodes sections while the stream goes on. Postgres decodes its log on one core, and more slowly than we read it, so this
// time is otherwise lost.
//
// Nothing can be added to a topic yet, because the plan of an import depends on the whole window: a later change can show that the table
// needs a repair, or that the server has another history. Runs do not depend on the plan. They are only a cache, so a section is left to
// its import if all workers are busy, or if the runs so far fill their share of the memory. A temporary file could hold them all, but
// would add about a third to the CPU time of the decoding, and compete with the spool for the disk.
type earlyDecoding struct {
	workers  chan struct{} // has an element for each section that is being decoded
	running  sync.WaitGroup
	sections []*section // that were started

	mostBytes int64 // 0 after giveUp
	bytes     atomic.Int64
}

// newEarlyDecoding takes the memory limit of the process, or 0 if it has none. The runs get as much of it as a segment.
func newEarlyDecoding(maxMemory int64) *earlyDecoding {
	most := int64(128 << 20)
	if maxMemory > 0 {
		most = min(most, maxMemory/8)
	}
	return &earlyDecoding{mostBytes: most, workers: make(chan struct{}, sectionsAtOnce(most))}
}

// maxMemory returns the limit of the process. A cycle gives Env.MaxMemory only to its imports.
func (f *feed) maxMemory() int64 { return cmp.Or(f.Pass.Env.MaxMemory, f.Pass.Env.Topics.MaxMemory) }

// decodeEarly makes the lane of a table decode its sections as they end. It assumes that the import will have the settings that the
// topic has now, the columns to drop that the options name, and all of the memory. The import checks that with agreesWith and takes.
func (t *table) decodeEarly(e *earlyDecoding) {
	o := appender.Options{MaxMemory: t.feed.maxMemory()}
	batching := rows.Batching{Setting: t.Settings.BatchBytes, MostBytes: appender.BatchBytes(t.Settings, &o)}
	decoder, _ := t.newRunDecoder(batching, t.GivenDrop)
	if decoder == nil {
		return
	}
	t.lane.earlyDecoder = decoder
	t.lane.decodeEarly = func(s *section, buffered database.Framed) { e.start(decoder, s, buffered) }
}

// agreesWith reports whether d would have made the same columns as another decoder, which has ended its work.
func (d *runDecoder) agreesWith(other *runDecoder) bool {
	for message, l := range other.layouts {
		if !reflect.DeepEqual(l, d.layoutOf([]byte(message))) {
			return false
		}
	}
	return d.batching.Setting == other.batching.Setting
}

// takes reports whether the runs of another decoder are small enough. Topics that are imported at the same time share the memory.
func (d *runDecoder) takes(runs []run) bool {
	return !slices.ContainsFunc(runs, func(r run) bool { return r.batchBytes > d.batching.MostBytes })
}

// start never makes the stream wait. buffered is the messages of the section's last chunk, or empty. It is valid during the call.
func (e *earlyDecoding) start(d *runDecoder, s *section, buffered database.Framed) {
	if s.isLarge() || e.bytes.Load() >= e.mostBytes {
		return
	}
	select {
	case e.workers <- struct{}{}:
	default:
		return
	}
	e.sections = append(e.sections, s)
	decoded := decodedSection{section: s}
	if s.Chunks() == 1 && len(buffered) > 0 {
		decoded.data = sectionRooms.Get().(*database.Framed)
		*decoded.data = append((*decoded.data)[:0], buffered...)
	}
	e.running.Go(func() {
		defer func() { <-e.workers }()
		defer decoded.release()
		decoded.decode(d) // after an error there are no runs, and the import reports it
		for _, r := range decoded.runs {
			e.bytes.Add(r.memoryBytes())
		}
		s.early, decoded.runs = decoded.runs, nil
	})
}

// wait returns when no section is being decoded. Until then, the table and the catalog must not change.
func (e *earlyDecoding) wait() { e.running.Wait() }

// giveUp drops all runs, and makes no more.
func (e *earlyDecoding) giveUp() {
	e.wait()
	for _, s := range e.sections {
		s.early = nil
	}
	e.sections, e.mostBytes = nil, 0
}
