// Package concern has the type in which the rules for changefeeds, sources and groups describe a problem.
package concern

import (
	"cmp"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/errorcodes"
)

// Concern is a problem, described for the person on call.
type Concern struct {
	advice.Message

	// Reason and Subject identify the concern for as long as it lasts. Detail states Summary and Cause in one line, and may be empty.
	Reason, Subject, Detail string
	// NeedsAction is false for a warning.
	NeedsAction bool
	// Command is a shell command for the next step. It may be empty.
	Command string
	// SinceMS is when the problem began as far as its evidence shows, in Unix milliseconds. That evidence does not last, so users get the
	// date that the history keeps. Index is the log entry that caused the problem. Each is 0 if unknown.
	SinceMS int64
	Index   uint64
	// The affected objects, where they apply.
	Table      fsm.TableRef
	Shard      string
	Dispatcher fsm.DispatcherID
	Barrier    fsm.Position
}

// Explain takes the cause, the next step and the statement from a message that goes with c.Reason. otherwise is the next step if
// neither the message nor the catalog of reason codes has one, as with the codes of a user's own worker.
func (c *Concern) Explain(m advice.Message, otherwise string) {
	cause, step := errorcodes.CauseAndStep(m)
	c.Cause, c.Statement = cause, cmp.Or(m.Statement, c.Statement)
	c.NextStep = cmp.Or(step, errorcodes.Explain(c.Reason, advice.Message{}).NextStep, otherwise)
}

// Then appends a sentence to the next step.
func (c *Concern) Then(sentence string) { c.NextStep = advice.Sentence(c.NextStep) + " " + sentence }
