package raftnode

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/hashicorp/raft"

	"github.com/weir-project/weir/fsm"
)

// Class classifies a failed proposal or read, chiefly by whether anything was proposed.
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

// String is the stable code of the class.
func (c Class) String() string {
	switch c {
	case ClassNotLeader:
		return "NOT_LEADER"
	case ClassOverloaded:
		return "OVERLOADED"
	case ClassTransferring:
		return "TRANSFER_IN_PROGRESS"
	case ClassUnknownOutcome:
		return "OUTCOME_UNKNOWN"
	case ClassShuttingDown:
		return "SHUTTING_DOWN"
	case ClassFenced:
		return "SERVER_FENCED"
	case ClassTooLarge:
		return "TOO_LARGE"
	case ClassDiskSpaceLow:
		return "DISK_SPACE_LOW"
	default:
		return "CLASS_" + strconv.Itoa(int(c))
	}
}

// MaybeProposed reports whether the failed command may be in the log. It is true for an unknown class.
func (c Class) MaybeProposed() bool {
	switch c {
	case ClassNotLeader, ClassOverloaded, ClassTransferring, ClassShuttingDown, ClassFenced, ClassTooLarge, ClassDiskSpaceLow:
		return false
	case ClassUnknownOutcome:
		return true
	default:
		return true
	}
}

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

func (c Class) sentinel() error {
	switch c {
	case ClassNotLeader:
		return ErrNotLeader
	case ClassOverloaded:
		return ErrOverloaded
	case ClassTransferring:
		return ErrTransferring
	case ClassUnknownOutcome:
		return ErrUnknownOutcome
	case ClassShuttingDown:
		return ErrShuttingDown
	case ClassFenced:
		return ErrFenced
	case ClassTooLarge:
		return ErrTooLarge
	case ClassDiskSpaceLow:
		return ErrDiskSpaceLow
	default:
		return nil
	}
}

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
func (e *Error) Error() string {
	s := ErrUnknownOutcome.Error()
	if base := e.Class.sentinel(); base != nil {
		s = base.Error()
	}
	if e.Detail != "" {
		s += ": " + e.Detail
	}
	switch e.Class {
	case ClassNotLeader:
		if e.Leader.ID != "" {
			return s + fmt.Sprintf(" (the leader is %s); call the leader", e.Leader.ID)
		}
		return s + " (no leader is known); try again"
	case ClassUnknownOutcome:
		return s + "; retry with the same request id only"
	case ClassOverloaded, ClassTransferring:
		return s + "; try again"
	case ClassShuttingDown, ClassFenced:
		return s + "; call another server"
	case ClassTooLarge:
		return s + "; split it"
	case ClassDiskSpaceLow:
		return s + "; free space for the data directory (weir cluster status shows how much), then retry; no restart is needed"
	default:
		return s
	}
}

// Is matches the sentinel of the error's class.
func (e *Error) Is(target error) bool { return target != nil && target == e.Class.sentinel() }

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
