package disk

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// defaultSize is the size of the sparse image. XFS requires at least 300 MB.
const defaultSize = 320 << 20

// Disk is a file system mounted on one directory. It is not safe for concurrent use.
type Disk struct {
	dir, image string
	frozen     bool
}

// Missing returns why disk faults are unavailable, or "". own is whether the harness has a private mount namespace.
func Missing(own bool) string {
	if !own {
		return "disk faults need the harness's namespaces: root, /dev/net/tun and ip"
	}
	if _, err := exec.LookPath("mkfs.xfs"); err != nil {
		return "there is no mkfs.xfs; the package xfsprogs has it"
	}
	return ""
}

// Make mounts a new disk on dir.
func Make(ctx context.Context, dir string) (*Disk, error) { return MakeSized(ctx, dir, defaultSize) }

// MakeSized is [Make] with a size in bytes.
func MakeSized(ctx context.Context, dir string, size int64) (*Disk, error) {
	d := &Disk{dir: dir, image: dir + ".xfs"}
	file, err := os.Create(d.image)
	if err != nil {
		return nil, fmt.Errorf("make disk: %w", err)
	}
	if err := errors.Join(file.Truncate(size), file.Close()); err != nil {
		return nil, fmt.Errorf("make disk: %w", err)
	}
	if err := run(ctx, "mkfs.xfs", "-q", d.image); err != nil {
		return nil, fmt.Errorf("make disk: %w", err)
	}
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return nil, fmt.Errorf("make disk: %w", err)
	}
	return d, d.mount(ctx)
}

func run(ctx context.Context, program string, args ...string) error {
	if out, err := exec.CommandContext(ctx, program, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", program, err, out)
	}
	return nil
}

func (d *Disk) mount(ctx context.Context) error {
	return run(ctx, "mount", "-o", "loop", d.image, d.dir)
}

// Close unmounts the disk and leaves a copy of its contents in the directory. The disk must be unused. Close is idempotent.
func (d *Disk) Close(ctx context.Context) error {
	if d.image == "" {
		return nil
	}
	kept := d.dir + ".kept"
	if err := errors.Join(d.Heal(), run(ctx, "cp", "-a", d.dir, kept)); err != nil {
		return errors.Join(err, d.unmount())
	}
	if err := errors.Join(d.unmount(), os.Remove(d.image), os.Remove(d.dir)); err != nil {
		return fmt.Errorf("close disk: %w", err)
	}
	d.image = ""
	return os.Rename(kept, d.dir)
}

// unmount retries while recently killed processes still hold the mount.
func (d *Disk) unmount() error {
	for end := time.Now().Add(10 * time.Second); ; time.Sleep(2 * time.Millisecond) {
		err := unix.Unmount(d.dir, 0)
		if err == nil {
			return nil
		}
		if !errors.Is(err, unix.EBUSY) || time.Now().After(end) {
			return fmt.Errorf("unmount %s: %w", d.dir, err)
		}
	}
}

// CutPower discards all unsynced writes and fails every access until [Disk.Restore].
func (d *Disk) CutPower() error {
	const (
		shutDown = 0x8004587d // XFS_IOC_GOINGDOWN
		noFlush  = 2          // not even the file system's own log is written
	)
	how := uint32(noFlush)
	if err := d.control(shutDown, uintptr(unsafe.Pointer(&how))); err != nil { //nolint:gosec // the call takes a pointer
		return fmt.Errorf("cut the power of %s: %w", d.dir, err)
	}
	return nil
}

// Restore remounts the disk after CutPower. All processes that used it must have exited.
func (d *Disk) Restore(ctx context.Context) error {
	if err := d.unmount(); err != nil {
		return err
	}
	return d.mount(ctx)
}

const (
	freeze = 0xc0045877 // FIFREEZE
	thaw   = 0xc0045878 // FITHAW
)

// Freeze blocks all writes until [Disk.Heal].
func (d *Disk) Freeze() error {
	if err := d.control(freeze, 0); err != nil {
		return fmt.Errorf("freeze %s: %w", d.dir, err)
	}
	d.frozen = true
	return nil
}

func (d *Disk) filler() string { return filepath.Join(d.dir, "filler") }

// Fill consumes all free space until [Disk.Heal].
func (d *Disk) Fill() error {
	file, err := os.Create(d.filler())
	if err != nil {
		return fmt.Errorf("fill %s: %w", d.dir, err)
	}
	// Allocate large pieces first, and halve the size whenever a piece no longer fits.
	at := int64(0)
	for piece := int64(64 << 20); piece >= 4<<10; {
		switch err := unix.Fallocate(int(file.Fd()), 0, at, piece); {
		case err == nil:
			at += piece
		case errors.Is(err, unix.ENOSPC):
			piece /= 2
		case !errors.Is(err, unix.EINTR):
			return errors.Join(fmt.Errorf("fill %s: %w", d.dir, err), file.Close())
		}
	}
	return file.Close()
}

// Heal undoes Freeze and Fill.
func (d *Disk) Heal() error {
	if d.frozen {
		if err := d.control(thaw, 0); err != nil {
			return fmt.Errorf("thaw %s: %w", d.dir, err)
		}
		d.frozen = false
	}
	if err := os.Remove(d.filler()); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("free space on %s: %w", d.dir, err)
	}
	return nil
}

func (d *Disk) control(request, argument uintptr) error {
	dir, err := os.Open(d.dir)
	if err != nil {
		return err
	}
	_, _, code := unix.Syscall(unix.SYS_IOCTL, dir.Fd(), request, argument)
	if err := dir.Close(); err != nil {
		return err
	}
	if code != 0 {
		return code
	}
	return nil
}
