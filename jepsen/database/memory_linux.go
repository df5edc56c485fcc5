package database

import "golang.org/x/sys/unix"

// memory is a tmpfs, used only if it has memoryNeeded bytes free.
const (
	memory       = "/dev/shm"
	memoryNeeded = 4 << 30
)

// parent returns the parent of the data directories, or "" for the default temporary directory. It prefers tmpfs, because
// writeback could stall the disk for lease-sensitive tests.
func parent() string {
	var fs unix.Statfs_t
	if unix.Statfs(memory, &fs) != nil || fs.Bavail*uint64(fs.Bsize) < memoryNeeded || unix.Access(memory, unix.W_OK) != nil {
		return ""
	}
	return memory
}
