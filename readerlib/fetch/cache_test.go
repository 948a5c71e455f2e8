package fetch

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	testtier "github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
)

func openCache(t *testing.T, dir string, limit int64) *Cache {
	t.Helper()
	c, err := OpenCache(dir, limit)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func mustAll(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// filesIn lists the files below a folder.
func filesIn(t *testing.T, dir string) (paths []string, size int64) {
	t.Helper()
	mustAll(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		info, err := d.Info()
		if err == nil {
			paths, size = append(paths, path), size+info.Size()
		}
		return err
	}))
	return paths, size
}

// Each file of the cache is damaged in many ways. A fetch returns the right messages all
// the same, and makes the file again.
func TestADamagedCacheDoesNoHarm(t *testing.T) {
	topic := newTopic(t, "batch_bytes=1KiB", "max_dead_share=1")
	topic.Add("1:0 a=0"+long, "1:1 b=1"+long, "1:2 a=2"+long)
	topic.compact()
	topic.Add("2:0 a=3"+long, "2:1 c=4"+long)
	topic.compact()
	topic.Apply(manifest.Trim{Through: pos("1:2")})
	dir := t.TempDir()
	cache := openCache(t, dir, 1<<20)
	const want = "1:1=1...., 2:0=3...., 2:1=4...., absent 1:0, absent 1:2"
	var requests atomic.Int64
	s := fault.New(topic.Store, func(fault.Op) fault.Fault { requests.Add(1); return fault.None })
	check := func(what string, isCached bool) {
		t.Helper()
		f := topic.fetcher(s, Settings{Cache: cache, MaxReads: 1})
		requests.Store(0)
		if got := fetch(f, "1:0 2:1"); got != want || isCached != (requests.Load() == 0) {
			t.Fatalf("%s: %s, with %d requests, want %s", what, got, requests.Load(), want)
		}
	}
	check("empty cache", false)
	check("full cache", true)
	files, _ := filesIn(t, dir)
	if len(files) < 6 { // 2 heads, deletions, 3 blocks
		t.Fatalf("the cache has %q", files)
	}
	other, err := os.ReadFile(files[0])
	mustAll(t, err)
	for _, path := range files[1:] {
		file, err := os.ReadFile(path)
		mustAll(t, err)
		write := func(b []byte) func() error { return func() error { return os.WriteFile(path, b, 0o600) } }
		damages := map[string]func() error{
			"empty":        write(nil),
			"too short":    write(file[:len(file)-1]),
			"too long":     write(append(slices.Clone(file), 0)),
			"zeros":        write(make([]byte, len(file))),
			"another file": write(other),
			"missing":      func() error { return os.Remove(path) },
			"a folder":     func() error { return errors.Join(os.Remove(path), os.MkdirAll(filepath.Join(path, "x"), 0o700)) },
			"a link":       func() error { return errors.Join(os.Remove(path), os.Symlink(files[0], path)) },
		}
		for i := range 20 {
			changed := slices.Clone(file)
			changed[i*len(file)/20] ^= 1 << (i % 8)
			damages[fmt.Sprint("bit changed at ", i, "/20")] = write(changed)
		}
		for what, damage := range damages {
			mustAll(t, damage())
			check(what, false)
			if now, err := os.ReadFile(path); err != nil || !bytes.Equal(now, file) {
				t.Fatalf("%s: the file is not made again: %v", what, err)
			}
		}
	}
	check("files made again", true)
	mustAll(t, cache.Problem())

	// Items that match their own digest, but not that of the manifest.
	head := topic.Head()
	info, deletions := testtopic.Tier(head.Compacted).All()[0].Info, testtopic.Tier(head.Compacted).All()[0].Deletions
	for name, size := range map[string]int64{
		info.Index.HeadSHA256: info.Index.HeadBytes, deletions.SHA256: deletions.Bytes, info.SHA256 + " 1": 0,
	} {
		if size == 0 {
			file, err := topic.OpenSegment(t.Context(), testtopic.Tier(head.Compacted).All()[0])
			mustAll(t, err)
			size = file.LoadBytes(1)
		}
		if cache.get(name, size) == nil {
			t.Fatalf("%s is not in the cache", name)
		}
		cache.put(name, make([]byte, size))
		check("forged "+name, false)
		check("forged "+name+", again", true)
	}
}

func TestTheCacheKeepsWhatWasUsedLast(t *testing.T) {
	testtier.Slow(t)
	const limit, size = 100_000, 968 // 1000 with the digest
	dir := t.TempDir()
	others, unfinished := filepath.Join(dir, "ab", "mine.txt"), filepath.Join(dir, "ab", "new-123")
	mustAll(t, os.Mkdir(filepath.Dir(others), 0o700), os.WriteFile(others, nil, 0o600), os.WriteFile(unfinished, make([]byte, 5000), 0o600))
	setTime := func(path string, second int) { // clocks of file systems are too coarse
		at := time.Date(2000, 1, 1, 0, 0, second, 0, time.UTC)
		mustAll(t, os.Chtimes(path, at, at))
	}
	setTime(unfinished, 0)
	c := openCache(t, dir, limit)
	for i := range 500 {
		name := fmt.Sprint(i)
		c.put(name, make([]byte, size))
		setTime(c.path(name), i)
		if c.get("0", size) == nil {
			t.Fatalf("an item in use is deleted after %d", i)
		}
		if i%20 == 0 {
			if _, taken := filesIn(t, dir); taken > limit {
				t.Fatalf("%d bytes after %d items", taken, i)
			}
		}
	}
	for i := 1; i < 500; i++ {
		if isKept := c.get(fmt.Sprint(i), size) != nil; i > 500-80 && !isKept || i < 400 && isKept {
			t.Errorf("item %d is kept: %v", i, isKept)
		}
	}
	if c.put("large", make([]byte, limit)); c.get("large", limit) != nil {
		t.Error("an item larger than the cache is kept")
	}
	if _, err := os.Stat(others); err != nil {
		t.Errorf("another file in the folder: %v", err)
	}
	if _, err := os.Stat(unfinished); err == nil {
		t.Error("a file that a killed process has left is kept")
	}
	mustAll(t, c.Problem())
}

func TestOtherUsersCannotUseTheCache(t *testing.T) {
	if runtime.GOOS == "windows" {
		testtier.Missing(t, "folders have no mode")
	}
	dir := filepath.Join(t.TempDir(), "a", "b")
	openCache(t, dir, 1000).put("x", []byte("secret"))
	mustAll(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err == nil && info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s has mode %s", path, info.Mode())
		}
		return err
	}))
	mustAll(t, os.Chmod(dir, 0o770))
	if _, err := OpenCache(dir, 1000); err == nil || !strings.Contains(err.Error(), "chmod 700") {
		t.Errorf("a folder that others can write to: %v", err)
	}
}

func TestABrokenCacheFailsNoFetch(t *testing.T) {
	topic := newTopic(t)
	topic.Add("1:0 a=0")
	dir := filepath.Join(t.TempDir(), "cache")
	c := openCache(t, dir, 1000)
	mustAll(t, os.RemoveAll(dir), os.WriteFile(dir, nil, 0o600))
	if got := fetch(topic.fetcher(topic.Store, Settings{Cache: c}), "1:0 1:0"); got != "1:0=0" || c.Problem() == nil {
		t.Errorf("got %s, and the problem is %v", got, c.Problem())
	}
}

// Caches that share a folder, as those of several processes do, return only what was put,
// and stay near the limit.
func TestProcessesShareACache(t *testing.T) {
	testtier.Slow(t)
	const limit, processes = 50_000, 4
	dir := t.TempDir()
	var all sync.WaitGroup
	for range processes {
		c := openCache(t, dir, limit)
		all.Go(func() {
			hits := 0
			for i := range 1000 {
				n := i * 7919 % 100
				item := bytes.Repeat([]byte{byte(n)}, 500+n)
				if got := c.get(fmt.Sprint(n), int64(len(item))); got == nil {
					c.put(fmt.Sprint(n), item)
				} else if hits++; !bytes.Equal(got, item) {
					t.Errorf("item %d is another one", n)
				}
			}
			if err := c.Problem(); err != nil || hits == 0 {
				t.Errorf("%d hits, %v", hits, err)
			}
		})
	}
	all.Wait()
	if _, size := filesIn(t, dir); size > limit+processes*limit/16 {
		t.Errorf("the cache has %d bytes", size)
	}
}
