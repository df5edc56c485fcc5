package apierror

import (
	"time"

	"google.golang.org/grpc/codes"

	"github.com/weir-project/weir/dispatcher/changefeed/inspection"
	"github.com/weir-project/weir/dispatcher/changefeed/taskreason"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/rpc/outcome"
)

// RejectedError wraps the verdict of a rejected request, which changed nothing.
type RejectedError struct {
	Verdict fsm.Verdict
	// TimeLeft is the suggested retry delay, or zero if unknown. For NODE_LIVE it is the live incarnation's remaining lease;
	// for EXIT_TOO_RECENT, how long the exited process's in-flight writes may still take effect.
	TimeLeft time.Duration
	// HolderSilent is set for NODE_LIVE unless the leader has just heard from the live incarnation.
	HolderSilent bool
	// View, if set, lets the message name a shard instead of its dispatcher.
	View *fsm.View
	// Cause and NextStep, if set, replace those of the verdict. They come from knowledge that the replicated state lacks.
	Cause, NextStep string
}

// Error returns the verdict's message.
func (e *RejectedError) Error() string { return e.Parts().Line() }

// Parts returns the parts of the verdict's message.
func (e *RejectedError) Parts() (m advice.Message) {
	v := &e.Verdict
	m.Summary, m.Cause, m.NextStep = v.Explain()
	if e.View != nil {
		m.Summary, m.Cause, m.NextStep = e.View.ExplainVerdict(*v)
	}
	switch at, _ := v.Facts.RejectedItem(); {
	case e.Cause != "":
		return advice.Message{Summary: m.Summary, Cause: e.Cause, NextStep: e.NextStep}
	case v.External():
		return advice.Parse(m.Summary)
	case v.Reason == fsm.Malformed && advice.LacksWriteTime(v.Facts.Detail):
		// The API sets sink_fenced for every built-in sink, so the usual cause of this verdict is a misspelled scheme.
		return advice.Sayf("the sink's scheme is not built in").Because("%s", fsm.DisplayText(v.Facts.Detail)).
			Next("use a sqlite:, postgres:// or mysql:// URI or, for a custom sink, set one of these two fields")
	case v.Reason == fsm.ItemRefused && at < uint64(len(v.Items)):
		_, cause := v.ItemOutcome(int(at))
		return m.Because("%s", cause)
	case v.Reason == fsm.NodeLive && e.TimeLeft > 0:
		return m.Because("its lease expires in at most %v", e.TimeLeft.Round(time.Millisecond))
	default:
		return m
	}
}

// RejectedAt returns a rejection based on the state at index, typically for an object that does not exist.
func RejectedAt(reason fsm.Reason, facts fsm.Facts, index uint64) error {
	return &RejectedError{Verdict: fsm.Verdict{Reason: reason, Facts: facts, Index: index}}
}

// Classify returns a verdict's status code and class. Most failures at a source or sink mean an invalid request.
func Classify(v fsm.Verdict) (codes.Code, outcome.Class) {
	switch v.Code() {
	case taskreason.NoAgent, taskreason.SlotInUse, taskreason.NotComparable, taskreason.TableSkipped,
		inspection.ReasonUnverified, inspection.ReasonDiffers, inspection.ReasonNotReplicated, inspection.ReasonLeftOver:
		return codes.FailedPrecondition, outcome.Rejected
	case taskreason.SourceError, taskreason.Incomplete:
		return codes.FailedPrecondition, outcome.Fault
	}
	// A job may reject a request for one of the state machine's reasons, with a message of its own.
	for _, reason := range []fsm.Reason{fsm.ChangefeedNotPaused, fsm.ChangefeedExists, fsm.GroupExists, fsm.TableExists} {
		if v.Code() == reason.String() {
			v.Reason = reason
		}
	}
	return reasonCode(v.Reason), ReasonClass(v.Reason)
}

// reasonCode maps a verdict's reason to a gRPC code.
func reasonCode(r fsm.Reason) codes.Code {
	switch r {
	case fsm.Accepted, fsm.ReportCounted, fsm.ReportInert, fsm.BarrierPass, fsm.BarrierRetry, fsm.BarrierForget,
		fsm.BarrierUnwritten, fsm.EarlierEventOpen, fsm.SpecMismatch, fsm.SetMismatch: // never the rejection of a command
		return codes.OK
	case fsm.OperatorExists, fsm.AlreadyOwned, fsm.ChangefeedExists, fsm.TableExists, fsm.NodeLive,
		fsm.AlreadyBootstrapped, fsm.RequestIDReused, fsm.ServerExists, fsm.GroupExists:
		return codes.AlreadyExists
	case fsm.StaleTerm, fsm.EpochMismatch, fsm.NotOwner, fsm.StaleIncarnation, fsm.StaleExpire, fsm.ReportStale,
		fsm.StaleCheckpoint, fsm.CheckpointTooFar, fsm.StalePermission, fsm.GroupChanged, fsm.StateChanged:
		return codes.Aborted
	case fsm.UnknownNode, fsm.UnknownChangefeed, fsm.UnknownTable, fsm.UnknownDispatcher, fsm.NoSuchOperator,
		fsm.NodeExpired, fsm.UnknownBarrier, fsm.UnknownServer, fsm.NotRevoked, fsm.UnknownGroup, fsm.UnknownShard:
		return codes.NotFound
	case fsm.CertRevoked:
		return codes.PermissionDenied
	case fsm.LimitReached:
		return codes.ResourceExhausted
	case fsm.Malformed:
		return codes.InvalidArgument
	case fsm.FeatureLevel, fsm.NotBootstrapped, fsm.RequestTooOld, fsm.RequestTooNew, fsm.NodeFenced,
		fsm.ChangefeedPaused, fsm.ChangefeedNotPaused, fsm.ChangefeedRemoving, fsm.SameNode, fsm.RangeRemoving,
		fsm.OperatorFinished, fsm.NotCancellable, fsm.NodeDraining, fsm.NodeNotDraining, fsm.NotDrained,
		fsm.ChangefeedFailed, fsm.ChangefeedStopping, fsm.StartTooOld, fsm.NotRunning, fsm.SpansDoNotTile,
		fsm.NotAdjacent, fsm.OtherChangefeed, fsm.TriggerDispatcher, fsm.BarrierWriting, fsm.ItemRefused,
		fsm.NotUndecided, fsm.ExitTooRecent, fsm.GenerationNotNew, fsm.OldNodesMayWrite, fsm.RewindAcrossDDL, fsm.ServerRemoved,
		fsm.RevocationUnsafe, fsm.DispatcherPinned, fsm.LabelsMissing, fsm.GroupPaused, fsm.GroupRemoving, fsm.ShardParked,
		fsm.ShardDispatcher, fsm.NodeNotEligible, fsm.ResizeUnsupported, fsm.ResizeTooLarge, fsm.GroupResized, fsm.GroupResizing,
		fsm.GroupProtected, fsm.BarrierOpen, fsm.BarrierUnsupported, fsm.BarrierBegun, fsm.BarrierCompleted, fsm.BarrierCanceled,
		fsm.ShardFailing, fsm.ShardUnowned:
		return codes.FailedPrecondition
	default:
		return codes.Internal
	}
}

// ReasonClass maps a verdict's reason to a class. Transient rejections are not cached, so they count as NotProposed.
func ReasonClass(r fsm.Reason) outcome.Class {
	switch r { //nolint:exhaustive // all other reasons are rejections
	case fsm.StaleTerm, fsm.NotBootstrapped:
		return outcome.NotProposed
	case fsm.Malformed:
		return outcome.Invalid
	default:
		return outcome.Rejected
	}
}

// UnknownDispatcher rejects a request for a dispatcher that the view does not have.
func UnknownDispatcher(view *fsm.View, id uint64) error {
	return RejectedAt(fsm.UnknownDispatcher, fsm.Facts{Dispatcher: fsm.DispatcherID(id)}, view.Meta().Index)
}

// UnknownGroup rejects a request for a group that the view does not have.
func UnknownGroup(view *fsm.View, name string) error {
	return RejectedAt(fsm.UnknownGroup, fsm.Facts{Changefeed: name}, view.Meta().Index)
}
