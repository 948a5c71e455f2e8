package compactor

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/segments"
)

// TestWhatIsMoved compacts originals of which more or less is left. Segments have 1 KiB,
// and the values a, b and so on are small, A, B and so on are large.
func TestWhatIsMoved(t *testing.T) {
	for _, c := range []struct {
		settings  string
		originals string // of each its keys
		want      string
	}{
		{"", "Ab", "moved"},
		{"", "a", "moved"}, // written again, it would be as small
		{"", "aa", "written"},
		{"", "aBa", "moved-1"},
		{"", "aA", "written"},
		{"max_dead_share=1", "aaA", "moved-2"},
		{"max_dead_share=0", "aBa", "written"},
		{"max_dead_share=0", "aB", "moved"},
		{"keyless=drop", "_A", "written"},
		{"keyless=drop", "_Ab", "moved-1"},

		{"", "a b", "written"},
		{"", "A b", "moved moved"},
		{"", "a B c", "moved moved moved"},
		{"", "a b C d e f G h", "written moved written moved moved"},
		{"", "a a a", "empty moved"},
		{"", "a B a C", "empty moved moved moved"},
	} {
		w := newWorld(t, append(strings.Fields(c.settings), "segment_bytes=1KiB", "batch_bytes=1KiB")...)
		for ledger, keys := range strings.Fields(c.originals) {
			var b strings.Builder
			for entry, key := range keys {
				value := "1"
				if 'A' <= key && key <= 'Z' {
					value = long
				}
				fmt.Fprintf(&b, "%d:%d %s=%s\n", ledger, entry, strings.Trim(strings.ToLower(string(key)), "_"), value)
			}
			w.add(b.String())
		}
		r := w.run()
		var got []string
		var moved Moved
		for _, s := range testtopic.Tier(w.Head().Compacted).All() {
			switch deleted := s.Info.Counts.Rows() - s.LiveRows(); {
			case s.Object == "":
				got = append(got, "empty")
			case !s.Moved:
				got = append(got, "written")
			case deleted > 0:
				got = append(got, fmt.Sprintf("moved-%d", deleted))
			default:
				got = append(got, "moved")
			}
			if s.Moved {
				moved.add(Moved{1, s.LiveRows(), s.Info.Bytes})
			}
		}
		if text := strings.Join(got, " "); text != c.want || r.Moved != moved {
			t.Errorf("%s %s: %s, and the run says %+v; want %s", c.settings, c.originals, text, r.Moved, c.want)
		}
		w.verify()
	}
}

// An original of which the run folds only a part is copied, at either end: the run does not
// know its other rows.
func TestAnOriginalAcrossTheHorizonIsCopied(t *testing.T) {
	w := newWorld(t, "segment_bytes=4KiB", "batch_bytes=1KiB")
	large := long + long + long + long
	w.add("1:0 a=" + large + "\n1:1 b=1 txn=1,1\n1:2 c=" + long)
	if r := w.run(); r.Moved.Segments != 0 || r.Horizon != segments.At(1, 0) {
		t.Fatalf("moved %+v through %s", r.Moved, r.Horizon)
	}
	w.add("1:3 commit txn=1,1\n1:4 d=" + large + "\n1:5 e=1")
	r := w.run()
	m := w.Head()
	if last := testtopic.Tier(m.Compacted).All()[len(testtopic.Tier(m.Compacted).All())-1]; r.Moved.Segments != 1 || !last.Moved || last.Range.After != segments.At(1, 2) {
		t.Errorf("moved %+v, last %+v", r.Moved, last)
	}
	w.want("1:0 a="+large, "1:1 b=1 txn=1,1", "1:2 c="+long, "1:4 d="+large, "1:5 e=1")
}

// A file that was moved stays when its original is trimmed, its aborted transaction is
// forgotten, and a collection deletes what no version names; until it is written again.
func TestAMovedFileOutlivesItsOriginal(t *testing.T) {
	w := newWorld(t, "segment_bytes=2KiB", "batch_bytes=1KiB", "retention=0s")
	w.add("1:0 a=1 txn=1,1\n1:1 b="+long+long+"\n1:2 c=1 txn=1,2\n1:3 d=1\n1:4 e\n1:5 f=1\n1:6 g=1\n1:7 abort txn=1,1\n1:8 commit txn=1,2", "2:0 z=1")
	w.run()
	file := testtopic.Tier(w.Head().Compacted).All()[0]
	want := w.rows()
	_, err := Trim(t.Context(), w.Topic.Topic, w.job())
	w.Must(err)
	w.add("2:1 y=1")
	w.collect()
	if m := w.Head(); !file.Moved || testtopic.Tier(m.Originals).All()[0].Object == file.Object {
		t.Fatalf("moved: %v, and %d originals are left", file.Moved, len(testtopic.Tier(m.Originals).All()))
	}
	w.want(want...)

	w.add("2:2 b=2\n2:3 d=2\n2:4 f=2")
	w.Now = w.Now.Add(time.Second)
	w.run()
	for range 2 { // the base of replays has the file until it has passed the last compaction
		_, err = Trim(t.Context(), w.Topic.Topic, w.job())
		w.Must(err)
	}
	w.collect()
	if _, err := w.OpenSegment(t.Context(), file); err == nil {
		t.Error("the moved file is still there")
	}
	w.want("1:2 c=1 txn=1,2", "1:4 e", "1:6 g=1", "2:0 z=1", "2:1 y=1", "2:2 b=2", "2:3 d=2", "2:4 f=2")
}

// Segments end at their size and between entries, and cover the range without a gap. A range
// of which nothing is left is covered too.
func TestSegmentsCoverTheRange(t *testing.T) {
	w := newWorld(t, "segment_bytes=64KiB")
	var text strings.Builder
	for n := range 8 {
		fmt.Fprintf(&text, "0:%d a=%s\n", n, long)
	}
	for _, line := range []string{"1:0:0/2 a", "1:0:1/2 b", "1:1 c", "1:2:0/2 d", "1:2:1/2 e", "2:0 f", "2:4 g", "3:0 h"} {
		text.WriteString(line + "=" + long + "\n")
	}
	w.add(text.String())
	w.Set("segment_bytes=1KiB")
	w.run()
	ranges := func() (list []string) {
		for _, s := range testtopic.Tier(w.Head().Compacted).All() {
			list = append(list, s.Range.String())
		}
		return list
	}
	if got, want := strings.Join(ranges(), " "), "(-1:-1, 1:0] (1:0, 1:2] (1:2, 2:4] (2:4, 3:0]"; got != want || len(w.rows()) != 8 {
		t.Errorf("ranges %s with %d rows, want %s with 8", got, len(w.rows()), want)
	}
	w.verify()

	w = newWorld(t, "tombstone_retention=0s")
	w.add("1:0 a\n1:1 b", "2:0 a=1 txn=1,1\n2:1 abort txn=1,1\n2:5 a")
	w.run()
	s := testtopic.Tier(w.Head().Compacted).All()[0]
	if s.Object != "" || s.Range.Through != segments.At(2, 5) {
		t.Errorf("compacted %+v", s)
	}
}
