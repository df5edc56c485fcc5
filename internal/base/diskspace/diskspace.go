// Package diskspace measures free disk space, and manages the reserve file of a data directory. That file occupies space
// while there is enough, so that a server can free some by deleting it when the disk is full.
package diskspace

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

const (
	reserveFile = "reserve"
	// Minimum is enough space to create a data directory or to rewrite its small files.
	Minimum = 256 << 10
	// minInodes is more than one, or else releasing the reserve file would look like a recovery.
	minInodes = 8
)

// Usage describes a file system.
type Usage struct {
	// Free is the number of bytes available to unprivileged users, or 0 if NoInodes is set.
	Free int64
	// Total is 0 if the file system reports no size.
	Total int64
	// InMemory is set for tmpfs.
	InMemory bool
	// NoInodes means that hardly any file can be created.
	NoInodes bool
}

// Measure returns the usage of the file system that holds dir, or would hold it.
func Measure(dir string) (Usage, error) {
	var s syscall.Statfs_t
	err := syscall.Statfs(dir, &s)
	if parent := filepath.Dir(dir); errors.Is(err, fs.ErrNotExist) && parent != dir {
		return Measure(parent)
	}
	if err != nil {
		return Usage{}, fmt.Errorf("measure the free space of %s: %w", dir, err)
	}
	u := usage(&s)
	if s.Files > 0 && s.Ffree < minInodes {
		u.Free, u.NoInodes = 0, true
	}
	return u, nil
}

// DefaultReserve is the size of the reserve file. On tmpfs it is small, because it takes memory.
func (u Usage) DefaultReserve() int64 {
	if u.InMemory {
		return min(1<<20, u.Total/32)
	}
	return min(64<<20, u.Total/32)
}

// DefaultThreshold returns the free space below which a server counts as low on disk, given the size of its log and
// snapshot. The result is at most a quarter of the file system. The log file never shrinks, so without that cap a small
// disk could stay low forever.
func (u Usage) DefaultThreshold(data int64) int64 {
	return min(max(min(512<<20, u.Total/16), 2*data), u.Total/4)
}

// IsExhausted reports whether an error means that the disk or the user's quota is full. It compares text, because
// hashicorp/raft and bbolt format such errors without wrapping them.
func IsExhausted(err error) bool {
	return err != nil && (strings.Contains(err.Error(), syscall.ENOSPC.Error()) || strings.Contains(err.Error(), syscall.EDQUOT.Error()))
}

// Reserved returns the number of bytes allocated to the reserve file of dir.
func Reserved(dir string) int64 {
	var s syscall.Stat_t
	if syscall.Stat(filepath.Join(dir, reserveFile), &s) != nil {
		return 0
	}
	return s.Blocks * 512
}

// Reserve grows the reserve file of dir to size bytes without writing them. After an error there is no reserve file.
func Reserve(dir string, size int64) error {
	f, err := os.OpenFile(filepath.Join(dir, reserveFile), os.O_WRONLY|os.O_CREATE, 0o600)
	if err == nil {
		err = errors.Join(allocate(f, size), f.Close())
	}
	if err == nil && Reserved(dir) < size {
		err = errors.ErrUnsupported // some file systems report success and allocate nothing
	}
	if err != nil {
		Release(dir)
		return fmt.Errorf("allocate the reserve file in %s: %w", dir, err)
	}
	return nil
}

// Release deletes the reserve file of dir and reports whether there was one.
func Release(dir string) bool { return os.Remove(filepath.Join(dir, reserveFile)) == nil }
