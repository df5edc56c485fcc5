package dispatcher

import (
	"errors"

	"github.com/weir-project/weir/internal/base/advice"
)

// ExplainedError is a transient error of a source or sink that has its own reason code and a text for users. The dispatcher
// reports both as they are, without the context that callers have wrapped around the error. Any other transient error is
// reported as [ReasonSink] or [ReasonSource].
type ExplainedError interface {
	error
	// Explain returns a stable code, and a text that names the database and gives the cause and the remedy. If the error also has the
	// method Parts of a [StopError], those parts are reported instead of the text.
	Explain() (reason, text string)
}

// ErrSinkLocked is wrapped by the error of a sink call that has timed out waiting for another session's lock. The dispatcher
// repeats such a call beyond Limits.Retries, because it would wait for the same lock on any other node.
var ErrSinkLocked = errors.New("timed out waiting for a lock at the sink")

// explain returns what to report of a transient error. fallback is the reason code of an error that has none.
func explain(err error, fallback string) (reason string, parts advice.Message) {
	e, ok := errors.AsType[ExplainedError](err)
	if !ok {
		return fallback, advice.Of(err)
	}
	reason, text := e.Explain()
	if inParts, ok := e.(advice.Explained); ok {
		return reason, inParts.Parts()
	}
	return reason, advice.Message{Summary: text}
}
