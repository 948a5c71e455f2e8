//go:build !linux

package files

import "io/fs"

// hasOurClock reports whether the times of a file are known to come from the clock of this machine.
func hasOurClock(string) bool { return false }

func changeTimeOf(name string, _ fs.FileInfo) uint64 { return ChangeTime(name) }
