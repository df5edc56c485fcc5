//go:build !linux

package diskspace

import (
	"errors"
	"os"
	"syscall"
)

func usage(s *syscall.Statfs_t) Usage {
	block := int64(s.Bsize) //nolint:unconvert // the field's type depends on the platform
	return Usage{Free: int64(s.Bavail) * block, Total: int64(s.Blocks) * block}
}

func allocate(*os.File, int64) error { return errors.ErrUnsupported }
