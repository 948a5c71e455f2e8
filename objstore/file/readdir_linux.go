package file

import (
	"bytes"
	"encoding/binary"
	"io/fs"
	"os"
	"path/filepath"
	"unsafe"

	"golang.org/x/sys/unix"
)

// readDir is os.ReadDir in any order. It may leave out the files whose names are not greater than after.
//
// A job lists the end of a log several times, and a folder cannot be read from a name on. So this allocates nothing for the thousands
// of names before that end.
func readDir(dir, after string) (found []fs.DirEntry, _ error) {
	const lengthAt, typeAt, nameAt = unsafe.Offsetof(unix.Dirent{}.Reclen), unsafe.Offsetof(unix.Dirent{}.Type), unsafe.Offsetof(unix.Dirent{}.Name)
	if after == "" {
		return os.ReadDir(dir)
	}
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	buffer := make([]byte, 32<<10)
	for {
		n, err := unix.Getdents(int(f.Fd()), buffer)
		if err == unix.EINTR {
			continue
		}
		if n <= 0 {
			return found, os.NewSyscallError("getdents", err)
		}
		for records := buffer[:n]; len(records) > 0; {
			record := records[:binary.NativeEndian.Uint16(records[lengthAt:])]
			records = records[len(record):]
			name, _, _ := bytes.Cut(record[nameAt:], []byte{0})
			switch {
			case string(name) == ".", string(name) == "..":
			case record[typeAt] == unix.DT_DIR:
				found = append(found, dirEntry{dir, string(name), fs.ModeDir})
			case record[typeAt] != unix.DT_REG: // as on a file system that does not tell the types
				return os.ReadDir(dir)
			case string(name) > after:
				found = append(found, dirEntry{dir, string(name), 0})
			}
		}
	}
}

// dirEntry is a folder or a regular file.
type dirEntry struct {
	dir, name string
	mode      fs.FileMode
}

func (e dirEntry) Name() string               { return e.name }
func (e dirEntry) IsDir() bool                { return e.mode.IsDir() }
func (e dirEntry) Type() fs.FileMode          { return e.mode }
func (e dirEntry) Info() (fs.FileInfo, error) { return os.Lstat(filepath.Join(e.dir, e.name)) }
