//go:build !linux

package readdir

import "os"

// Each visits the names in a folder, in any order. A name is valid only during its visit. Errors are those of os.ReadDir.
func Each(path string, visit func(name []byte, kind Kind)) error {
	entries, err := os.ReadDir(path)
	for _, e := range entries {
		visit([]byte(e.Name()), kindOf(e.Type()))
	}
	return err
}
