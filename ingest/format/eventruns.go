package format

import (
	"bytes"

	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
)

// Some events have to be read alone in a file that is in good order: heartbeats, and updates that take unsent columns from an earlier row.
// They divide their chunk, and each run of events between them is tried as a chunk of its own:
//
//	| run: a batch | odd | short run | odd | run: a batch |
//	               '--- one by one --------'
//
// A try finds all odd events of the kind at which it fails, so a line is tried at most a few times. Most unsent columns are found in the text,
// before any try.

// oddRows are the rows of a chunk that have to be read one by one, in order, and the reason for the first.
type oddRows struct {
	rows []int
	why  record.Reason
}

func (o *oddRows) add(row int, why record.Reason) {
	if len(o.rows) == 0 {
		o.why = why
	}
	o.rows = append(o.rows, row)
}

// leastRunRows is how many events are worth a batch, unless that is more than a quarter of their chunk. A batch is a block of its segment,
// and small blocks compress badly.
const leastRunRows = 512

// decodeRuns returns a batch of all lines, or their rows.Stretches, or the reason why none of them is in a batch. A run needs so many rows.
func (d *eventBatchDecoder) decodeRuns(chunk rows.LineChunk, decoder *eventDecoder, leastRows int) (rows.Batch, record.Reason) {
	odd := findUnsent(chunk.Text(), decoder)
	if len(odd.rows) == 0 {
		batch, why := d.decodeWhole(chunk, decoder, &odd)
		if len(odd.rows) == 0 {
			return batch, why
		}
	}

	var stretches rows.Stretches
	lines, done := chunk.Lines(), 0
	skipTo := func(end int) {
		if done < end {
			stretches = append(stretches, rows.Stretch{Chunk: chunk.Cut(end - done), Why: odd.why})
		}
		done = end
	}
	from, hasBatch := 0, false
	for _, end := range append(odd.rows, lines) {
		if end-from >= leastRows {
			skipTo(from)
			run := chunk.Cut(end - from)
			batch, why := d.decodeRuns(run, decoder, leastRows)
			stretches, hasBatch, done = stretches.With(run, batch, why), hasBatch || batch != nil, end
		}
		from = end + 1
	}
	if !hasBatch {
		return nil, odd.why
	}
	skipTo(lines)
	return stretches, ""
}

// findUnsent returns the lines whose rows lack columns. It may miss those that have escapes.
func findUnsent(text []byte, decoder *eventDecoder) (odd oddRows) {
	unsent := decoder.unsent
	for row := 0; ; row++ {
		at := unsent.find(text)
		if at < 0 {
			return odd
		}
		begin := bytes.LastIndexByte(text[:at], '\n') + 1
		row += bytes.Count(text[:begin], []byte("\n"))
		line, rest, _ := bytes.Cut(text[begin:], []byte("\n"))
		if unsent.isWrittenIn(jsonscan.MaskNumbers(rowOfLine(line, decoder.isUnwrapped))) {
			odd.add(row, record.UnsentColumns)
		}
		text = rest
	}
}
