package files

import (
	"slices"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// An export that counted as a new one would bring back the keys that were erased since.
func TestAnExportIsRecognizedInTheOrderOfAnEarlierRelease(t *testing.T) {
	var files []*File
	for _, id := range []string{"/in/part-10.csv", "/in/part-9.csv"} {
		files = append(files, &File{ID: id, resolved: id, fromShell: id})
	}
	j := &job{Job: new(source.Job)}
	record := manifest.ExportRecord{}
	record.Files = j.exportOf(files, nil, spellings[0]).Files
	now := ordered(slices.Clone(files))
	if slices.Equal(now, files) {
		t.Fatal("the order is that of the earlier release")
	}
	if got := j.exportAs(record, now, nil).Files; got != record.Files {
		t.Errorf("got the digest %s, want %s", got, record.Files)
	}
}
