package identity

import (
	"errors"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/internal/base/advice"
)

// Reason codes. They never change.
const (
	ReasonRequired    = "TLS_REQUIRED"
	ReasonNotEnabled  = "TLS_NOT_ENABLED"
	ReasonFileInvalid = "TLS_FILE_INVALID"
	ReasonFileExists  = "TLS_FILE_EXISTS"
	ReasonExpired     = "TLS_CERT_EXPIRED"
	ReasonNotYetValid = "TLS_CERT_NOT_YET_VALID"
	ReasonUntrusted   = "TLS_CERT_UNTRUSTED"
	ReasonWrongName   = "TLS_CERT_WRONG_NAME"
	ReasonWrongRole   = "TLS_CERT_WRONG_ROLE"
	ReasonRejected    = "TLS_CERT_REJECTED"
	ReasonHandshake   = "TLS_HANDSHAKE_FAILED"
)

// Error is a problem with a certificate or the TLS configuration, as opposed to a network failure.
type Error struct {
	Reason string
	// Message names the certificate and the remedy.
	advice.Message
}

// Error returns the reason code and the message.
func (e *Error) Error() string { return e.Reason + ": " + e.Line() }

// Parts implements [advice.Explained].
func (e *Error) Parts() advice.Message { return e.Message }

func errorf(reason, format string, args ...any) *advice.Error {
	return advice.Errorf(format, args...).Typed(func(m advice.Message) error { return &Error{Reason: reason, Message: m} })
}

// inFile adds a file name to an [Error].
func inFile(path string, err error) error {
	if e, ok := errors.AsType[*Error](err); ok {
		named := *e
		named.Summary = path + ": " + e.Summary
		return &named
	}
	return err
}

// maxRejections bounds the log lines that unauthenticated peers can cause per minute.
const maxRejections = 64

// RejectionLog logs failed handshakes, each distinct error once a minute. It is safe for concurrent use.
type RejectionLog struct {
	Logger hclog.Logger

	mu    sync.Mutex
	since time.Time
	seen  map[Error]bool
}

// Report logs err if it is an [Error]. Network errors, such as those of TCP health checks, are ignored.
func (l *RejectionLog) Report(from net.Addr, err error) {
	e, ok := errors.AsType[*Error](err)
	if !ok {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := clock.Wall(); now.Sub(l.since) >= time.Minute {
		l.since, l.seen = now, map[Error]bool{}
	}
	if !l.seen[*e] && len(l.seen) < maxRejections {
		l.seen[*e] = true
		l.Logger.Warn("connection rejected", "from", from.String(), "error", e)
	}
}
