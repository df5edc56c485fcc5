// Package neterror shortens the connection errors of database drivers. A driver names the address in each layer of its error,
// and again for each attempt, which buries the one fact that the reader needs.
package neterror

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strings"
	"syscall"
)

// NextStep is the advice for a database that cannot be reached.
const NextStep = "Check that the database server is running, and that the agents can reach it."

// Advice returns the next step for a failed connection. If the driver has refused the server, that server is running, and
// [NextStep] would mislead. The drivers have no error type for a refused authentication method.
func Advice(err error) string {
	switch {
	case isUntrusted(err):
		return "Check that the server's TLS certificate is for the URI's host name, and name its CA in the URI with sslrootcert=PATH. " +
			"To connect without verifying the server, use sslmode=require."
	case lacksTLS(err):
		return "Turn on TLS at the server. To send the password and all rows in plaintext, put sslmode=disable into the URI."
	case strings.Contains(err.Error(), "require_auth"):
		return "Make require_auth in the URI agree with the server's pg_hba.conf."
	default:
		return NextStep
	}
}

// IsTLSFailure reports whether a server has responded, but cannot give the protection that the URI's TLS mode asks for.
func IsTLSFailure(err error) bool { return isUntrusted(err) || lacksTLS(err) }

func isUntrusted(err error) bool {
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	return untrusted
}

// lacksTLS recognizes the messages of both drivers. With sslmode=prefer, only an attempt before the last can have that cause.
func lacksTLS(err error) bool {
	last := innermost(err).Error()
	return strings.Contains(last, "server refused TLS connection") || strings.Contains(last, "server does not support TLS")
}

// Cause says in a few words why a connection failed, such as "connection refused".
func Cause(err error) string {
	if lookup, ok := errors.AsType[*net.DNSError](err); ok {
		return "name lookup failed: " + lookup.Err
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errno.Error()
	}
	network, ok := errors.AsType[net.Error](err)
	switch {
	case ok && network.Timeout(), errors.Is(err, context.DeadlineExceeded):
		return "timed out"
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return "the connection was closed"
	default:
		return strings.Join(strings.Fields(innermost(err).Error()), " ")
	}
}

// innermost unwraps an error completely. Of several attempts, it follows the last.
func innermost(err error) error {
	for {
		inner := errors.Unwrap(err)
		if joined, ok := err.(interface{ Unwrap() []error }); ok {
			for _, attempt := range joined.Unwrap() {
				inner = attempt
			}
		}
		if inner == nil {
			return err
		}
		err = inner
	}
}
