package main

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"

	"github.com/ledgerfold/ledgerfold/objstore"
)

// inodeKeeper is a folder store whose deleted files keep their inodes, by a second link.
//
// Without a journal, ext4 does not reuse an inode for one to six minutes, and skips each such inode whenever it creates a file. At one
// cycle a minute these are a few. A benchmark that runs hours of cycles in that time would measure thousands.
type inodeKeeper struct {
	objstore.Store
	root, links string // folders
	count       atomic.Int64
}

func (k *inodeKeeper) Delete(ctx context.Context, key string) error {
	if err := k.keep(filepath.Join(k.root, key)); err != nil {
		return err
	}
	return k.Store.Delete(ctx, key)
}

func (k *inodeKeeper) keep(file string) error {
	err := os.Link(file, filepath.Join(k.links, strconv.FormatInt(k.count.Add(1), 10)))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// keepReplaced prepares for a cycle of another process, which replaces its marks and those of the table.
func (k *inodeKeeper) keepReplaced() error {
	for _, pattern := range []string{"sync/*/*/*", "lag/*/*", "tables/*/_ledgerfold/*", "tables/*/_delta_log/_last_checkpoint"} {
		files, _ := fs.Glob(os.DirFS(k.root), pattern) // the patterns are valid
		for _, file := range files {
			if err := k.keep(filepath.Join(k.root, file)); err != nil {
				return err
			}
		}
	}
	return nil
}
