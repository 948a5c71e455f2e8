package backfill

import (
	"cmp"
	"math"

	"github.com/dustin/go-humanize"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// Estimate is what a backfill is expected to take. It follows from the size of the source and its first rows, and assumes that each row
// has a key of its own.
type Estimate struct {
	Rows int64 `json:"rows"`

	// Gets and Puts count the requests of all steps, to the store and to a bucket of the source. As in S3's prices, each part of an upload
	// and each listing is a PUT.
	Gets int64 `json:"gets"`
	Puts int64 `json:"puts"`

	// DiskBytes is the size of the temporary files of one resolve task. A task with less room makes more requests.
	DiskBytes int64 `json:"disk_bytes"`
}

// load is the size of a backfill. Its methods are a model of the requests, which `bench backfill-requests` compares with real ones.
type load struct {
	rows, splits, inputs, tasks float64
	rowBytes, storedBytes       float64 // of all rows, before and after they are encoded
	keyBytes                    float64 // that the hash round passes on
	segmentBytes, blockBytes    float64 // the settings of the topic
}

const (
	partBytes = 8 << 20 // of an upload, and of a large read

	// A process holds about this much for each segment of the backfill, and the commit for each of its files.
	heldBySegment, heldByInput = 6 << 10, 3 << 10
)

// estimate also warns if the tasks have too little memory. sample has the segments of the first rows.
func (w *Work) estimate(d *source.Division, sample []manifest.Segment) Estimate {
	l := w.loadOf(d, sample)
	memory := float64(cmp.Or(w.Memory, defaultMemory))
	enough := memory
	for !l.suits(enough) && enough < 1<<40 {
		enough *= 2
	}
	if enough > memory {
		w.env.Inputs.Log.Warn("the tasks have little memory for a backfill of this size; make a plan with more, and give it to the tasks and the commit",
			"topic", w.topic.Name(), "max_memory", humanize.IBytes(uint64(memory)), "advised", humanize.IBytes(uint64(enough)))
	}
	return Estimate{
		Rows: int64(l.rows), DiskBytes: int64(l.keyBytes / l.tasks),
		Gets: d.Reads + int64(l.rowGets(memory)+l.exchangeGets(memory)), Puts: int64(l.puts(memory)),
	}
}

func (w *Work) loadOf(d *source.Division, sample []manifest.Segment) load {
	const usualRowBytes = 100
	settings := w.base.Settings
	l := load{
		rows: float64(cmp.Or(d.Rows, w.Plan.Bytes/usualRowBytes)), splits: float64(w.Plan.Splits), tasks: float64(w.Plan.Tasks),
		segmentBytes: float64(settings.SegmentBytes), blockBytes: float64(settings.BatchBytes),
	}
	for _, s := range d.Splits {
		l.inputs += float64(s.Ledgers)
	}
	var rows, rowBytes, storedBytes float64
	for _, s := range sample {
		rows += float64(s.Info.Counts.Rows())
		rowBytes += float64(s.RowBytes)
		storedBytes += float64(s.Info.Bytes)
	}
	l.rowBytes, l.storedBytes = float64(w.Plan.Bytes), float64(w.Plan.Bytes)
	if rows > 1 {
		l.rowBytes = rowBytes / rows * l.rows
		l.storedBytes = min(storedBytes/rows*l.rows, l.rowBytes)
	}
	l.keyBytes = 24 * l.rows
	if settings.EventTimeOrder {
		l.keyBytes = 36 * l.rows
	}
	if settings.Fold == manifest.FoldAll {
		l.keyBytes = 0
	}
	return l
}

// suits reports whether some memory holds the lists of the backfill, and passes its keys on with fewer requests than its rows take.
func (l load) suits(memory float64) bool {
	holdsLists := l.segments(memory)*heldBySegment <= memory/4 && l.inputs*heldByInput <= memory
	hasFewRuns := l.runs(memory) <= 2*l.tasks || l.exchangeGets(memory) <= l.rowGets(memory)
	return holdsLists && hasFewRuns
}

func (l load) segments(memory float64) float64 {
	return l.splits + l.storedBytes/min(l.segmentBytes, memory/5)
}

// steps counts the processes and the splits, each of which opens the topic or the plan.
func (l load) steps() float64 { return 2 + 4*l.tasks + l.splits }

// runs counts the files of the hash round; see compactor/shuffle.go.
func (l load) runs(memory float64) float64 { return max(l.tasks, math.Ceil(l.keyBytes/(memory/4))) }

// winnerFiles counts those of the resolve round.
func (l load) winnerFiles(memory float64) float64 { return l.tasks + 8*l.rows/min(memory/8, 256<<20) }

// rowGets counts the reads of checkpoints and segments. The hash round reads the keys of each block, unless the segments are so small that
// it reads them whole. The write round reads most blocks again if their rows have been replaced, and else large ranges.
func (l load) rowGets(memory float64) float64 {
	const perStep, perSegment, smallMemory = 20, 10, 128 << 20
	gets := perStep*l.steps() + perSegment*l.segments(memory) + l.storedBytes/readBytes(memory)
	if memory < smallMemory {
		return gets
	}
	blockRows := min(8192, memory/(32<<10))
	return gets + 1.5*max(l.rows/blockRows, l.rowBytes/(4*l.blockBytes))
}

func readBytes(memory float64) float64 { return min(memory/16, partBytes) }

// exchangeGets counts the reads between the rounds. Each task locates its sections of each file, and then reads them.
func (l load) exchangeGets(memory float64) float64 {
	if l.keyBytes == 0 {
		return 0
	}
	return 2*l.tasks*(l.runs(memory)+l.winnerFiles(memory)) + 2*l.keyBytes/readBytes(memory)
}

// puts counts listings, checkpoints, and for each segment the rows, two indexes and a file of the table.
func (l load) puts(memory float64) float64 {
	const perStep, perSegment, inputsInNode = 12, 5, 30
	uploads := (2*l.storedBytes + 2*l.keyBytes) / partBytes
	return perStep*l.steps() + perSegment*l.segments(memory) + l.runs(memory) + uploads + l.inputs/inputsInNode
}
