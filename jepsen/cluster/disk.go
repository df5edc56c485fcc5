package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// diskScript mounts a file system in a process's private mount namespace. Write barriers are off, so that load on the host's
// disk does not stall writes. It retries because a frozen disk cannot be mounted.
const diskScript = `disk=$1 dir=$2; shift 2; mkdir -p "$dir" || exit 1
for try in $(seq 200); do mount -o barrier=0 "$disk" "$dir" && exec "$@"; sleep 0.1; done; exit 1`

// CanMount reports whether processes can have private file systems, which requires root and loop devices.
func CanMount(ctx context.Context, dir string) bool {
	disk, err := makeDisk(ctx, filepath.Join(dir, "probe"))
	if err != nil {
		return false
	}
	defer os.Remove(filepath.Join(dir, "probe"+diskSuffix)) //nolint:errcheck // best-effort cleanup
	defer disk.open.Close()                                 //nolint:errcheck // best-effort cleanup
	mountPoint := filepath.Join(dir, "probe.mount")
	defer os.Remove(mountPoint) //nolint:errcheck // it is empty
	return exec.CommandContext(ctx, "unshare", "--mount", "sh", "-c", diskScript, "sh", disk.device, mountPoint, "true").Run() == nil
}

const diskSuffix = ".ext4"

// disk is a loop device. The kernel releases it on last close or unmount, even if the harness is killed.
type disk struct {
	device string
	open   *os.File
}

// makeDisk creates a disk with an empty file system. The device must be reused across restarts: a frozen mount outlives its
// process, and two devices over one file would corrupt it.
func makeDisk(ctx context.Context, path string) (*disk, error) {
	path += diskSuffix
	file, err := os.Create(path)
	if err != nil {
		return nil, fmt.Errorf("make disk: %w", err)
	}
	defer file.Close()     //nolint:errcheck // the loop device keeps a reference
	const size = 512 << 20 // the file is sparse, so this costs no space
	if err := file.Truncate(size); err != nil {
		return nil, fmt.Errorf("make disk: %w", err)
	}
	if out, err := exec.CommandContext(ctx, "mkfs.ext4", "-q", path).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("make disk: %w: %s", err, out)
	}
	device, err := attach(file)
	if err != nil {
		return nil, fmt.Errorf("make disk: %w", errors.Join(err, os.Remove(path)))
	}
	return &disk{device: device.Name(), open: device}, nil
}

// attach attaches file to an auto-clearing loop device.
func attach(file *os.File) (*os.File, error) {
	control, err := os.OpenFile("/dev/loop-control", os.O_RDWR, 0)
	if err != nil {
		return nil, fmt.Errorf("find a free loop device: %w", err)
	}
	defer control.Close() //nolint:errcheck // nothing was written
	for {
		n, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
		if err != nil {
			return nil, fmt.Errorf("find a free loop device: %w", err)
		}
		device, err := os.OpenFile(fmt.Sprintf("/dev/loop%d", n), os.O_RDWR, 0)
		if err != nil {
			return nil, fmt.Errorf("open loop device: %w", err)
		}
		err = unix.IoctlLoopConfigure(int(device.Fd()), &unix.LoopConfig{
			Fd: uint32(file.Fd()), Info: unix.LoopInfo64{Flags: unix.LO_FLAGS_AUTOCLEAR},
		})
		if err == nil {
			return device, nil
		}
		err = errors.Join(err, device.Close())
		if !errors.Is(err, unix.EBUSY) { // EBUSY: lost a race for the device
			return nil, fmt.Errorf("set up loop device %d: %w", n, err)
		}
	}
}

// onDisk puts a process's data directory on its own file system.
func (c *Cluster) onDisk(ctx context.Context, p *Process) error {
	d, err := makeDisk(ctx, filepath.Join(c.config.Dir, p.Name))
	if err != nil {
		return err
	}
	c.disks = append(c.disks, d)
	p.args = append([]string{"--mount", "sh", "-c", diskScript, "sh", d.device, c.DataDir(p.Name), p.binary}, p.args...)
	p.binary = "/usr/bin/unshare"
	return nil
}

// FreezeDisk blocks a server's disk writes for d and then returns. A separate process thaws the disk, even if the harness is
// killed.
func (c *Cluster) FreezeDisk(ctx context.Context, p *Process, d time.Duration) error {
	cmd := exec.CommandContext(context.WithoutCancel(ctx), "nsenter", "--mount", "--target", strconv.Itoa(p.PID()), "sh", "-c",
		`fsfreeze -f "$1" && { sleep "$2"; fsfreeze -u "$1"; }`, "sh", c.DataDir(p.Name), fmt.Sprintf("%.3f", d.Seconds()))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("freeze the disk of %s: %w: %s", p.Name, err, out)
	}
	return nil
}
