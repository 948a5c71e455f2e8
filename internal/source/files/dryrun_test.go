package files

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

func init() { tier.FewerChecks() }

func init() { tier.Economize() }

// layouts name the file with a number, for each kind of folder.
var layouts = map[string]func(n int) string{
	"days":    func(n int) string { return fmt.Sprintf("day-%d.csv", n) },
	"writers": func(n int) string { return fmt.Sprintf("shard-%d/%03d.csv", n%2, n/2) },
	"words": func(n int) string {
		return []string{"pear", "apple", "plum", "fig"}[n%4] + strings.Repeat("s", n/4) + ".csv"
	},
	"exports": func(n int) string { return fmt.Sprintf("2026/01/customers-2026-01-%02d.csv", n+1) },
	"dms": func(n int) string {
		if n < 2 {
			return fmt.Sprintf("LOAD%08d.csv", n+1)
		}
		return fmt.Sprintf("202601%02d-100000000.csv", n)
	},
}

// randomFolder is a folder that changes at random, and the options and settings of a topic that follows it.
type randomFolder struct {
	*inputs
	rt       *rapid.T
	layout   string
	options  source.Options
	settings []string
	next     int // the number of the next file
}

func newRandomFolder(t *testing.T, rt *rapid.T) *randomFolder {
	f := &randomFolder{inputs: newInputs(rt, ""), rt: rt}
	if rapid.IntRange(0, 4).Draw(rt, "place") == 4 { // local files are slower, since an import waits for the clock's next tick
		f.local = t.TempDir()
	}
	f.layout = rapid.SampledFrom([]string{"days", "dms", "writers", "words", "exports"}).Draw(rt, "layout")
	f.options.Format.Key = "id"
	if rapid.Bool().Draw(rt, "rejects") {
		f.options.Rejects = "none"
	}
	if f.layout == "exports" {
		f.options.Snapshot, f.options.Newest, f.options.AllowMassDelete = true, true, true
		return f
	}
	f.options.FileOrder = rapid.SampledFrom([]source.FileOrder{"", "", "", source.ByName, source.ByTime}).Draw(rt, "order")
	switch rapid.IntRange(0, 5).Draw(rt, "rule") {
	case 3:
		f.settings = []string{"fold=partial"}
	case 4:
		f.settings, f.options.Format.EventTime = []string{"order=event_time"}, "at"
	case 5:
		if f.layout != "dms" { // an event table takes no snapshot
			f.settings = []string{"fold=all"}
		}
	}
	return f
}

// rows returns at least one row. There are few different ones, so that files are often equal.
func (f *randomFolder) rows() (text string) {
	first := rapid.IntRange(1, 3).Draw(f.rt, "key")
	for key := range rapid.IntRange(1, 2).Draw(f.rt, "rows") {
		text += fmt.Sprintf("%d,1767225600,%d|", first+key, rapid.IntRange(0, 2).Draw(f.rt, "value"))
	}
	return text
}

// change does one thing that happens to folders.
func (f *randomFolder) change() {
	const header = "id,at,v|"
	nameOf := layouts[f.layout]
	kinds := []string{"next", "next", "next", "skip", "late", "bad"}
	var name string
	if len(f.texts) > 0 {
		name = rapid.SampledFrom(f.names()).Draw(f.rt, "file")
		kinds = append(kinds, "remove", "archive", "overwrite")
		if f.layout != "exports" {
			kinds = append(kinds, "grow", "shrink", "rename", "copy", "touch", "header", "cut")
		}
	}
	text := f.texts[name]
	switch kind := rapid.SampledFrom(kinds).Draw(f.rt, "change"); kind {
	case "skip":
		f.next++
		fallthrough
	case "next":
		f.put(nameOf(f.next), header+f.rows())
		f.next++
	case "late":
		f.put(nameOf(rapid.IntRange(0, f.next).Draw(f.rt, "number")), header+f.rows())
	case "bad":
		f.put(nameOf(f.next), header+f.rows()+",1767225600,no key|")
		f.next++
	case "header":
		f.put(nameOf(f.next), header)
		f.next++
	case "cut":
		f.put(nameOf(f.next), header+f.rows()+`4,1767225600,"half`)
		f.next++
	case "grow":
		if strings.HasSuffix(text, "half") {
			text += `"|`
		}
		f.put(name, text+f.rows())
	case "shrink":
		f.put(name, text[:strings.LastIndex(strings.TrimSuffix(text, "\n"), "\n")+1])
	case "overwrite":
		f.put(name, header+f.rows())
	case "touch":
		f.put(name, text)
	case "remove":
		f.remove(name)
	case "rename":
		f.remove(name)
		f.put(path.Join(path.Dir(name), "some.thing.else.csv"), text)
	case "archive", "copy":
		if kind == "archive" {
			f.remove(name)
		}
		f.put("done/"+strings.TrimPrefix(name, "done/"), text)
	}
}

// snapshotMark differs between two versions if a full load or an export was applied in between.
func (s *syncedTopic) snapshotMark() string {
	m := s.latest()
	if m == nil {
		return ""
	}
	loads, _, err := m.Source(s.t.Context(), setName("files").loads())
	must(s.t, err)
	export, err := m.ExportRecord(s.t.Context(), "snapshots=")
	must(s.t, err)
	return strings.Repeat("load ", int(loads.Lines)) + export.Files
}

func TestADryRunPredictsTheImport(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		folder := newRandomFolder(t, rt)
		topic := newSyncedTopic(rt, folder.inputs, folder.options, folder.settings...)
		for range 8 {
			for range rapid.IntRange(1, 3).Draw(rt, "changes") {
				folder.change()
			}
			before, snapshotBefore := topic.latest(), topic.snapshotMark()
			predicted, dryErr := topic.dryRun()
			predictedDoubts := topic.doubts
			if before != nil && topic.latest().Version != before.Version {
				rt.Fatal("the dry run has made a version")
			}

			result, err := topic.cycle()
			if errors.Is(err, ingest.ErrRejected) { // the import has reached its end, and a dry run reports the doubt
				err = nil
			}
			rt.Logf("files %q\nimport: %v, %v", folder.texts, result.Files, err)
			// A dry run does not compare a snapshot with the topic, so it cannot know how many keys that would delete.
			if errors.Is(err, ingest.ErrDeletes) && strings.Contains(err.Error(), "it would delete") {
				return
			}
			classes := []error{ingest.ErrBadRecord, ingest.ErrBadInput, ingest.ErrDeletes}
			if classOf(dryErr, classes...) != classOf(err, classes...) {
				rt.Fatalf("the dry run has the error %v, and the import %v", dryErr, err)
			}
			if slices.Sort(predictedDoubts); !slices.Equal(predictedDoubts, slices.Sorted(slices.Values(topic.doubts))) {
				rt.Fatalf("the dry run has the doubts %q, and the import %q", predictedDoubts, topic.doubts)
			}

			// The files of a snapshot come first, and have no results of their own.
			var added []string
			for _, f := range result.Files {
				if f.Messages > 0 {
					added = append(added, f.File)
				}
			}
			var names []string
			for _, f := range predicted {
				names = append(names, f.Name)
			}
			inSnapshot := len(names) - len(added)
			hasSnapshot := topic.snapshotMark() != snapshotBefore
			if inSnapshot < 0 || !slices.Equal(names[inSnapshot:], added) || hasSnapshot != (inSnapshot > 0) {
				rt.Fatalf("the dry run adds %q, and the import %q; with a snapshot: %t", names, added, hasSnapshot)
			}

			if err != nil { // as a person would
				for _, name := range folder.names() {
					if strings.Contains(err.Error(), name+":") {
						folder.remove(name)
					}
				}
			}
		}
	})
}
