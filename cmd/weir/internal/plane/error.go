package plane

// Class classifies the outcome of an unsuccessful command.
type Class uint8

// Each class has its own exit code.
const (
	// Failed is an error or a failed check.
	Failed Class = iota + 1
	// Usage is an invalid command line.
	Usage
	// Rejected means that the state machine rejected the request and changed nothing.
	Rejected
	// NotReached means that the cluster was unavailable or nothing was proposed. A retry is safe.
	NotReached
	// Unknown means that the request may have been applied. Retry only with the same request id.
	Unknown
)

// String returns the class's name in JSON output.
func (c Class) String() string {
	switch c {
	case Failed:
		return "failed"
	case Usage:
		return "usage"
	case Rejected:
		return "rejected"
	case NotReached:
		return "not_reached"
	case Unknown:
		return "unknown"
	default:
		return "unset"
	}
}

// Error is a classified command error.
type Error struct {
	Class Class
	// Reason is a stable code; empty for errors without one.
	Reason string
	// Text describes the cause and the remedy.
	Text string
	// Facts holds the verdict's facts by name.
	Facts map[string]string
	// RequestTimeMS is the log time at which the request was built, or 0 if unknown. A retry must reuse it.
	RequestTimeMS uint64
	Err           error
}

// Error returns the reason code and the text.
func (e *Error) Error() string {
	if e.Reason == "" {
		return e.Text
	}
	return e.Reason + ": " + e.Text
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }
