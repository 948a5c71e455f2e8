package files

import (
	"io/fs"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// inode tells a file from another one that later has its name.
type inode struct{ device, number uint64 }

func (n inode) is(other inode) bool { return n == other }

// openFolder spares the kernel from following the same path for each of the thousands of files that a feed leaves in a folder.
// Its zero value has no folder open.
type openFolder struct {
	path string // with a slash at its end, or ""
	fd   int
}

// open replaces the open folder. If that fails, stat uses whole paths and reports the cause.
func (o *openFolder) open(path string) {
	o.close()
	if fd, err := unix.Open(path, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0); err == nil {
		o.path, o.fd = path, fd
	}
}

func (o *openFolder) close() {
	if o.path != "" {
		_ = unix.Close(o.fd) // nothing was written
	}
	o.path = ""
}

// stat is the function of this name, and faster for a file in the folder.
func (o *openFolder) stat(name string) (status, error) {
	fd, path := unix.AT_FDCWD, name
	if rest, isBelow := strings.CutPrefix(name, o.path); isBelow && o.path != "" && rest != "" {
		fd, path = o.fd, rest
	}
	var s unix.Stat_t
	err := unix.Fstatat(fd, path, &s, 0)
	for err == unix.EINTR {
		err = unix.Fstatat(fd, path, &s, 0)
	}
	if err != nil {
		return status{}, &fs.PathError{Op: "stat", Path: name, Err: err}
	}
	return status{
		isRegular: s.Mode&unix.S_IFMT == unix.S_IFREG, isFolder: s.Mode&unix.S_IFMT == unix.S_IFDIR,
		size: s.Size, modified: time.Unix(s.Mtim.Unix()), changed: uint64(s.Ctim.Nano()), inode: inode{uint64(s.Dev), s.Ino},
	}, nil
}
