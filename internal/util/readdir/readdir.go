// Package readdir reads the names in a folder without allocating memory for each. A cycle reads several folders with thousands
// of files, and needs only a few of their names.
package readdir

import "os"

// Kind is what a name stands for. A symbolic link is not followed, so it is Other.
type Kind int

const (
	Other Kind = iota
	Regular
	Folder
)

func kindOf(mode os.FileMode) Kind {
	switch {
	case mode.IsDir():
		return Folder
	case mode.IsRegular():
		return Regular
	}
	return Other
}
