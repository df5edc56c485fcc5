package identity

import (
	"io"
	"net"
	"strings"
)

// The first bytes of TLS records. Neither HTTP/2 nor the Raft handshake starts with them.
const (
	alertRecord     = "\x15\x03"
	handshakeRecord = "\x16\x03"
	// unexpectedMessage is a complete fatal alert.
	unexpectedMessage = alertRecord + "\x03\x00\x02\x02\x0a"
)

func errRequired() error {
	return errorf(ReasonRequired, "the server requires TLS and the client connected without it").
		Next("create a certificate with `weir tls issue ROLE NAME` and give the client --tls-ca, " +
			"--tls-cert and --tls-key (or WEIR_TLS_CA, WEIR_TLS_CERT and WEIR_TLS_KEY)")
}

func errNotEnabled() error {
	return errorf(ReasonNotEnabled, "the client uses TLS and the server does not").
		Next("start the server with --tls-ca, --tls-cert and --tls-key, or remove these flags and the WEIR_TLS_* " +
			"variables from the client")
}

// rejectPlaintext tells a plaintext client why it is rejected; crypto/tls sends nothing.
func rejectPlaintext(raw net.Conn, first [5]byte) error {
	err, response := errRequired(), unexpectedMessage
	if start := string(first[:]); start == "GET /" || start == "POST " {
		response = "HTTP/1.0 400 Bad Request\r\n\r\n" + err.Error() + "; use https:// in the URL\n"
	}
	_, _ = io.WriteString(raw, response)
	return err
}

// Plaintext wraps either end of an unencrypted connection. Its first Read returns an [Error] if the peer uses TLS.
func Plaintext(raw net.Conn) net.Conn {
	return OnFirstRead(raw, func(data []byte, err error) error {
		switch text := string(data); {
		case strings.HasPrefix(text, alertRecord):
			return errRequired()
		case strings.HasPrefix(text, handshakeRecord):
			_, _ = io.WriteString(raw, ReasonNotEnabled+"\n")
			drain(raw)
			return errNotEnabled()
		default:
			return err
		}
	})
}

// OnFirstRead passes the result of a connection's first Read to inspect, which returns the error for that Read.
func OnFirstRead(conn net.Conn, inspect func(data []byte, err error) error) net.Conn {
	return &inspectedConn{Conn: conn, inspect: inspect}
}

type inspectedConn struct {
	net.Conn

	inspect func([]byte, error) error
}

func (c *inspectedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if inspect := c.inspect; inspect != nil {
		c.inspect = nil
		err = inspect(p[:n], err)
		if err != nil {
			n = 0
		}
	}
	return n, err
}
