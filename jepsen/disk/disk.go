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

// size is that of a disk; the file behind it is sparse. XFS wants 300 MB at least.
const size = 320 << 20

// Disk is the file system of one folder. It is not safe for concurrent use.
type Disk struct {
	folder, image string
	frozen        bool
}

// Missing is why there are no disks here, "" if there are. Mounts must be the harness's own: own says so.
func Missing(own bool) string {
	if !own {
		return "disk faults need the harness's namespaces: root, /dev/net/tun and ip"
	}
	if _, err := exec.LookPath("mkfs.xfs"); err != nil {
		return "there is no mkfs.xfs; the package xfsprogs has it"
	}
	return ""
}

// Make puts a new disk at a folder.
func Make(ctx context.Context, folder string) (*Disk, error) {
	d := &Disk{folder: folder, image: folder + ".xfs"}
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
	if err := os.MkdirAll(folder, 0o750); err != nil {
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
	return run(ctx, "mount", "-o", "loop", d.image, d.folder)
}

// Close unmounts the disk. What was on it stays in the folder. Nobody may use it any more; it may be called again.
func (d *Disk) Close(ctx context.Context) error {
	if d.image == "" {
		return nil
	}
	kept := d.folder + ".kept"
	if err := errors.Join(d.Mend(), run(ctx, "cp", "-a", d.folder, kept)); err != nil {
		return errors.Join(err, d.unmount())
	}
	if err := errors.Join(d.unmount(), os.Remove(d.image), os.Remove(d.folder)); err != nil {
		return fmt.Errorf("close disk: %w", err)
	}
	d.image = ""
	return os.Rename(kept, d.folder)
}

// unmount waits for processes that were just killed to let go.
func (d *Disk) unmount() error {
	for end := time.Now().Add(10 * time.Second); ; time.Sleep(2 * time.Millisecond) {
		err := unix.Unmount(d.folder, 0)
		if err == nil {
			return nil
		}
		if !errors.Is(err, unix.EBUSY) || time.Now().After(end) {
			return fmt.Errorf("unmount %s: %w", d.folder, err)
		}
	}
}

// CutPower loses at this instant all that was not synced, and lets every access fail until [Disk.Restore].
func (d *Disk) CutPower() error {
	const (
		shutDown = 0x8004587d // XFS_IOC_GOINGDOWN
		noFlush  = 2          // not even the file system's own log is written
	)
	how := uint32(noFlush)
	if err := d.control(shutDown, uintptr(unsafe.Pointer(&how))); err != nil { //nolint:gosec // the call takes a pointer
		return fmt.Errorf("cut the power of %s: %w", d.folder, err)
	}
	return nil
}

// Restore makes a disk whose power was cut usable again. Whoever used it must be gone.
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

// Freeze lets every write hang until [Disk.Mend].
func (d *Disk) Freeze() error {
	if err := d.control(freeze, 0); err != nil {
		return fmt.Errorf("freeze %s: %w", d.folder, err)
	}
	d.frozen = true
	return nil
}

func (d *Disk) filler() string { return filepath.Join(d.folder, "filler") }

// Fill leaves no space, until [Disk.Mend].
func (d *Disk) Fill() error {
	file, err := os.Create(d.filler())
	if err != nil {
		return fmt.Errorf("fill %s: %w", d.folder, err)
	}
	// Large pieces first, then what is left.
	at := int64(0)
	for piece := int64(64 << 20); piece >= 4<<10; {
		switch err := unix.Fallocate(int(file.Fd()), 0, at, piece); {
		case err == nil:
			at += piece
		case errors.Is(err, unix.ENOSPC):
			piece /= 2
		case !errors.Is(err, unix.EINTR):
			return errors.Join(fmt.Errorf("fill %s: %w", d.folder, err), file.Close())
		}
	}
	return file.Close()
}

// Mend lets writes go on and gives the space back.
func (d *Disk) Mend() error {
	if d.frozen {
		if err := d.control(thaw, 0); err != nil {
			return fmt.Errorf("thaw %s: %w", d.folder, err)
		}
		d.frozen = false
	}
	if err := os.Remove(d.filler()); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("give the space of %s back: %w", d.folder, err)
	}
	return nil
}

func (d *Disk) control(request, argument uintptr) error {
	folder, err := os.Open(d.folder)
	if err != nil {
		return err
	}
	_, _, code := unix.Syscall(unix.SYS_IOCTL, folder.Fd(), request, argument)
	if err := folder.Close(); err != nil {
		return err
	}
	if code != 0 {
		return code
	}
	return nil
}
