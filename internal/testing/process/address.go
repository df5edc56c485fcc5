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

// FreeAddresses returns unused loopback addresses that no other caller in this process gets.
func FreeAddresses(t testing.TB, n int) (addresses []string) {
	t.Helper()
	const spacing = 397 // keeps test processes with neighboring ids apart
	for len(addresses) < n {
		tried := int(portsTried.Add(1))
		if tried > ports {
			t.Fatal("no free port is left on 127.0.0.1")
		}
		address := net.JoinHostPort("127.0.0.1", strconv.Itoa(firstPort+(os.Getpid()*spacing+tried)%ports))
		if l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", address); err == nil && l.Close() == nil {
			addresses = append(addresses, address)
		}
	}
	return addresses
}
