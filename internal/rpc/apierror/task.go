package apierror

import (
	"errors"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/rpc/nodewire"
)

// TaskError is the failure of a task at a source or sink.
type TaskError struct {
	Failure *weirv1.TaskFailure
	// Node is the agent that ran the task. It is empty if none did.
	Node fsm.NodeName
}

// Error returns the failure's description.
func (e *TaskError) Error() string { return e.Parts().Line() }

// Parts implements [advice.Explained].
func (e *TaskError) Parts() advice.Message {
	return nodewire.ToParts(e.Failure.GetParts()).OrParse(e.Failure.GetDetail())
}

// Record returns the command that stores the failure as a request's verdict.
func (e *TaskError) Record() *fsm.RecordVerdict {
	record := fsm.RecordFailure(e.Failure.GetReason(), e.Parts().Fit().String())
	record.Facts.Node = e.Node
	return record
}

// TaskFailure returns a [TaskError] for a task that the leader knows cannot succeed, and so gives to no agent.
func TaskFailure(reason, format string, args ...any) *advice.Error {
	return advice.Errorf(format, args...).Typed(func(m advice.Message) error { return &TaskError{Failure: FailureOf(reason, m)} })
}

// FailureOf encodes a failure that the leader finds itself.
func FailureOf(reason string, m advice.Message) *weirv1.TaskFailure {
	return &weirv1.TaskFailure{Reason: reason, Detail: m.String(), Parts: nodewire.FromParts(m)}
}

// TaskReason returns the reason code of the [TaskError] in err's chain, or "" if there is none.
func TaskReason(err error) string {
	if e, ok := errors.AsType[*TaskError](err); ok {
		return e.Failure.GetReason()
	}
	return ""
}
