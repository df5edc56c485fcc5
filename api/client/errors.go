package client

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/weir-project/weir/api/internal/conns"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/dialer"
	"github.com/weir-project/weir/internal/base/errorcodes"
	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/internal/rpc/outcome"
)

// Class is the outcome of an unsuccessful request.
type Class = outcome.Class

// Error classes.
const (
	// Rejected means that the request was rejected with a stable reason code and changed nothing.
	Rejected = outcome.Rejected
	// NotProposed means that the request was not applied and never will be. It also covers a read that got no response.
	NotProposed = outcome.NotProposed
	// Unknown means that the request may have been applied. Retry only with the same request id.
	Unknown = outcome.Unknown
	// Invalid means that the request is malformed.
	Invalid = outcome.Invalid
	// Fault means an internal error in the server or client, or an incompatibility between them.
	Fault = outcome.Fault
)

// Error describes a failed call.
type Error struct {
	Class Class
	// Reason is the stable reason code.
	Reason string
	// Message is a human-readable description, and Explanation the same in parts; see [Error.Explain].
	Message     string
	Explanation session.Explanation
	// Facts are the verdict's facts by name: operator, epoch, node, leader and so on; numbers are decimal.
	Facts map[string]string
	// RequestID and RequestTimeMS identify a mutating request. Put them in the header of a retry.
	RequestID     string
	RequestTimeMS uint64
	// Err is the cause: a gRPC status or the context's error.
	Err error
}

// Error returns the reason code, if any, and the message.
func (e *Error) Error() string {
	message := cmp.Or(e.Message, e.Explanation.Line())
	if e.Reason == "" {
		return message
	}
	return e.Reason + ": " + message
}

// Explain returns a one-line summary, the cause and a next step, as sentences. The cause is empty if the summary says it all.
func (e *Error) Explain() (summary, cause, nextStep string) {
	m := errorcodes.Explain(e.Reason, e.Parts())
	return m.Summary, m.Cause, m.NextStep
}

// Parts returns Explanation, or the message if the error has no other parts.
func (e *Error) Parts() session.Explanation { return e.Explanation.OrParse(e.Message) }

// saying sets the message and its parts.
func (e *Error) saying(m advice.Message) *Error {
	e.Message, e.Explanation = m.Line(), m
	return e
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// ExitCode is a process's exit code for the class: 1 fault, 2 invalid, 3 rejected, 4 not proposed, 5 unknown.
func (e *Error) ExitCode() int {
	switch e.Class {
	case Invalid:
		return 2
	case Rejected:
		return 3
	case NotProposed:
		return 4
	case Unknown:
		return 5
	case Fault:
		return 1
	default:
		return 1
	}
}

// RetryAfter returns the retry delay that the server suggested, or zero.
func (e *Error) RetryAfter() time.Duration {
	ms, err := strconv.ParseInt(e.Facts[outcome.FactRetryAfter], 10, 32)
	if err != nil {
		return 0
	}
	return time.Duration(ms) * time.Millisecond
}

// Number returns a numeric fact, or 0 if it is missing.
func (e *Error) Number(fact string) uint64 {
	v, err := strconv.ParseUint(e.Facts[fact], 10, 64)
	if err != nil {
		return 0
	}
	return v
}

// ReasonCode returns Reason, for callers that match an interface instead of importing this package.
func (e *Error) ReasonCode() string { return e.Reason }

// Reason returns the reason code of the *[Error] in err's chain, or "" if there is none.
func Reason(err error) string {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Reason
	}
	return ""
}

// decode converts the gRPC error of one attempt. If the request mutates, a transport error is an unknown outcome.
func decode(err error, address string, mutates bool) *Error {
	st := status.Convert(err)
	for _, d := range st.Details() {
		if info, ok := d.(*errdetails.ErrorInfo); ok && info.GetDomain() == outcome.Domain {
			return decodeInfo(st, info, mutates)
		}
	}
	e := &Error{Class: NotProposed, Reason: outcome.ReasonUnreachable, Err: err, Facts: map[string]string{}}
	e.Message = fmt.Sprintf("server %s did not respond (%s: %s)", address, st.Code(), st.Message())
	switch code := st.Code(); {
	case code == codes.Unimplemented:
		e.Class, e.Reason = Fault, outcome.ReasonInternal
		e = e.saying(advice.Sayf("server %s or its leader runs an older version (%s)", address, st.Message()).Next("upgrade every server first"))
	case code == codes.PermissionDenied || code == codes.Unauthenticated:
		e.Class, e.Reason = Fault, outcome.ReasonInternal
	case code == codes.ResourceExhausted: // gRPC's code for an oversized message
		e.Class, e.Reason = Invalid, outcome.ReasonTooLarge
	case mutates:
		e.Class, e.Reason = Unknown, outcome.ReasonOutcomeUnknown
	}
	return e
}

func decodeInfo(st *status.Status, info *errdetails.ErrorInfo, mutates bool) *Error {
	e := &Error{Reason: info.GetReason(), Message: st.Message(), Facts: maps.Clone(info.GetMetadata()), Err: st.Err()}
	if e.Facts == nil {
		e.Facts = map[string]string{}
	}
	e.Explanation = outcome.TakeExplanation(e.Facts, e.Message)
	class, known := outcome.ParseClass(e.Facts[outcome.FactClass])
	switch {
	case known:
		e.Class = class
	case mutates: // a class introduced by a newer server
		e.Class = Unknown
	default:
		e.Class = NotProposed
	}
	return e
}

// unreachable returns the error for a failed connection, over which nothing was sent.
func unreachable(address string, err error) *Error {
	failure := &Error{Class: NotProposed, Reason: outcome.ReasonUnreachable, Facts: map[string]string{}, Err: err}
	if e, ok := errors.AsType[*identity.Error](err); ok {
		failure.Reason = e.Reason
		return failure.saying(advice.With("cannot connect to "+address, e.Parts().NextStep).Because("%s", e.Parts().Problem()))
	}
	cause := err
	if e, ok := errors.AsType[*conns.Error](err); ok {
		cause = e.Cause
	}
	m := advice.Of(cause)
	return failure.saying(advice.With("server "+address+" cannot be reached", m.NextStep).Because("%s", m.Problem()))
}

// awaitsLookup reports whether the attempt ended while the server's host name was being resolved.
func (e *Error) awaitsLookup() bool {
	lookup, ok := errors.AsType[*dialer.LookupError](e.Err)
	return ok && lookup.Err == nil
}
