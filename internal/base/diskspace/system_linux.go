package diskspace

import (
	"errors"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

func usage(s *syscall.Statfs_t) Usage {
	block := uint64(s.Frsize)
	return Usage{Free: int64(s.Bavail * block), Total: int64(s.Blocks * block), InMemory: s.Type == unix.TMPFS_MAGIC}
}

// allocate leaves the file's length at 0, so that a copy of the directory does not include the reserve.
func allocate(f *os.File, size int64) error {
	for {
		if err := unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, size); !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}
