package releasetest

import (
	"encoding/json"
	"io/fs"
	"os"
	"slices"
)

// WantFeatures fails the test unless the newest version of a topic names some features. It reads the stored JSON, because
// today's programs would also report features that they derive.
func (f *Folder) WantFeatures(topic string, features ...string) {
	f.T.Helper()
	var version struct {
		Readers []string `json:"reader_required"`
		Writers []string `json:"writer_required"`
	}
	f.decodeNewest(topic, &version)
	named := slices.Concat(version.Readers, version.Writers)
	for _, feature := range features {
		if !slices.Contains(named, feature) {
			f.T.Errorf("%s names the features %q, want %s among them", topic, named, feature)
		}
	}
}

// WantFinishedBackfill fails the test unless a topic has had a backfill that was committed.
func (f *Folder) WantFinishedBackfill(topic string) {
	f.T.Helper()
	var version struct {
		Backfill struct {
			CommittedIn string `json:"committed_in"`
		}
	}
	f.decodeNewest(topic, &version)
	if version.Backfill.CommittedIn == "" {
		f.T.Errorf("%s has no finished backfill", topic)
	}
}

func (f *Folder) decodeNewest(topic string, version any) {
	f.T.Helper()
	if err := json.Unmarshal([]byte(f.cursors(topic)), version); err != nil {
		f.T.Fatalf("read the newest version of %s: %v", topic, err)
	}
}

// WantFiles returns the files of the folder that match a pattern, and ends the test if there is none.
func (f *Folder) WantFiles(pattern string) []string {
	f.T.Helper()
	files, err := fs.Glob(os.DirFS(f.Path), pattern)
	if err != nil || len(files) == 0 {
		f.T.Fatalf("no file matches %s: %v", pattern, err)
	}
	return files
}
