package file

import (
	"path/filepath"
	"sync"
)

// unsynced remembers the folders that staged puts and deletes have changed; see package staged.
type unsynced struct {
	syncing sync.Mutex // so that a put also waits for the syncs that another one has begun

	mu    sync.Mutex
	paths map[string]string // by folder, the last name that has changed in it
}

var unsyncedByRoot sync.Map // of *unsynced, which all Stores of a folder share

func (s *Store) unsynced() *unsynced {
	u, _ := unsyncedByRoot.LoadOrStore(s.dir, new(unsynced))
	return u.(*unsynced)
}

func (u *unsynced) add(path string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.paths == nil {
		u.paths = make(map[string]string)
	}
	u.paths[filepath.Dir(path)] = path
}

// flush calls syncNames for each folder that was added before. After an error, the next flush tries the remaining ones again.
func (u *unsynced) flush(syncNames func(path string) error) error {
	u.syncing.Lock()
	defer u.syncing.Unlock()
	u.mu.Lock()
	paths := u.paths
	u.paths = nil
	u.mu.Unlock()
	for dir, path := range paths {
		if err := syncNames(path); err != nil {
			for _, left := range paths {
				u.add(left)
			}
			return err
		}
		delete(paths, dir)
	}
	return nil
}
