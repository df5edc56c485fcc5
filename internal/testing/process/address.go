package process

import (
	"net"
	"os"
	"strconv"
	"sync/atomic"
	"testing"
)

// The ports lie above Weir's default ports, and below those that weir dev and the kernel choose at random. Otherwise a parallel
// test could take a port before the process that it is meant for listens on it.
const firstPort, ports = 7500, 2500

var portsTried atomic.Int64

// FreeAddresses returns unused loopback addresses. No other caller in this process ever gets them, and no caller in another process
// does until the test ends.
func FreeAddresses(t testing.TB, n int) (addresses []string) {
	t.Helper()
	const spacing = 397 // keeps test processes with neighboring ids apart
	for len(addresses) < n {
		tried := int(portsTried.Add(1))
		if tried > ports {
			t.Fatal("no free port is left on 127.0.0.1")
		}
		address := net.JoinHostPort("127.0.0.1", strconv.Itoa(firstPort+(os.Getpid()*spacing+tried)%ports))
		if reserve(t, address) {
			addresses = append(addresses, address)
		}
	}
	return addresses
}

// reserve reports whether the test may use a TCP port. That port is unbound until its server starts, and again whenever the test
// kills the server, so the UDP port with the same number tells the tests of other packages that it is taken.
func reserve(t testing.TB, address string) bool {
	var config net.ListenConfig
	marker, err := config.ListenPacket(t.Context(), "udp", address)
	if err != nil {
		return false
	}
	t.Cleanup(func() { _ = marker.Close() })
	l, err := config.Listen(t.Context(), "tcp", address)
	return err == nil && l.Close() == nil
}
