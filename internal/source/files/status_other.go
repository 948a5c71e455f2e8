//go:build !linux

package files

import (
	"io/fs"
	"os"
)

// inode tells a file from another one that later has its name.
type inode struct{ info fs.FileInfo }

func (n inode) is(other inode) bool { return os.SameFile(n.info, other.info) }

// openFolder keeps a folder open only on Linux.
type openFolder struct{}

func (*openFolder) open(string) {}
func (*openFolder) close()      {}

func (*openFolder) stat(name string) (status, error) {
	info, err := os.Stat(name)
	if err != nil {
		return status{}, err
	}
	return status{
		isRegular: info.Mode().IsRegular(), isFolder: info.IsDir(),
		size: info.Size(), modified: info.ModTime(), changed: ChangeTime(name), inode: inode{info},
	}, nil
}
