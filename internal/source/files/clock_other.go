//go:build !linux

package files

// hasOurClock reports whether the times of a file are known to come from the clock of this machine.
func hasOurClock(string) bool { return false }
