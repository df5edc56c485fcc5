package serve

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/internal/node/exitproof"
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
	identity, err := exitproof.Identify(fd)
	return dispatcher.LockIdentity(identity), err
}
