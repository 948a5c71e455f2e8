package file

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"sync"

	"github.com/ledgerfold/ledgerfold/internal/util/fsync"
)

// syncNames syncs the folder of an object, and those above it whose entries may be new. A
// folder that is missing was emptied by a Delete and needs no sync.
func (s *Store) syncNames(path string) error {
	object, statErr := os.Lstat(path) // before the syncs, so that they cover the folders of this very file
	var synced []folder
	for dir := filepath.Dir(path); ; dir = filepath.Dir(dir) {
		if err := syncDir(dir); err != nil && !missing(err) {
			return err
		}
		if dir == s.dir || durable.has(folder{s.dir, dir}) {
			break
		}
		synced = append(synced, folder{s.dir, dir})
	}
	if statErr == nil {
		durable.add(synced, witness{path, object})
	}
	return nil
}

// durableFolders knows folders whose names are on disk, with those of all folders above them. Each sync flushes the cache of the disk, and
// most puts would otherwise make five or six.
//
// A Delete of any process can remove an empty folder, and a Put that is killed can leave a new one with that name. So a folder counts only
// while it still contains its witness.
type durableFolders struct {
	mu        sync.Mutex
	witnesses map[folder]witness
}

var durable durableFolders

// folder is one of the store with a root.
type folder struct{ root, path string }

// witness is an object that existed before its folders were synced.
type witness struct {
	path string
	info fs.FileInfo
}

func (d *durableFolders) has(dir folder) bool {
	d.mu.Lock()
	w, isKnown := d.witnesses[dir]
	d.mu.Unlock()
	if !isKnown {
		return false
	}
	now, err := os.Lstat(w.path)
	return err == nil && os.SameFile(now, w.info) && now.ModTime().Equal(w.info.ModTime())
}

func (d *durableFolders) add(dirs []folder, w witness) {
	const mostFolders = 4096
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.witnesses == nil || len(d.witnesses) >= mostFolders {
		d.witnesses = make(map[folder]witness)
	}
	for _, dir := range dirs {
		d.witnesses[dir] = w
	}
}

// dismiss is called by the put of a path. If that is a witness, it may be a new file with the old one's inode and time.
func (d *durableFolders) dismiss(root, path string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for dir := filepath.Dir(path); dir != root; dir = filepath.Dir(dir) {
		if d.witnesses[folder{root, dir}].path == path {
			delete(d.witnesses, folder{root, dir})
		}
	}
}

// forget is for a folder that this process has just made.
func (s *Store) forget(dir string) error {
	durable.mu.Lock()
	defer durable.mu.Unlock()
	delete(durable.witnesses, folder{s.dir, dir})
	return nil
}

// makeDir makes dir and the folders above it that are missing, and calls made with each.
func makeDir(dir string, made func(dir string) error) error {
	err := os.Mkdir(dir, 0o700)
	if errors.Is(err, fs.ErrNotExist) {
		if err := makeDir(filepath.Dir(dir), made); err != nil {
			return err
		}
		err = os.Mkdir(dir, 0o700)
	}
	if errors.Is(err, fs.ErrExist) {
		return nil // if it is a file, its next use fails
	}
	if err != nil {
		return err
	}
	return made(dir)
}

func syncParent(dir string) error {
	if err := syncDir(filepath.Dir(dir)); !missing(err) {
		return err
	}
	return nil
}

// syncDir returns when the names in dir are on disk. Windows has no call for that. Tests replace it.
var syncDir = func(dir string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(fsync.File(f), f.Close())
}
