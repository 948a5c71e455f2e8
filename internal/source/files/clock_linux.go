package files

import (
	"io/fs"
	"syscall"

	"golang.org/x/sys/unix"
)

// hasOurClock reports whether the times of a file are known to come from the clock of this machine, and not from that of a file server.
func hasOurClock(path string) bool {
	var fs unix.Statfs_t
	if unix.Statfs(path, &fs) != nil {
		return false
	}
	switch uint32(fs.Type) {
	case unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.TMPFS_MAGIC:
		return true
	}
	return false
}

// changeTimeOf is ChangeTime for a file that os.Stat has just described.
func changeTimeOf(name string, info fs.FileInfo) uint64 {
	if s, ok := info.Sys().(*syscall.Stat_t); ok {
		return uint64(s.Ctim.Nano())
	}
	return ChangeTime(name)
}
