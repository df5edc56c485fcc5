package raftnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/hashicorp/raft"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
)

// Class is the cause of a failed proposal or read. Other layers see only its reason code; see [Error.Reason].
type Class uint8

// The classes of errors.
const (
	// ClassNotLeader: not proposed; this server is not the leader, or has not established its term. Retry on the leader.
	ClassNotLeader Class = iota + 1
	// ClassOverloaded: not proposed; the queue was full or the request timed out in it. Retry later.
	ClassOverloaded
	// ClassTransferring: not proposed; a leadership transfer is in progress. Retry shortly.
	ClassTransferring
	// ClassUnknownOutcome: possibly proposed, and possibly applied. Retry only with the same request id.
	ClassUnknownOutcome
	// ClassShuttingDown: not proposed; this server is shutting down.
	ClassShuttingDown
	// ClassFenced: not proposed; this server has lost contact with the leader or had a fatal error.
	ClassFenced
	// ClassTooLarge: not proposed; the command does not fit in a log entry.
	ClassTooLarge
	// ClassDiskSpaceLow: not proposed; the command adds work, and no majority of the servers has disk space.
	ClassDiskSpaceLow
)

// classInfo describes a Class. Its name differs from its reason code in two cases, and both spellings are stable.
type classInfo struct {
	name, reason string
	sentinel     error
	advice       string
}

var classes = map[Class]classInfo{ //nolint:gochecknoglobals // a constant table
	ClassNotLeader:      {"NOT_LEADER", "NOT_LEADER", ErrNotLeader, "try again"},
	ClassOverloaded:     {"OVERLOADED", "OVERLOADED", ErrOverloaded, "try again"},
	ClassTransferring:   {"TRANSFER_IN_PROGRESS", "TRANSFERRING", ErrTransferring, "try again"},
	ClassUnknownOutcome: {"OUTCOME_UNKNOWN", "OUTCOME_UNKNOWN", ErrUnknownOutcome, "retry with the same request id only"},
	ClassShuttingDown:   {"SHUTTING_DOWN", "SHUTTING_DOWN", ErrShuttingDown, "call another server"},
	ClassFenced:         {"SERVER_FENCED", "SERVER_FENCED", ErrFenced, "call another server"},
	ClassTooLarge:       {"TOO_LARGE", "COMMAND_TOO_LARGE", ErrTooLarge, "split it"},
	ClassDiskSpaceLow: {
		"DISK_SPACE_LOW", "DISK_SPACE_LOW", ErrDiskSpaceLow,
		"free space for the data directory (weir cluster status shows how much), then retry; no restart is needed",
	},
}

// info treats an undefined class as an unknown outcome.
func (c Class) info() classInfo { return cmp.Or(classes[c], classes[ClassUnknownOutcome]) }

// String returns the stable name of the class.
func (c Class) String() string { return cmp.Or(classes[c].name, "CLASS_"+strconv.Itoa(int(c))) }

// MaybeProposed reports whether the failed command may be in the log. It is true for an undefined class.
func (c Class) MaybeProposed() bool { return c.info() == classes[ClassUnknownOutcome] }

// Sentinels for errors.Is, one per class; every error that [Node.Propose] and [Node.Read] return is an [*Error] that
// matches exactly one of them.
var (
	// ErrNotLeader matches ClassNotLeader.
	ErrNotLeader = errors.New("this server is not the leader")
	// ErrOverloaded matches ClassOverloaded.
	ErrOverloaded = errors.New("too many proposals are queued")
	// ErrTransferring matches ClassTransferring.
	ErrTransferring = errors.New("a leadership transfer is in progress")
	// ErrUnknownOutcome matches ClassUnknownOutcome, the only class whose command may have been applied.
	ErrUnknownOutcome = errors.New("the outcome is unknown")
	// ErrShuttingDown matches ClassShuttingDown.
	ErrShuttingDown = errors.New("this server is stopping")
	// ErrFenced matches ClassFenced.
	ErrFenced = errors.New("this server is fenced")
	// ErrTooLarge matches ClassTooLarge.
	ErrTooLarge = errors.New("the command is too large")
	// ErrDiskSpaceLow matches ClassDiskSpaceLow.
	ErrDiskSpaceLow = errors.New("new work is rejected")
)

// LeaderHint identifies the last known leader. It may briefly name a dead server, and is empty if no leader is known.
type LeaderHint struct {
	ID          fsm.ServerID
	RaftAddress string
	// GRPCAddress is the leader's client address, if it has announced one.
	GRPCAddress string
}

// Error is a failed proposal or read.
type Error struct {
	Class  Class
	Leader LeaderHint
	// Detail is an optional human-readable cause.
	Detail string
	cause  error
}

// Error describes the failure and the remedy.
func (e *Error) Error() string { return advice.Of(e).Line() }

// Explain returns the parts of the message.
func (e *Error) Explain() (summary, cause, nextStep string) {
	info := e.Class.info()
	summary = info.sentinel.Error()
	switch {
	case e.Class != ClassNotLeader:
		return summary, e.Detail, info.advice
	case e.Leader.ID != "":
		return fmt.Sprintf("%s (the leader is %s)", summary, e.Leader.ID), e.Detail, "call the leader"
	default:
		return summary + " (no leader is known)", e.Detail, info.advice
	}
}

// Reason returns the reason code that API clients see.
func (e *Error) Reason() string { return e.Class.info().reason }

// Is matches the sentinel of the error's class.
func (e *Error) Is(target error) bool { return target != nil && target == classes[e.Class].sentinel }

// Unwrap returns the context's error if the context ended the wait.
func (e *Error) Unwrap() error { return e.cause }

func classError(c Class, detail string) *Error { return &Error{Class: c, Detail: detail} }

// contextError returns the error for a wait that was canceled or timed out.
func contextError(ctx context.Context, c Class, detail string) *Error {
	return &Error{Class: c, Detail: detail, cause: ctx.Err()}
}

// translate classifies an error of hashicorp/raft without wrapping it. An unrecognized error is an unknown outcome.
func translate(err error) *Error {
	var own *Error
	switch {
	case err == nil:
		return nil
	case errors.As(err, &own):
		return own
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrNotVoter):
		return classError(ClassNotLeader, "")
	case errors.Is(err, raft.ErrEnqueueTimeout):
		return classError(ClassOverloaded, "timed out enqueuing the entry")
	case errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return classError(ClassTransferring, "")
	case errors.Is(err, raft.ErrLeadershipLost):
		return classError(ClassUnknownOutcome, "leadership was lost before the entry was known to be committed")
	case errors.Is(err, raft.ErrRaftShutdown):
		return classError(ClassUnknownOutcome, "the server stopped before the entry was known to be committed")
	case errors.Is(err, raft.ErrAbortedByRestore):
		return classError(ClassUnknownOutcome, "a snapshot was restored before the entry was known to be committed")
	default:
		return classError(ClassUnknownOutcome, err.Error())
	}
}

// RejectedError reports a command that the state machine rejected. The command had no effect.
type RejectedError struct {
	// Position of the command in its call.
	Position int
	Verdict  fsm.Verdict
}

// Error includes the reason code. Verdict.Sentence has the human-readable explanation.
func (e *RejectedError) Error() string {
	return fmt.Sprintf("command %d was rejected: %s", e.Position, e.Verdict.Reason)
}

// Outcome folds the results of Propose into one error: err itself, or a [*RejectedError] for the first rejected command.
// Callers that do not inspect each verdict must use it.
func Outcome(verdicts []fsm.Verdict, err error) error {
	if err != nil {
		return err
	}
	if len(verdicts) == 0 {
		return classError(ClassUnknownOutcome, "no verdict was returned")
	}
	for i, v := range verdicts {
		if !v.OK() {
			return &RejectedError{Position: i, Verdict: v}
		}
	}
	return nil
}
