package serve

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/weir-project/weir/dispatcher"
)

// lockDir creates dir if necessary and locks it until the process exits. It fails if another process holds the lock.
//
// The descriptor is deliberately not an os.File, which a finalizer or an early defer could close while sinks are open.
// Losing the lock would let a successor end this incarnation while it is still writing.
func lockDir(dir string) (dispatcher.LockIdentity, error) {
	var none dispatcher.LockIdentity
	if dir == "" {
		return none, errors.New("a data directory is required, and each agent needs its own")
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return none, fmt.Errorf("create data directory: %w", err)
	}
	path := filepath.Join(dir, "agent.lock")
	fd, err := syscall.Open(path, syscall.O_CREAT|syscall.O_RDWR|syscall.O_CLOEXEC, 0o600)
	if err != nil {
		return none, fmt.Errorf("open lock file %s: %w", path, err)
	}
	if err := syscall.Flock(fd, syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		closed := syscall.Close(fd)
		if errors.Is(err, syscall.EWOULDBLOCK) {
			return none, errors.Join(fmt.Errorf("data directory %s is in use by another agent: stop it, or use another directory", dir), closed)
		}
		return none, errors.Join(fmt.Errorf("lock %s: %w", path, err), closed)
	}
	return identify(fd)
}

// bootIDFile holds an id that changes with every boot.
const bootIDFile = "/proc/sys/kernel/random/boot_id"

// bootID returns "" on systems without a boot id.
func bootID() (string, error) {
	boot, err := os.ReadFile(bootIDFile)
	if errors.Is(err, os.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("read boot id: %w", err)
	}
	return strings.TrimSpace(string(boot)), nil
}

// identify returns what proves to the servers that this process holds its predecessor's lock, and so that the predecessor
// has exited: the boot id, and the lock file's device and inode. It omits device and inode on a file system that may be
// shared or may lose locks. There, holding the lock does not prove that the previous holder has exited.
func identify(fd int) (dispatcher.LockIdentity, error) {
	boot, err := bootID()
	if err != nil {
		return dispatcher.LockIdentity{}, err
	}
	identity := dispatcher.LockIdentity{BootID: boot}
	local, err := keepsLocks(fd)
	if err != nil || !local {
		return identity, err
	}
	var stat syscall.Stat_t
	if err := syscall.Fstat(fd, &stat); err != nil {
		return identity, fmt.Errorf("stat lock file: %w", err)
	}
	identity.Device, identity.Inode = uint64(stat.Dev), stat.Ino //nolint:unconvert // Dev is signed on some systems
	return identity, nil
}
