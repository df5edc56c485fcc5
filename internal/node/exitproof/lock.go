package exitproof

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// A lock directory has this layout. A name that begins with a dot is still being created.
//
//	weir-UID/PROCESS/lock      locked for as long as the process or one of its descendants lives
//	weir-UID/PROCESS/SCOPE.ID  a record for each of the process's workers
//	weir-UID/PROCESS/exited    created by the first witness, to date the cleanup
//	weir-UID/PROCESS/crash     the crash output of the Go or Python runtime
//	weir-UID/PROCESS/ID-hung   the [Evidence] of a worker that exits because of a hung handler
//	weir-UID/PROCESS/ID-N      the [Evidence] that names the shard whose handler runs in goroutine or thread N
//
// Witnesses take every name with an inner dot for a record, and ignore other names that they do not know.
const (
	lockName   = "lock"
	exitedName = "exited"
	crashName  = "crash"
	hungNote   = "hung"
)

// record is what a witness needs to report a worker's exit.
type record struct {
	Worker

	Lock Identity `json:"lock"`
}

// heldLock is this process's lock in one lock directory.
type heldLock struct {
	dir      string // weir-UID/PROCESS
	identity Identity
	// The descriptors are deliberately no os.File, which a finalizer could close while the process is working.
	fds []int
}

// acquire creates the process's directory. It gets its name only once it is locked, so that no witness takes it for a dead one.
func acquire(parent, process string) (*heldLock, error) {
	shared, err := privateDir(parent)
	if err != nil {
		return nil, err
	}
	l := &heldLock{dir: filepath.Join(shared, "."+process)}
	if err := os.Mkdir(l.dir, 0o700); err != nil {
		return nil, err
	}
	final := filepath.Join(shared, process)
	err = l.lock()
	if err == nil {
		err = os.Rename(l.dir, final)
	}
	if err != nil {
		l.release()
		return nil, err
	}
	l.dir = final
	return l, nil
}

// privateDir returns this user's directory in parent. Another user who could write to it could forge the exit of a live worker.
func privateDir(parent string) (string, error) {
	dir := filepath.Join(parent, "weir-"+strconv.Itoa(os.Geteuid()))
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return "", err
	}
	info, err := os.Lstat(dir)
	if err != nil {
		return "", err
	}
	owner, ok := info.Sys().(*syscall.Stat_t)
	if !ok || !info.IsDir() || int(owner.Uid) != os.Geteuid() || info.Mode().Perm()&0o022 != 0 {
		return "", fmt.Errorf("%s is not a directory to which only this user can write", dir)
	}
	return dir, nil
}

// lock keeps the lock in descriptors that children inherit, because a child may go on with its parent's work. A new child's own
// files replace its lowest descriptors, and a few next to its parent's highest pipe. Two high numbers that are far apart survive that.
func (l *heldLock) lock() error {
	f, err := os.OpenFile(filepath.Join(l.dir, lockName), os.O_CREATE|os.O_EXCL|os.O_RDONLY, 0o600)
	if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // nothing is written, and the duplicates keep the lock
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return fmt.Errorf("lock %s: %w", f.Name(), err)
	}
	l.identity, err = Identify(int(f.Fd()))
	if err != nil {
		return err
	}
	if !l.identity.Proves() {
		return fmt.Errorf("%s is not on a local file system of Linux", filepath.Dir(l.dir))
	}
	for _, lowest := range []int{500, 900} { // below the usual limit of 1,024
		if n := len(l.fds); n > 0 {
			lowest = max(lowest, l.fds[n-1]+100)
		}
		fd, err := unix.FcntlInt(f.Fd(), unix.F_DUPFD, lowest)
		if err != nil {
			return fmt.Errorf("duplicate the descriptor of %s: %w", f.Name(), err)
		}
		l.fds = append(l.fds, fd)
	}
	return nil
}

// write replaces a worker's record. It needs no sync, because a record means nothing after a reboot.
func (l *heldLock) write(name string, w Worker) error {
	text, err := json.Marshal(record{Worker: w, Lock: l.identity})
	if err != nil {
		return err
	}
	partial := filepath.Join(l.dir, "."+name)
	if err := os.WriteFile(partial, text, 0o600); err != nil {
		return err
	}
	return os.Rename(partial, filepath.Join(l.dir, name))
}

// release removes the process's directory, and unlocks it only if that has succeeded.
func (l *heldLock) release() {
	if os.RemoveAll(l.dir) != nil {
		return
	}
	for _, fd := range l.fds {
		_ = syscall.Close(fd)
	}
}

// probe reports whether the process of a directory may be alive. If not, it returns the identity of the free lock, which is zero if
// the file is missing: a cleaner of temporary files can remove it under a live process.
func probe(dir string) (free Identity, alive bool) {
	fd, err := syscall.Open(filepath.Join(dir, lockName), syscall.O_RDONLY|syscall.O_CLOEXEC|syscall.O_NOFOLLOW, 0)
	if err != nil {
		return Identity{}, !errors.Is(err, fs.ErrNotExist)
	}
	defer syscall.Close(fd) //nolint:errcheck // nothing is written
	if syscall.Flock(fd, syscall.LOCK_SH|syscall.LOCK_NB) != nil {
		return Identity{}, true
	}
	free, err = Identify(fd)
	return free, err != nil
}
