package hosts

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"strings"

	"golang.org/x/sys/unix"
)

const tunDevice = "/dev/net/tun"

// host is a network namespace attached to the switch.
type host struct {
	name            string
	address, second netip.Addr
	// namespace is the host's network namespace, or nil if it shares the harness's.
	namespace *os.File
	port      *os.File // the switch's end of the TUN device
	probe     *prober
}

// device is a host's only connection to the others.
const device = "tun0"

const (
	// narrowLoopback restricts lo to 127.0.0.1, so that the rest of 127.0.0.0/8 can be routed.
	narrowLoopback = "link set lo up\naddr del 127.0.0.1/8 dev lo\naddr add 127.0.0.1/32 dev lo\n"
	// configureDevice assigns an address to the TUN device and brings it up.
	configureDevice = "addr add %s/24 dev tun0\nlink set tun0 mtu 9000 txqueuelen 10000 up\n"
	second          = "addr add %s/24 dev tun0\n"
)

// configure runs ip(8) commands in the calling thread's namespace.
func configure(commands string) error {
	cmd := exec.Command("ip", "-batch", "-") //nolint:noctx // it ends at once
	cmd.Stdin = strings.NewReader(commands)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("configure network: %w: %s", err, out)
	}
	return nil
}

// open makes the host's namespace, device and address.
func (h *host) open(ports []uint16) error {
	return onDisposableThread(func() error {
		if h.name != Own {
			if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
				return fmt.Errorf("make its namespace: %w", err)
			}
			var err error
			h.namespace, err = os.Open("/proc/thread-self/ns/net")
			if err != nil {
				return err
			}
		}
		if err := h.plug(); err != nil {
			return err
		}
		// Loopback addresses are not routed by default.
		if err := os.WriteFile("/proc/sys/net/ipv4/conf/all/route_localnet", []byte("1"), 0); err != nil {
			return err
		}
		commands := fmt.Sprintf(configureDevice+second, h.address, h.second)
		if h.name != Own { // runInit has configured the harness's namespace
			commands = narrowLoopback + commands
		}
		if err := configure(commands); err != nil {
			return err
		}
		var err error
		h.probe, err = newProber(h.address, ports)
		return err
	})
}

// plug creates the TUN device.
func (h *host) plug() error {
	fd, err := unix.Open(tunDevice, unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return fmt.Errorf("open %s: %w", tunDevice, err)
	}
	request, err := unix.NewIfreq(device)
	if err != nil {
		return err
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
		return errors.Join(fmt.Errorf("make device: %w", err), unix.Close(fd))
	}
	h.port = os.NewFile(uintptr(fd), h.name)
	return nil
}

func (h *host) close() error {
	var errs []error
	if h.probe != nil {
		errs = append(errs, h.probe.close())
	}
	for _, f := range []*os.File{h.port, h.namespace} {
		if f != nil {
			errs = append(errs, f.Close())
		}
	}
	return errors.Join(errs...)
}

// onDisposableThread calls do on an OS thread that exits afterwards.
func onDisposableThread(do func() error) error {
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread() // never unlocked: the thread ends with this goroutine
		done <- do()
	}()
	return <-done
}
