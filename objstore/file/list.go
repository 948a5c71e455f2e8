package file

import (
	"context"
	"errors"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/util/readdir"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// List reads the folders depth first. It skips folders that have no object of the
// range.
func (s *Store) List(ctx context.Context, prefix, after string) iter.Seq2[objstore.Entry, error] {
	return func(yield func(objstore.Entry, error) bool) {
		if err := objstore.CheckPrefix(prefix); err != nil {
			yield(objstore.Entry{}, objstore.Failed("list", prefix, err))
			return
		}
		w := walk{ctx: ctx, prefix: prefix, after: after, yield: yield}
		folder := prefix[:strings.LastIndexByte(prefix, '/')+1] // that all keys with the prefix are in
		w.folder(filepath.Join(s.dir, filepath.FromSlash(folder)), folder)
	}
}

// walk is one listing.
type walk struct {
	ctx           context.Context
	prefix, after string
	yield         func(objstore.Entry, error) bool
}

// name is a regular file or a folder.
type name struct {
	key      string // of the file, or the prefix that all keys in the folder have
	isFolder bool
}

// folder yields the objects in dir, whose keys begin with base. It reports whether
// to continue.
//
// Folders are sorted with a "/" at the end of their names: "a-b" comes before "a/x",
// because "-" is less than "/".
func (w walk) folder(dir, base string) bool {
	if err := w.ctx.Err(); err != nil {
		return w.fail(err)
	}
	names, err := w.namesIn(dir, base)
	if missing(err) {
		return true // never made, or removed by a Delete
	}
	if err != nil {
		return w.fail(err)
	}

	isStale := false // an object was deleted since ReadDir, and none after it was found
	for _, n := range names {
		path := filepath.Join(dir, n.key[len(base):])
		if n.isFolder {
			if !w.folder(path, n.key) {
				return false
			}
			isStale = false
			continue
		}
		info, err := os.Lstat(path)
		if isStale = missing(err); isStale {
			continue
		}
		if err != nil {
			return w.fail(err)
		}
		if !w.yield(objstore.Entry{Key: n.key, Bytes: info.Size(), Modified: info.ModTime()}, nil) {
			return false
		}
	}
	if !isStale {
		return true
	}
	// A writer may have put a later object before it deleted this one. A listing must not lack both.
	w.after = names[len(names)-1].key
	return w.folder(dir, base)
}

// namesIn returns the wanted names of a folder, in order.
//
// A job lists the end of a log several times, and a folder cannot be read from a name on. So this allocates nothing for the thousands
// of names before that end.
func (w walk) namesIn(dir, base string) (names []name, _ error) {
	after, isBelow := strings.CutPrefix(w.after, base)
	if !isBelow {
		after = ""
	}
	err := readdir.Each(dir, func(found []byte, kind readdir.Kind) {
		if kind == readdir.Other || kind == readdir.Regular && string(found) <= after {
			return
		}
		n := name{base + string(found), kind == readdir.Folder}
		if objstore.CheckKey(n.key) != nil { // leaves out tmp~
			return
		}
		if n.isFolder {
			n.key += "/"
		}
		if w.wants(n) {
			names = append(names, n)
		}
	})
	slices.SortFunc(names, func(a, b name) int { return strings.Compare(a.key, b.key) })
	return names, err
}

// wants reports whether n is an object of the range or a folder that may have one.
func (w walk) wants(n name) bool {
	if !n.isFolder {
		return strings.HasPrefix(n.key, w.prefix) && n.key > w.after
	}
	inPrefix := strings.HasPrefix(n.key, w.prefix) || strings.HasPrefix(w.prefix, n.key)
	return inPrefix && (n.key > w.after || strings.HasPrefix(w.after, n.key))
}

func (w walk) fail(err error) bool {
	w.yield(objstore.Entry{}, objstore.Failed("list", w.prefix, outcome(err)))
	return false
}

// Uploads yields the temporary files, of running and of killed processes.
func (s *Store) Uploads(ctx context.Context, prefix string) iter.Seq2[objstore.Upload, error] {
	return func(yield func(objstore.Upload, error) bool) {
		found, err := os.ReadDir(filepath.Join(s.dir, tmp))
		if err != nil && !missing(err) {
			yield(objstore.Upload{}, objstore.Failed("list uploads", prefix, outcome(err)))
			return
		}
		for _, f := range found {
			name := f.Name()
			key := strings.ReplaceAll(name[:max(0, strings.LastIndexByte(name, '~'))], "~", "/")
			info, err := f.Info()
			if err != nil || objstore.CheckKey(key) != nil || !strings.HasPrefix(key, prefix) {
				continue // finished since ReadDir, or not a temporary file
			}
			if !yield(objstore.Upload{Key: key, ID: name, Bytes: info.Size()}, ctx.Err()) || ctx.Err() != nil {
				return
			}
		}
	}
}

// Abort removes a temporary file. A Put that is still writing it fails when it
// links the file.
func (s *Store) Abort(ctx context.Context, u objstore.Upload) error {
	err := ctx.Err()
	if err == nil && filepath.Base(u.ID) != u.ID {
		err = objstore.ErrInvalid
	}
	if err == nil {
		err = os.Remove(filepath.Join(s.dir, tmp, u.ID))
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return objstore.Failed("abort upload", u.Key, err)
}
