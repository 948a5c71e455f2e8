package files

import (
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
