// Package checkpoints records how far a cursor had come at each erasure of its topic. A resync reads old records again, and must
// tell those that were erased from those that the source has sent since.
//
// An erasure cannot visit the cursors of a million files. So a cursor adds a checkpoint itself, when it first moves after an erasure.
// One that has not moved since stands where it stood. The text of the checkpoints is a list of VERSION:LINES, in order:
//
//	7:0 12:340    the input was begun after the erasure of version 7; at those from 8 to 12 it had 340 lines
package checkpoints

import (
	"fmt"
	"slices"
	"strings"
)

// Unknown stands for a count that was lost.
const Unknown = -1

// most bounds the checkpoints of a cursor that never ends, such as that of a partition.
const most = 64

type checkpoint struct {
	erasedIn uint64
	lines    int64
}

func parse(text string) (all []checkpoint) {
	for word := range strings.FieldsSeq(text) {
		var c checkpoint
		if _, err := fmt.Sscanf(word, "%d:%d", &c.erasedIn, &c.lines); err == nil {
			all = append(all, c)
		}
	}
	return all
}

func format(all []checkpoint) string {
	words := make([]string, len(all))
	for i, c := range all {
		words[i] = fmt.Sprintf("%d:%d", c.erasedIn, c.lines)
	}
	return strings.Join(words, " ")
}

// Advance returns the checkpoints of a cursor that is about to move on from a count of lines. erasedIn is the version of the topic's
// last erasure, or 0.
func Advance(text string, erasedIn uint64, lines int64) string {
	if erasedIn == 0 {
		return text
	}
	all := parse(text)
	if len(all) > 0 && all[len(all)-1].erasedIn >= erasedIn {
		return text
	}
	if len(all) == most {
		all = slices.Delete(all, 1, 2) // the first one may say that the whole input is new
		all[1].lines = Unknown
	}
	return format(append(all, checkpoint{erasedIn, lines}))
}

// LinesAt returns the lines that a cursor had at the erasure of a version, or Unknown. now is how many it has.
func LinesAt(text string, erasedIn uint64, now int64) int64 {
	for _, c := range parse(text) {
		if c.erasedIn >= erasedIn {
			return c.lines
		}
	}
	return now
}

// Rewritten returns the checkpoints of a file whose lines may have moved. Only the beginning of the file is still known.
func Rewritten(text string) string {
	all := parse(text)
	for i := range all {
		if all[i].lines != 0 {
			all[i].lines = Unknown
		}
	}
	return format(all)
}
