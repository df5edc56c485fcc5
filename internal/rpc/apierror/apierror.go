// Package apierror defines the errors that the API server's packages return, and gives each its gRPC code and outcome class.
//
// An [Error] arises in the API layer, a [RejectedError] carries a verdict of the state machine, and a [TaskError] is a
// failure at a source or sink.
package apierror

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/rpc/outcome"
)

// Kind identifies the cause of an [Error].
type Kind uint8

// Error kinds. "Not proposed" guarantees that the request never reached the log.
const (
	// NotLeader: not proposed; another server is the leader.
	NotLeader Kind = iota + 1
	// NoLeader: not proposed; no leader is known right now.
	NoLeader
	// LeaderUnreachable: not proposed; this server cannot reach the leader.
	LeaderUnreachable
	// Overloaded: not proposed; too many requests are queued.
	Overloaded
	// Transferring: not proposed; a leadership transfer is in progress.
	Transferring
	// UnknownOutcome: the request may have been proposed, and may still be applied.
	UnknownOutcome
	// ShuttingDown: not proposed; the server is stopping.
	ShuttingDown
	// Fenced: not proposed; the server has lost contact with the leader.
	Fenced
	// NotReady: not proposed; the server has no state to serve yet.
	NotReady
	// BadRequest: not proposed; the request is malformed.
	BadRequest
	// TooLarge: not proposed; the request exceeds a size limit.
	TooLarge
	// WrongCluster: not proposed; the caller belongs to another cluster.
	WrongCluster
	// GenerationTooOld: not proposed; the caller has seen a newer cluster generation than this server's.
	GenerationTooOld
	// IndexNotReached: the state did not reach the read's min_index in time.
	IndexNotReached
	// HashNotKept: the state hash at the requested index is not retained.
	HashNotKept
	// IndexTooOld: the state at the requested index can no longer be rebuilt.
	IndexTooOld
	// IndexNotYet: the requested index is beyond the end of the log.
	IndexNotYet
	// UnknownRequest: no response is cached for the request id.
	UnknownRequest
	// Deadline: a read timed out.
	Deadline
	// Internal: an unexpected server error.
	Internal
	// PermissionDenied: not proposed; the caller's certificate does not permit the call.
	PermissionDenied
	// DiskSpaceLow: not proposed; the request adds work, and no majority of the servers has disk space.
	DiskSpaceLow
	// QuorumAtRisk: not proposed; too few of the remaining voters are caught up.
	QuorumAtRisk
	// TransferFailed: leadership was not transferred.
	TransferFailed
	// WatchExpired: the server cannot supply the next change of a watch.
	WatchExpired
	// StateDiffers: the servers' states differ, and no majority shows which is correct.
	StateDiffers
	// LevelTooLow: not proposed; the state is below fsm.MinLevel.
	LevelTooLow
	// NodeTooOld: the node runs a release that this server cannot work with. Its class is invalid, because that ends a worker of any release.
	NodeTooOld
)

// Info is the wire representation of a [Kind].
type Info struct {
	Reason string
	Code   codes.Code
	Class  outcome.Class
	// Retry is the suggested retry delay, or zero for none.
	Retry time.Duration
	// Text and NextStep are the default message.
	Text, NextStep string
}

// InfoOf returns the representation of a kind. An unknown kind counts as Internal.
func InfoOf(kind Kind) Info { return cmp.Or(kinds[kind], kinds[Internal]) }

// TransientRetryDelay is the retry delay suggested for transient errors.
const TransientRetryDelay = 100 * time.Millisecond

// kinds assigns each reason code its outcome class, which decides the client's retries and the CLI's exit code. For the reason
// codes of verdicts, see reasonCode and ReasonClass.
var kinds = map[Kind]Info{ //nolint:gochecknoglobals // a constant table
	NotLeader: {
		outcome.ReasonNotLeader, codes.FailedPrecondition, outcome.NotProposed, 0,
		"this server is not the leader", "retry at the leader",
	},
	NoLeader: {
		outcome.ReasonNoLeader, codes.Unavailable, outcome.NotProposed, TransientRetryDelay,
		"no leader is elected", "if this persists, quorum is lost: start servers until a majority is running",
	},
	LeaderUnreachable: {
		outcome.ReasonLeaderUnreachable, codes.Unavailable, outcome.NotProposed, TransientRetryDelay,
		"this server cannot reach the leader", "try another server",
	},
	Overloaded: {
		outcome.ReasonOverloaded, codes.ResourceExhausted, outcome.NotProposed, TransientRetryDelay,
		"too many requests are waiting", "try again in a moment",
	},
	Transferring: {
		outcome.ReasonTransferring, codes.Unavailable, outcome.NotProposed, TransientRetryDelay,
		"a leadership transfer is in progress", "try again in a moment",
	},
	UnknownOutcome: {
		outcome.ReasonOutcomeUnknown, codes.Unavailable, outcome.Unknown, 0,
		"the outcome is unknown", "retry with the same request id to get the result",
	},
	ShuttingDown: {
		outcome.ReasonShuttingDown, codes.Unavailable, outcome.NotProposed, 0,
		"this server is shutting down", "try another server",
	},
	Fenced: {
		outcome.ReasonServerFenced, codes.Unavailable, outcome.NotProposed, 0,
		"this server has no contact with a leader and serves only stale reads",
		"if the other servers report the same or are down, quorum is lost: start servers until a majority is running",
	},
	NotReady: {
		outcome.ReasonNotReady, codes.Unavailable, outcome.NotProposed, TransientRetryDelay,
		"this server is still starting", "try again in a moment",
	},
	LevelTooLow: {
		outcome.ReasonLevelTooLow, codes.Unavailable, outcome.NotProposed, TransientRetryDelay,
		"the cluster's feature level is too low for this version", "start every server with this version",
	},
	NodeTooOld: {
		outcome.ReasonNodeTooOld, codes.InvalidArgument, outcome.Invalid, 0,
		"the node runs a release that is too old for this server", "upgrade it",
	},
	BadRequest: {
		outcome.ReasonMalformed, codes.InvalidArgument, outcome.Invalid, 0,
		"the request is malformed", "",
	},
	TooLarge: {
		outcome.ReasonTooLarge, codes.InvalidArgument, outcome.Invalid, 0,
		"the request exceeds the command size limit", "split it",
	},
	StateDiffers: {
		outcome.ReasonStateDiffers, codes.FailedPrecondition, outcome.Rejected, 0,
		"the servers' states differ, and no majority shows which is correct", "see: weir cluster concerns",
	},
	WrongCluster: {
		outcome.ReasonWrongCluster, codes.FailedPrecondition, outcome.Rejected, 0,
		"the caller belongs to another cluster", "check the addresses",
	},
	GenerationTooOld: {
		outcome.ReasonGenerationTooOld, codes.FailedPrecondition, outcome.Rejected, 0,
		"the caller has seen a newer cluster generation, so this server's data is out of date", "",
	},
	PermissionDenied: {
		outcome.ReasonPermissionDenied, codes.PermissionDenied, outcome.Rejected, 0,
		"the caller's certificate does not permit this call", "",
	},
	DiskSpaceLow: {
		outcome.ReasonDiskSpaceLow, codes.ResourceExhausted, outcome.Rejected, 0,
		"too many servers are low on disk space", "free space on them",
	},
	Internal: {
		outcome.ReasonInternal, codes.Internal, outcome.Fault, 0,
		"internal error", "see the server's log",
	},
	IndexNotReached: {
		outcome.ReasonIndexNotReached, codes.Unavailable, outcome.NotProposed, TransientRetryDelay,
		"the server has not applied the requested index yet", "retry, or try another server",
	},
	HashNotKept: {
		outcome.ReasonHashNotKept, codes.NotFound, outcome.Rejected, 0,
		"the state hash at that index is not retained", "use a newer index",
	},
	IndexTooOld: {
		outcome.ReasonIndexTooOld, codes.OutOfRange, outcome.Rejected, 0,
		"the state at that index is no longer retained", "use a newer index",
	},
	IndexNotYet: {
		outcome.ReasonIndexNotYet, codes.OutOfRange, outcome.Rejected, 0,
		"the log has not reached that index", "use an earlier index",
	},
	UnknownRequest: {
		outcome.ReasonUnknownRequest, codes.NotFound, outcome.Rejected, 0,
		"no response is cached for that request id", "",
	},
	QuorumAtRisk: {
		outcome.ReasonQuorumAtRisk, codes.FailedPrecondition, outcome.Rejected, 0,
		"the removal would put quorum at risk", "restart or remove the servers that are down first",
	},
	TransferFailed: {
		outcome.ReasonTransferFailed, codes.FailedPrecondition, outcome.Rejected, 0,
		"leadership was not transferred", "check the servers with: weir cluster members",
	},
	WatchExpired: {
		outcome.ReasonWatchExpired, codes.OutOfRange, outcome.Rejected, 0,
		"this server no longer has the changes that the watch needs", "list again, and watch from the index of the list",
	},
	Deadline: {
		outcome.ReasonDeadline, codes.DeadlineExceeded, outcome.NotProposed, 0,
		"the request timed out", "try again",
	},
}

// Error is an error of the API layer, as opposed to a verdict. All fields but Kind are optional.
type Error struct {
	Kind Kind
	// Text overrides the kind's default message. Cause and NextStep are further parts of it.
	Text, Cause, NextStep string
	// Leader and Address are the leader hint.
	Leader  fsm.ServerID
	Address string
	// Field names the invalid field of a BadRequest.
	Field string
	// Have and Want are the actual and required size, index or generation.
	Have, Want uint64
	// RetryAfter overrides the kind's default retry delay.
	RetryAfter time.Duration
	// Err is the cause. It is not sent to the client.
	Err error
}

// Error returns the parts as one line.
func (e *Error) Error() string { return e.Parts().Line() }

// Parts returns Text, Cause and NextStep, or the kind's default message.
func (e *Error) Parts() advice.Message {
	if e.Text != "" {
		return advice.Message{Summary: e.Text, Cause: e.Cause, NextStep: e.NextStep}
	}
	if row, ok := kinds[e.Kind]; ok {
		return advice.With(row.Text, row.NextStep)
	}
	return advice.Sayf("error of unknown kind %d", e.Kind)
}

// Errorf returns a copy of e with a message, to which the caller can add a cause and a next step.
func Errorf(e Error, format string, args ...any) *advice.Error {
	return advice.Errorf(format, args...).Typed(func(m advice.Message) error {
		e.Text, e.Cause, e.NextStep = m.Summary, m.Cause, m.Step()
		return &e
	})
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// reasonError is an error of the Raft replica that carries a reason code.
type reasonError interface {
	error
	Reason() string
}

// As returns the *Error in err's chain, or the one for its reason code, or nil.
func As(err error) *Error {
	if e, ok := errors.AsType[*Error](err); ok {
		return e
	}
	cause, ok := errors.AsType[reasonError](err)
	if !ok {
		return nil
	}
	for kind, row := range kinds {
		switch {
		case row.Reason != cause.Reason():
		case row.Class == outcome.Rejected || row.Class == outcome.Invalid: // the message names the limit and the remedy
			m := advice.Of(cause)
			return &Error{Kind: kind, Text: m.Summary, Cause: m.Cause, NextStep: m.NextStep, Err: err}
		default:
			return &Error{Kind: kind, Err: err}
		}
	}
	return nil
}

// Malformed returns a BadRequest error for one field.
func Malformed(field, text string) *advice.Error {
	return Errorf(Error{Kind: BadRequest, Field: field}, "%s %s", field, text)
}

// Invalid returns a BadRequest error for a field whose value has caused err.
func Invalid(field string, err error) error {
	return Errorf(Error{Kind: BadRequest, Field: field}, "%s is invalid: %w", field, err)
}

// Is reports whether err is of the given kind.
func Is(err error, kind Kind) bool {
	e := As(err)
	return e != nil && e.Kind == kind
}

// Partial turns err into an unknown outcome if part of the request has already been decided.
func Partial(err error, decided int) error {
	if e := As(err); decided == 0 || e != nil && e.Kind == UnknownOutcome {
		return err
	}
	return &Error{
		Kind: UnknownOutcome, Err: err,
		Text:     fmt.Sprintf("only the first %s operators were decided", strconv.Itoa(decided)),
		NextStep: "retry the batch with the same request id",
	}
}
