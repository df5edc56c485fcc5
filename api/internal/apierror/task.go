package apierror

import (
	"errors"
	"fmt"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

// TaskError is the failure of a task at a source or sink.
type TaskError struct {
	Failure *weirv1.TaskFailure
	// Node is the agent that ran the task. It is empty if none did.
	Node fsm.NodeName
}

// Error returns the failure's description.
func (e *TaskError) Error() string { return e.Failure.GetDetail() }

// Record returns the command that stores the failure as a request's verdict.
func (e *TaskError) Record() *fsm.RecordVerdict {
	record := fsm.RecordFailure(e.Failure.GetReason(), e.Failure.GetDetail())
	record.Facts.Node = e.Node
	return record
}

// TaskFailure returns a [TaskError] for a task that the leader knows cannot succeed, and so gives to no agent.
func TaskFailure(reason, format string, args ...any) error {
	return &TaskError{Failure: &weirv1.TaskFailure{Reason: reason, Detail: fmt.Sprintf(format, args...)}}
}

// TaskReason returns the reason code of the [TaskError] in err's chain, or "" if there is none.
func TaskReason(err error) string {
	if e, ok := errors.AsType[*TaskError](err); ok {
		return e.Failure.GetReason()
	}
	return ""
}
