//go:build !linux

package file

import "os"

var writeBody = copyBody

func allocate(*os.File, int64, int64) bool { return false }
