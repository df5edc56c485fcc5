package exitproof

import (
	"fmt"
	"slices"

	"golang.org/x/sys/unix"
)

// localTypes lists the file systems whose locks are host-local and last until closed. Network, cluster, FUSE and unknown
// file systems are excluded.
func localTypes() []int64 {
	return []int64{
		unix.EXT4_SUPER_MAGIC, // ext2 and ext3 too
		unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.F2FS_SUPER_MAGIC, unix.TMPFS_MAGIC, unix.OVERLAYFS_SUPER_MAGIC,
		0x2fc12fc1, // ZFS
		0xca451a4e, // bcachefs
	}
}

// keepsLocks reports whether the file is on one of localTypes.
func keepsLocks(fd int) (bool, error) {
	var fs unix.Statfs_t
	if err := unix.Fstatfs(fd, &fs); err != nil {
		return false, fmt.Errorf("statfs lock file: %w", err)
	}
	return slices.Contains(localTypes(), int64(fs.Type)), nil //nolint:unconvert // the type differs between processors
}
