package process

import (
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

// Relay returns a port on loopback that leads to an address. It calls before with whatever a client has sent, and then forwards that.
func Relay(t testing.TB, address string, before func(request []byte)) int {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for {
			from, err := listener.Accept()
			if err != nil {
				return
			}
			go relay(from, address, before)
		}
	}()
	return listener.Addr().(*net.TCPAddr).Port
}

func relay(from net.Conn, address string, before func([]byte)) {
	defer func() { _ = from.Close() }()
	to, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	defer func() { _ = to.Close() }()
	go func() {
		_, _ = io.Copy(from, to)
		_ = from.Close()
	}()
	request := make([]byte, 1<<16)
	for {
		n, err := from.Read(request)
		if err != nil {
			return
		}
		before(request[:n])
		_, _ = to.Write(request[:n]) // the other direction reports a failure, after the server's last message
	}
}
