package file_test

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"pgregory.net/rapid"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/file"
)

func open(t *testing.T, dir string) *file.Store {
	t.Helper()
	s, err := file.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func put(t *testing.T, s objstore.Store, key, body string) {
	t.Helper()
	if err := s.Put(t.Context(), key, strings.NewReader(body)); err != nil {
		t.Fatal(err)
	}
}

func list(t *testing.T, s objstore.Store, prefix, after string) []string {
	t.Helper()
	var keys []string
	for e, err := range s.List(t.Context(), prefix, after) {
		if err != nil {
			t.Fatal(err)
		}
		keys = append(keys, e.Key)
	}
	return keys
}

func TestTheFirstPutMakesTheFolder(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "not", "there")
	s := open(t, dir)
	if got := list(t, s, "", ""); got != nil {
		t.Errorf("List = %q, want nothing", got)
	}
	if err := s.Delete(t.Context(), "a/b"); err != nil {
		t.Errorf("Delete = %v", err)
	}
	if _, err := os.Stat(filepath.Dir(dir)); !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("Stat = %v, want no folder", err)
	}
	put(t, s, "a/b", "x")
	if got, want := list(t, open(t, dir), "", ""), []string{"a/b"}; !slices.Equal(got, want) {
		t.Errorf("List = %q, want %q", got, want)
	}
}

// Objects can be private.
func TestOnlyTheOwnerMayReadFiles(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "store")
	put(t, open(t, dir), "a/b", "x")
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err == nil && info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s has mode %v, want no rights for others", path, info.Mode())
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
}

// The folder can have temporary files of killed processes and files of other programs.
func TestOtherFilesAreNotListed(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir)
	put(t, s, "a/b", "x")
	for _, path := range []string{"tmp~/put-1", "tmp~/a/b", "a/b~", "lost+found/x", "a/with space", "ü", "a/c,d"} {
		full := filepath.Join(dir, path)
		if err := errors.Join(os.MkdirAll(filepath.Dir(full), 0o700), os.WriteFile(full, []byte("other"), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(
		os.Symlink(filepath.Join(dir, "a/b"), filepath.Join(dir, "a/link")),
		os.Symlink(t.TempDir(), filepath.Join(dir, "out")),
		os.MkdirAll(filepath.Join(dir, "empty/folder"), 0o700),
	); err != nil {
		t.Fatal(err)
	}
	if got, want := list(t, s, "", ""), []string{"a/b"}; !slices.Equal(got, want) {
		t.Errorf("List = %q, want %q", got, want)
	}
}

// broken has a byte less than its size.
type broken struct{ *strings.Reader }

func (b broken) Size() int64 { return b.Reader.Size() + 1 }

func TestPutAndDeleteLeaveNoFiles(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir)
	put(t, s, "a/b/c", "x")
	_ = s.Put(t.Context(), "a/b/c", strings.NewReader("y"))              // exists
	_ = s.Put(t.Context(), "b", broken{strings.NewReader("z")})          // ends early
	_ = s.Put(t.Context(), "a/b/c/d", strings.NewReader("below a file")) // fails
	if err := s.Delete(t.Context(), "a/b/c"); err != nil {
		t.Fatal(err)
	}
	temporary, err := os.ReadDir(filepath.Join(dir, "tmp~"))
	if left, _ := os.ReadDir(dir); err != nil || len(temporary) != 1 || len(left) != 1 {
		t.Errorf("left are %v and the temporary files %v, %v; want only the reserve in tmp~", left, temporary, err)
	}
}

// onFullDisk can be written only after the reserve has become smaller than free bytes.
type onFullDisk struct {
	*strings.Reader
	reserve string
	free    int64
}

func (b onFullDisk) ReadAt(p []byte, off int64) (int, error) {
	if info, err := os.Stat(b.reserve); err != nil || info.Size() > b.free {
		return 0, errors.Join(err, syscall.ENOSPC)
	}
	return b.Reader.ReadAt(p, off)
}

func TestOnlyDeletionsUseTheReserveOfAFullDisk(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir)
	size := func() int64 {
		info, err := os.Stat(filepath.Join(dir, "tmp~", "~reserve"))
		if err != nil {
			t.Fatal(err)
		}
		return info.Size()
	}
	put(t, s, "a", strings.Repeat("x", 1<<20))
	whole := size()
	if whole < 1<<20 {
		t.Fatalf("the reserve has %d bytes, want more than the object", whole)
	}
	body := onFullDisk{strings.NewReader("b"), filepath.Join(dir, "tmp~", "~reserve"), whole / 2}
	if err := s.Put(t.Context(), "b", body); !errors.Is(err, objstore.ErrFull) || size() != whole {
		t.Errorf("Put = %v, and leaves %d of %d bytes; want ErrFull and all", err, size(), whole)
	}
	deleting := file.WithReserve(t.Context())
	if err := s.Put(deleting, "b", body); err != nil || size() == 0 {
		t.Errorf("Put for a deletion = %v, and leaves %d bytes; want more than 0", err, size())
	}
	body.free = -1
	had := size()
	if err := s.Put(deleting, "c", body); !errors.Is(err, objstore.ErrFull) || size() < had {
		t.Errorf("Put that needs too much = %v, and leaves %d bytes; want ErrFull and all %d", err, size(), had)
	}
	put(t, s, "c", strings.Repeat("x", 8<<20))
	if size() != 4<<20 {
		t.Errorf("then the reserve has %d bytes, want 4 MiB", size())
	}
}

// A Delete can remove the folder that a Put has just made.
func TestPutsAndDeletesInOneFolderSucceed(t *testing.T) {
	s := open(t, t.TempDir())
	var wg sync.WaitGroup
	for i := range 4 {
		key := fmt.Sprintf("a/b/%d", i)
		wg.Go(func() {
			for range 50 {
				err := s.Put(t.Context(), key, strings.NewReader(key))
				b, getErr := s.Get(t.Context(), key, 10)
				if err := errors.Join(err, getErr, s.Delete(t.Context(), key)); err != nil || string(b) != key {
					t.Errorf("%s holds %q, %v", key, b, err)
					return
				}
			}
		})
	}
	wg.Wait()
	if got := list(t, s, "", ""); got != nil {
		t.Errorf("List = %q, want nothing", got)
	}
}

func TestAFileWithoutReadRightsIsErrDenied(t *testing.T) {
	if os.Geteuid() == 0 {
		tier.RunAs(t, 1000) // the superuser may read everything
		return
	}
	dir := t.TempDir()
	s := open(t, dir)
	put(t, s, "a/b", "x")
	if err := os.Chmod(filepath.Join(dir, "a"), 0); err != nil {
		t.Fatal(err)
	}
	defer os.Chmod(filepath.Join(dir, "a"), 0o700)
	if _, err := s.Get(t.Context(), "a/b", 1); !errors.Is(err, objstore.ErrDenied) {
		t.Errorf("Get = %v, want ErrDenied", err)
	}
}

func TestTheHintForAnUnwritableFolderIsNotAboutABucket(t *testing.T) {
	if os.Geteuid() == 0 {
		tier.RunAs(t, 1000) // the superuser may write everything
		return
	}
	dir := t.TempDir()
	s := open(t, dir)
	if err := os.Chmod(dir, 0o500); err != nil {
		t.Fatal(err)
	}
	defer os.Chmod(dir, 0o700)
	err := s.Put(t.Context(), "a/b", strings.NewReader("x"))
	if !errors.Is(err, objstore.ErrDenied) {
		t.Fatalf("Put = %v, want ErrDenied", err)
	}
	outcome := exit.Of(err)
	if hint := outcome.Hint.Spell(option.Flag); outcome.Class != exit.Usage || !strings.Contains(hint, "folder") || strings.Contains(hint, "bucket") {
		t.Errorf("the class is %d, and the hint %q", outcome.Class, hint)
	}
}

// Any keys, listed from any place, are in the order of their bytes.
func TestListIsASortedRange(t *testing.T) {
	tier.Slow(t)
	element := rapid.StringMatching(`[ab.=_A0-]{1,3}`).Filter(func(s string) bool { return s != "." && s != ".." })
	key := rapid.Custom(func(t *rapid.T) string {
		return strings.Join(rapid.SliceOfN(element, 1, 3).Draw(t, "elements"), "/")
	})
	rapid.Check(t, func(rt *rapid.T) {
		dir, err := os.MkdirTemp(t.TempDir(), "")
		if err != nil {
			rt.Fatal(err)
		}
		s := open(t, dir)
		var keys []string
		for _, k := range rapid.SliceOfN(key, 0, 12).Draw(rt, "keys") {
			isFolder := func(other string) bool { return strings.HasPrefix(other+"/", k+"/") || strings.HasPrefix(k, other+"/") }
			if slices.ContainsFunc(keys, isFolder) {
				continue
			}
			if err := s.Put(t.Context(), k, bytes.NewReader(nil)); err != nil {
				rt.Fatal(err)
			}
			keys = append(keys, k)
		}
		slices.Sort(keys)
		prefix := rapid.OneOf(rapid.Just(""), key, element).Draw(rt, "prefix")
		after := rapid.OneOf(rapid.Just(""), key, rapid.String()).Draw(rt, "after")
		want := slices.DeleteFunc(slices.Clone(keys), func(k string) bool { return !strings.HasPrefix(k, prefix) || k <= after })
		if got := list(t, s, prefix, after); !slices.Equal(got, want) {
			rt.Errorf("List(%q, %q) of %q = %q, want %q", prefix, after, keys, got, want)
		}
	})
}

func TestAListingHasTheObjectThatReplacedItsLastOne(t *testing.T) {
	s := open(t, t.TempDir())
	put(t, s, "c/1", "x")
	put(t, s, "c/2", "x")
	var got []string
	for e, err := range s.List(t.Context(), "c/", "") {
		if got = append(got, e.Key); e.Key == "c/1" {
			put(t, s, "c/3", "x")
			err = s.Delete(t.Context(), "c/2")
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if !slices.Equal(got, []string{"c/1", "c/3"}) {
		t.Errorf("listed %q", got)
	}
}
