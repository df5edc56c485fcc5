package server

import "github.com/weir-project/weir/internal/rpc/apierror"

// Error is an error of the API layer, as opposed to a verdict. A [Backend] returns one to choose the response. All fields but
// Kind are optional:
//
//   - Text overrides the kind's default message, and RetryAfter its retry delay. Cause and NextStep are further parts of Text.
//   - Leader and Address are the leader hint.
//   - Field names the invalid field of a BadRequest.
//   - Have and Want are the actual and the required size, index or generation.
//   - Err is the cause. It is not sent to the client.
type Error = apierror.Error

// RejectedError wraps the Verdict of a rejected request, which changed nothing. Its TimeLeft is the suggested retry delay.
type RejectedError = apierror.RejectedError

// Kind identifies the cause of an [Error].
type Kind = apierror.Kind

// Error kinds. "Not proposed" guarantees that the request never reached the log.
const (
	// NotLeader: not proposed; another server is the leader.
	NotLeader = apierror.NotLeader
	// NoLeader: not proposed; no leader is known right now.
	NoLeader = apierror.NoLeader
	// LeaderUnreachable: not proposed; this server cannot reach the leader.
	LeaderUnreachable = apierror.LeaderUnreachable
	// Overloaded: not proposed; too many requests are queued.
	Overloaded = apierror.Overloaded
	// Transferring: not proposed; a leadership transfer is in progress.
	Transferring = apierror.Transferring
	// UnknownOutcome: the request may have been proposed, and may still be applied.
	UnknownOutcome = apierror.UnknownOutcome
	// ShuttingDown: not proposed; the server is stopping.
	ShuttingDown = apierror.ShuttingDown
	// Fenced: not proposed; the server has lost contact with the leader.
	Fenced = apierror.Fenced
	// NotReady: not proposed; the server has no state to serve yet.
	NotReady = apierror.NotReady
	// BadRequest: not proposed; the request is malformed.
	BadRequest = apierror.BadRequest
	// TooLarge: not proposed; the request exceeds a size limit.
	TooLarge = apierror.TooLarge
	// WrongCluster: not proposed; the caller belongs to another cluster.
	WrongCluster = apierror.WrongCluster
	// GenerationTooOld: not proposed; the caller has seen a newer cluster generation than this server's.
	GenerationTooOld = apierror.GenerationTooOld
	// IndexNotReached: the state did not reach the read's min_index in time.
	IndexNotReached = apierror.IndexNotReached
	// HashNotKept: the state hash at the requested index is not retained.
	HashNotKept = apierror.HashNotKept
	// IndexTooOld: the state at the requested index can no longer be rebuilt.
	IndexTooOld = apierror.IndexTooOld
	// IndexNotYet: the requested index is beyond the end of the log.
	IndexNotYet = apierror.IndexNotYet
	// UnknownRequest: no response is cached for the request id.
	UnknownRequest = apierror.UnknownRequest
	// Deadline: a read timed out.
	Deadline = apierror.Deadline
	// Internal: an unexpected server error.
	Internal = apierror.Internal
	// PermissionDenied: not proposed; the caller's certificate does not permit the call.
	PermissionDenied = apierror.PermissionDenied
	// DiskSpaceLow: not proposed; the request adds work, and no majority of the servers has disk space.
	DiskSpaceLow = apierror.DiskSpaceLow
	// QuorumAtRisk: not proposed; too few of the remaining voters are caught up.
	QuorumAtRisk = apierror.QuorumAtRisk
	// TransferFailed: leadership was not transferred.
	TransferFailed = apierror.TransferFailed
	// WatchExpired: the server cannot supply the next change of a watch.
	WatchExpired = apierror.WatchExpired
	// StateDiffers: the servers' states differ, and no majority shows which is correct.
	StateDiffers = apierror.StateDiffers
)
