package commands

import (
	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/feeduri"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/nodewire"
	"github.com/weir-project/weir/internal/rpc/unresolved"
)

// NeedsAgent reports whether an agent takes part in deciding a request. That is so for three kinds of request:
//
//   - One that changes only a source or a sink, such as CopyTables.
//   - One that is unresolved.
//   - One that is complete, but that an agent should check, or whose tables it should publish. Such a request is still
//     accepted if no agent is running, because a cluster may have only embedded workers.
func NeedsAgent(view *fsm.View, req Request) bool {
	switch req.(type) {
	case *weirv1.InstallEventTriggerRequest, *weirv1.UninstallEventTriggerRequest, *weirv1.DropSlotRequest,
		*weirv1.CopyTablesRequest, *weirv1.MigrateChangefeedRequest, *weirv1.CleanSinkRequest:
		return true
	case *weirv1.CreateChangefeedRequest, *weirv1.UpdateChangefeedRequest, *weirv1.AddTablesRequest:
		return unresolved.Is(req) || needsCheck(view, req)
	default:
		return unresolved.Is(req)
	}
}

// needsCheck reports whether an agent should look at the source and sink of a request that is not unresolved.
func needsCheck(view *fsm.View, req Request) bool {
	// The answer depends on the state, which may have changed since a request's first attempt. A retry has to take the same
	// path as that attempt, because the two paths store different digests with the verdict.
	if first, retry := view.Request(fsm.RequestID(req.GetHeader().GetRequestId())); retry {
		return first.Body == ContentFingerprint(req)
	}
	switch r := req.(type) {
	case *weirv1.CreateChangefeedRequest:
		return fsm.HasSlot(r.GetSource()) && feeduri.BuiltInSink(r.GetSink())
	case *weirv1.UpdateChangefeedRequest:
		feed, _ := view.Changefeed(r.GetName())
		return feeduri.CanLoop(r.GetSource(), feed.Sink)
	case *weirv1.AddTablesRequest:
		// Only the source knows whether the changefeed reads pgoutput, which sends only published tables. A copy publishes its
		// table itself.
		feed, _ := view.Changefeed(r.GetChangefeed())
		publishes := fsm.HasSlot(feed.Source) && feeduri.BuiltInSink(feed.Sink) && !StartsWithCopy(r.GetStart())
		return publishes || feeduri.CanLoop(feed.Source, feed.Sink)
	default:
		return false
	}
}

// StartsWithCopy reports whether a start position has the form TS/none, which requests an initial copy from a database.
func StartsWithCopy(start *weirv1.Position) bool {
	at, _ := nodewire.ToPosition(start)
	return at.Stage == fsm.StageNone && at.TS > 0
}

// CheckUnchanged rejects a stale request before an agent acts on it, and returns the request with which to continue. If the agent
// changes a database, that one names no state any more: a rejection after that would claim that nothing was done.
func CheckUnchanged(view *fsm.View, req Request) (Request, fsm.Verdict) {
	seenIndex := req.GetHeader().GetSeenIndex()
	if seenIndex == 0 {
		return req, fsm.Verdict{Reason: fsm.Accepted}
	}
	var like fsm.Command // it concerns the same objects
	switch r := req.(type) {
	case *weirv1.CreateChangefeedRequest, *weirv1.AdmitOperatorRequest: // Apply checks the result
		return req, fsm.Verdict{Reason: fsm.Accepted}
	case *weirv1.CopyTablesRequest:
		like = dropTables(&weirv1.DropTablesRequest{Changefeed: r.GetChangefeed(), Tables: r.GetTables()})
	case *weirv1.AddTablesRequest:
		like = &fsm.AddTables{Changefeed: r.GetChangefeed()}
	case *weirv1.ResumeChangefeedRequest:
		like = &fsm.ResumeChangefeed{Name: r.GetName()}
		if !r.GetRecopy() { // the agent only reads
			return req, view.CheckUnchanged(like, seenIndex)
		}
	}
	checked := proto.CloneOf(req)
	checked.GetHeader().SeenIndex = 0
	return checked, view.CheckUnchanged(like, seenIndex)
}
