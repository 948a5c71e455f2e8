package file

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/store/staged"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// disk notes which names a sync has covered since they were made.
type disk struct {
	durable map[string]bool
	syncs   int
}

func watchSyncs(t *testing.T) *disk {
	d, real := &disk{durable: make(map[string]bool)}, syncDir
	times := make(map[string]time.Time) // a file that is put again gets the same one, as from a coarse clock
	t.Cleanup(func() { syncDir = real })
	syncDir = func(dir string) error {
		d.syncs++
		entries, err := os.ReadDir(dir)
		for _, e := range entries {
			path := filepath.Join(dir, e.Name())
			d.durable[path] = true
			if info, err := e.Info(); err == nil && times[path].IsZero() {
				times[path] = info.ModTime()
			}
			_ = os.Chtimes(path, time.Time{}, times[path])
		}
		return err
	}
	return d
}

func (d *disk) forgetRemoved() {
	for path := range d.durable {
		if _, err := os.Lstat(path); err != nil {
			delete(d.durable, path)
		}
	}
}

func TestAPutLeavesEveryNameOfItsPathOnDisk(t *testing.T) {
	tier.Slow(t)
	disk, root := watchSyncs(t), filepath.Join(t.TempDir(), "new", "store")
	stores := [2]*Store{{dir: root}, {dir: root}}
	var stagedKeys []string
	r := rand.New(rand.NewPCG(1, 2))
	for step := range 4000 {
		key := fmt.Sprintf("%d/%d/%d", r.IntN(2), r.IntN(2), r.IntN(2))
		store := stores[r.IntN(len(stores))]
		switch action := r.IntN(12); {
		case action < 3 || step == 0:
			if err := store.Put(t.Context(), key, strings.NewReader("x")); err != nil && !errors.Is(err, objstore.ErrExists) {
				t.Fatal(err)
			}
			for _, put := range append(stagedKeys, key) {
				for path := store.path(put); path != filepath.Dir(filepath.Dir(root)); path = filepath.Dir(path) {
					if !disk.durable[path] {
						t.Fatalf("step %d: after a put of %s, %s is not on disk", step, key, path)
					}
				}
			}
			stagedKeys = nil
		case action >= 10:
			if err := store.Put(staged.With(t.Context()), key, strings.NewReader("x")); err != nil && !errors.Is(err, objstore.ErrExists) {
				t.Fatal(err)
			}
			stagedKeys = append(stagedKeys, key)
		case action < 4: // a put that is killed before its link
			if err := os.MkdirAll(filepath.Dir(store.path(key)), 0o700); err != nil {
				t.Fatal(err)
			}
		default:
			ctx := t.Context()
			if action == 9 {
				ctx = staged.With(ctx)
			}
			if err := store.Delete(ctx, key); err != nil {
				t.Fatal(err)
			}
			stagedKeys = slices.DeleteFunc(stagedKeys, func(k string) bool { return k == key })
			disk.forgetRemoved()
		}
	}
}

func TestAPutSyncsOnlyTheFoldersThatHaveChanged(t *testing.T) {
	disk, store := watchSyncs(t), &Store{dir: t.TempDir()}
	for _, put := range []struct {
		key   string
		syncs int
	}{{"topic/d/job/1", 5}, {"topic/d/job/2", 1}, {"topic/d/next/1", 2}, {"topic/m/1", 2}, {"topic/m/2", 1}} {
		disk.syncs = 0
		if err := store.Put(t.Context(), put.key, strings.NewReader("x")); err != nil {
			t.Fatal(err)
		}
		if disk.syncs != put.syncs {
			t.Errorf("a put of %s syncs %d folders, want %d", put.key, disk.syncs, put.syncs)
		}
	}
}

func TestStagedPutsShareOneSyncBeforeTheNextPutIsVisible(t *testing.T) {
	disk, store := watchSyncs(t), &Store{dir: t.TempDir()}
	put := func(ctx context.Context, key string) error { return store.Put(ctx, key, strings.NewReader("x")) }
	if err := errors.Join(put(t.Context(), "b/0"), put(t.Context(), "m/0")); err != nil {
		t.Fatal(err)
	}
	disk.syncs = 0
	for i := range 8 {
		if err := put(staged.With(t.Context()), fmt.Sprint("b/", 1+i)); err != nil {
			t.Fatal(err)
		}
	}

	working := syncDir
	syncDir = func(string) error { return syscall.EIO }
	if err := put(t.Context(), "m/1"); !errors.Is(err, syscall.EIO) {
		t.Fatalf("with a failing disk, the put returns %v", err)
	}
	if _, err := os.Lstat(store.path("m/1")); err == nil {
		t.Fatal("the put is visible although the staged ones are not on disk")
	}

	syncDir = working
	if err := put(t.Context(), "m/1"); err != nil || disk.syncs != 2 || !disk.durable[store.path("b/8")] {
		t.Errorf("the puts make %d syncs, want one for each of the two folders (error: %v)", disk.syncs, err)
	}
}
