package exitproof

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
)

// bootIDFile holds an id that changes with every boot.
const bootIDFile = "/proc/sys/kernel/random/boot_id"

// Identity identifies a lock file. While a process has the file open, no other file can have the same identity.
type Identity struct {
	BootID string `json:"boot_id"`
	Device uint64 `json:"device"`
	// Inode is zero if the lock proves nothing, as on a network file system.
	Inode uint64 `json:"inode"`
}

// Proves reports whether holding the lock proves that no other process holds it.
func (i Identity) Proves() bool { return i.BootID != "" && i.Inode != 0 }

// BootID returns "" on systems without a boot id.
func BootID() (string, error) {
	boot, err := os.ReadFile(bootIDFile)
	if errors.Is(err, os.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("read boot id: %w", err)
	}
	return strings.TrimSpace(string(boot)), nil
}

// Identify returns the identity of an open lock file. It omits device and inode on a file system that may be shared or may lose
// locks. There, holding the lock does not prove that the previous holder has exited.
func Identify(fd int) (Identity, error) {
	boot, err := BootID()
	if err != nil {
		return Identity{}, err
	}
	identity := Identity{BootID: boot}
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
