package drivers

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// link makes a symbolic link in the world's folder, or moves it.
func (w *world) link(name, target string) {
	_ = os.Remove(filepath.Join(w.dir, name))
	w.ok(os.Symlink(target, filepath.Join(w.dir, name)))
}

func TestAFileIsTheSameThroughAnyLink(t *testing.T) {
	tier.Slow(t)
	paths := []string{"release", "current", "other"}
	for _, mode := range []string{"snapshot=false", "snapshot"} {
		for _, first := range paths {
			w := newWorld(t)
			w.write("release/1.csv", "id,v|1,a|")
			w.link("current", "release")
			w.link("other", "current")
			w.add(first, "key=id", "source=s", mode)
			version := w.latest().Version
			for _, path := range paths {
				if r := w.add(path, "source=s", mode); r.Messages != 0 || w.latest().Version != version {
					t.Errorf("%s, %s after %s: got %+v, want no commit", mode, path, first, r)
				}
			}
			text := "id,v|1,a|"
			for _, path := range paths {
				text += path + ",b|"
				w.write("release/1.csv", text)
				if r := w.add(path, "source=s", mode); r.Messages != 1 {
					t.Errorf("%s, %s after %s: got %+v, want the new row", mode, path, first, r)
				}
			}
		}
	}
}

func TestALinkThatMovesToACopyAddsOnlyWhatIsNew(t *testing.T) {
	w := newWorld(t)
	w.write("one/1.csv", "id,v|1,a|")
	w.link("current", "one")
	w.add("current", "key=id", "source=s")
	w.write("two/1.csv", "id,v|1,a|")
	w.write("two/2.csv", "id,v|2,b|")
	w.link("current", "two")
	if r := w.add("current", "source=s"); r.Messages != 1 {
		t.Errorf("got %+v, want the row of the new file", r)
	}
}

func TestAFileWithoutAnAliasIsFoundFromTheShellsFolder(t *testing.T) {
	w := newWorld(t)
	w.write("release/1.csv", "id,v|1,a|")
	w.link("current", "release")
	w.add("current", "key=id", "source=s")
	resolved, err := filepath.EvalSymlinks(filepath.Join(w.dir, "release/1.csv"))
	w.ok(err)

	// Release 0.3.0 stores the same items, but for the alias.
	var items []manifest.Source
	for _, name := range []string{"s:", "s:" + filepath.Join(w.dir, "current/1.csv"), "s=" + filepath.Join(w.dir, "current/1.csv")} {
		item, isKnown, err := w.latest().Source(t.Context(), name)
		if err != nil || !isKnown {
			t.Fatalf("%s is not stored: %v", name, err)
		}
		items = append(items, item)
	}
	old := newWorld(t)
	old.ok((&source.Import{Topic: old.topic}).CommitState(t.Context(), manifest.Append{Sources: items}))
	t.Chdir(filepath.Join(w.dir, "current"))
	old.dir = filepath.Dir(resolved)
	if r := old.add(".", "key=id", "source=s"); r.Messages != 0 {
		t.Errorf("got %+v, want nothing new", r)
	}
}

func TestAFileThatBecameSmallerIsReadOnce(t *testing.T) {
	w := newWorld(t)
	w.write("in/a.csv", "id,v\r|1,a\r|")
	w.add("in", "key=id", "source=s")
	w.write("in/a.csv", "id,v|1,a|")
	for _, want := range []int64{1, 0} {
		if r := w.add("in", "source=s"); r.Duplicates != want || r.Messages != 0 {
			t.Errorf("got %+v, want %d rows read and none added", r, want)
		}
	}
}

func TestTwoImportsByDifferentPathsAddANewFileOnce(t *testing.T) {
	for _, paths := range [][2]string{{"in", "link"}, {"link", "in"}, {"link", "other"}} {
		for commit := range 4 {
			w := newWorld(t)
			w.write("in/1.csv", "id|1|")
			w.link("link", "in")
			w.link("other", "in")
			w.beforeCommit(commit, func() error {
				faster := *w
				faster.env.Store = w.store
				_, err := faster.try(paths[1], "source=s", "key=id")
				return err
			})
			if _, err := w.try(paths[0], "source=s", "key=id"); !errors.Is(err, manifest.ErrConflict) {
				w.ok(err)
			}
			w.env.Store = w.store
			w.write("in/1.csv", "id|1|2|")
			w.add(paths[0], "source=s", "key=id")
			w.add(paths[1], "source=s", "key=id")
			if got := w.messages(); len(got) != 2 {
				t.Errorf("%v, overtaken at commit %d: the topic has %q", paths, commit, got)
			}
		}
	}
}
