package advice

import (
	"errors"
	"fmt"
	"strings"
)

// Explained is an error that has its message in parts.
type Explained interface {
	error
	Parts() Message
}

// Of returns the parts of any error. The context that callers have wrapped around an [Explained] error goes before its summary. Any
// other error is all summary.
func Of(err error) Message {
	for inner := err; inner != nil; inner = unwrap(inner) {
		m, ok := partsOf(inner)
		if ok && inner == err { //nolint:errorlint // only the identity matters
			return m
		}
		if context, found := strings.CutSuffix(err.Error(), m.Line()); ok && found {
			m.Summary = context + m.Summary
			return m
		}
	}
	return Message{Summary: err.Error()}
}

func partsOf(err error) (m Message, ok bool) {
	switch e := err.(type) { //nolint:errorlint // the caller walks the chain
	case Explained:
		return e.Parts(), true
	case interface {
		Explain() (string, string, string)
	}: // from a pure package, which cannot import this one
		m.Summary, m.Cause, m.NextStep = e.Explain()
		return m, true
	default:
		return m, false
	}
}

// Error is an error whose parts are added by a chain of calls:
//
//	return advice.Errorf("no node is named %s", name).Next("list them with: weir node list")
type Error struct {
	parts Message
	// inner is the result of convert, or else what the format has wrapped.
	inner   error
	convert func(Message) error
}

// Errorf formats a summary as [fmt.Errorf] does. It keeps the parts of an error that the format wraps at its end.
func Errorf(format string, args ...any) *Error {
	err := fmt.Errorf(format, args...)
	return &Error{parts: Of(err), inner: err}
}

// From returns an error with the parts of m.
func From(m Message) *Error { return &Error{parts: m} }

// Typed makes the error stand for the one that convert builds from its parts, which usually adds a reason code. That error is rebuilt
// after each call of the chain, and callers find it with [errors.As].
func (e *Error) Typed(convert func(Message) error) *Error {
	e.convert = convert
	return e.set(e.parts)
}

// Because adds the cause.
func (e *Error) Because(format string, args ...any) *Error {
	return e.set(e.parts.Because(format, args...))
}

// Next adds the next step.
func (e *Error) Next(format string, args ...any) *Error { return e.set(e.parts.Next(format, args...)) }

// Run adds the SQL statement of the next step.
func (e *Error) Run(format string, args ...any) *Error {
	m := e.parts
	m.Statement = fmt.Sprintf(format, args...)
	return e.set(m)
}

func (e *Error) set(m Message) *Error {
	e.parts = m
	if e.convert != nil {
		e.inner = e.convert(m)
	}
	return e
}

// Error returns the parts as one line.
func (e *Error) Error() string {
	if e.convert != nil {
		return e.inner.Error()
	}
	return e.parts.Line()
}

// Unwrap returns the typed error, or else the wrapped one.
func (e *Error) Unwrap() error { return e.inner }

// Parts implements [Explained].
func (e *Error) Parts() Message { return e.parts }

// unwrap also looks into the result of errors.Join if that holds only one error, as it does when a deferred Close has succeeded.
func unwrap(err error) error {
	if joined, ok := err.(interface{ Unwrap() []error }); ok && len(joined.Unwrap()) == 1 {
		return joined.Unwrap()[0]
	}
	return errors.Unwrap(err)
}
