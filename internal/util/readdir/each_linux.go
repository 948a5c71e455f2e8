package readdir

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Each visits the names in a folder, in any order. A name is valid only during its visit. Errors are those of os.ReadDir.
func Each(path string, visit func(name []byte, kind Kind)) error {
	fd, err := withoutInterrupts(func() (int, error) { return unix.Open(path, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0) })
	if err != nil {
		return &fs.PathError{Op: "open", Path: path, Err: err}
	}
	defer unix.Close(fd)
	buffer := make([]byte, 8<<10)
	for {
		n, err := withoutInterrupts(func() (int, error) { return unix.Getdents(fd, buffer) })
		if err != nil {
			return &fs.PathError{Op: "readdirent", Path: path, Err: err}
		}
		if n == 0 {
			return nil
		}
		if err := visitRecords(path, buffer[:n], visit); err != nil {
			return err
		}
	}
}

func withoutInterrupts(call func() (int, error)) (int, error) {
	for {
		if n, err := call(); err != unix.EINTR {
			return n, err
		}
	}
}

// visitRecords visits the names in a result of getdents for a folder.
func visitRecords(path string, records []byte, visit func(name []byte, kind Kind)) error {
	const lengthAt, typeAt, nameAt = unsafe.Offsetof(unix.Dirent{}.Reclen), unsafe.Offsetof(unix.Dirent{}.Type), unsafe.Offsetof(unix.Dirent{}.Name)
	for len(records) > 0 {
		record := records[:binary.NativeEndian.Uint16(records[lengthAt:])]
		records = records[len(record):]
		name, _, _ := bytes.Cut(record[nameAt:], []byte{0})
		if string(name) == "." || string(name) == ".." {
			continue
		}
		switch record[typeAt] {
		case unix.DT_REG:
			visit(name, Regular)
		case unix.DT_DIR:
			visit(name, Folder)
		case unix.DT_UNKNOWN: // some file systems do not tell
			info, err := os.Lstat(path + "/" + string(name))
			if err == nil {
				visit(name, kindOf(info.Mode()))
			} else if !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		default:
			visit(name, Other)
		}
	}
	return nil
}
