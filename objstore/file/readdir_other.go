//go:build !linux

package file

import (
	"io/fs"
	"os"
)

// readDir is os.ReadDir in any order. It may leave out the files whose names are not greater than after.
func readDir(dir, _ string) ([]fs.DirEntry, error) { return os.ReadDir(dir) }
