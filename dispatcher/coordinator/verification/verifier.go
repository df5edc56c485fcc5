// Package verification directs the comparison of a changefeed's sink with its source, on request or on a schedule.
//
// A comparison can take hours, and agents and leaders fail meanwhile. The leader therefore splits the work into short tasks:
//
//  1. It reads the source's current position, and has the changefeed's tables reconciled with the catalogs (catalogs.go).
//  2. It compares each table in slices. A slice is one task, in which an agent compares rows for about two seconds and returns its
//     findings and a cursor. An agent that is lost costs one slice.
//  3. If the request asks for a repair, the agents request it with each slice, and the table is then compared again.
//  4. It stores in the state which tables differ, so that the changefeed's health shows them.
//
// The leader keeps the cursors and findings only in memory, so a new leader starts over.
package verification

import (
	"context"
	"sync"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/slotname"
	"github.com/weir-project/weir/dispatcher/coordinator/reconciler"
	"github.com/weir-project/weir/dispatcher/coordinator/taskboard"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/commands"
	"github.com/weir-project/weir/internal/rpc/host"
	"github.com/weir-project/weir/internal/rpc/nodewire"
)

// Verifier runs the verifications of one server. Its methods are safe for concurrent use.
type Verifier struct {
	host       *host.Host
	tasks      *taskboard.Board
	reconciler *reconciler.Reconciler
	// verifying has the changefeeds whose scheduled verification is running.
	verifying sync.Map

	mu   sync.Mutex // guards byID
	byID map[verificationID]*requestedVerification
}

// New returns a verifier without verifications.
func New(h *host.Host, tasks *taskboard.Board, r *reconciler.Reconciler) *Verifier {
	return &Verifier{host: h, tasks: tasks, reconciler: r, byID: map[verificationID]*requestedVerification{}}
}

// ComparableFeed returns a changefeed whose source an agent can query.
func ComparableFeed(view *fsm.View, name string) (fsm.Changefeed, error) {
	feed, exists := view.Changefeed(name)
	switch {
	case !exists || feed.Status == fsm.ChangefeedIsCreating:
		return feed, apierror.RejectedAt(fsm.UnknownChangefeed, fsm.Facts{Changefeed: name}, view.Meta().Index)
	case feed.Status == fsm.ChangefeedIsRemoving:
		return feed, apierror.RejectedAt(fsm.ChangefeedRemoving, fsm.Facts{Changefeed: name, ChangefeedID: feed.ID}, view.Meta().Index)
	default:
		return feed, commands.CheckQueryable(feed)
	}
}

// CheckRunning rejects a changefeed that is paused or has failed.
func CheckRunning(view *fsm.View, feed fsm.Changefeed) error {
	facts := fsm.Facts{Changefeed: feed.Name, ChangefeedID: feed.ID}
	switch feed.Status { //nolint:exhaustive // ComparableFeed rejects the others
	case fsm.ChangefeedIsPaused:
		return apierror.RejectedAt(fsm.ChangefeedPaused, facts, view.Meta().Index)
	case fsm.ChangefeedIsFailed:
		return apierror.RejectedAt(fsm.ChangefeedFailed, facts, view.Meta().Index)
	default:
		return nil
	}
}

// ReadBackTask returns the common part of a task that reads a changefeed's source and sink.
func ReadBackTask(view *fsm.View, feed fsm.Changefeed, kind weirv1.TaskKind) *weirv1.Task {
	cluster := view.Meta().Cluster
	return &weirv1.Task{
		Kind: kind, Source: feed.Source, Sink: feed.Sink, Cluster: cluster, Changefeed: feed.Name, Run: feed.Run,
		Slot: slotname.Of(cluster, feed.Name),
	}
}

// SourcePosition returns a position that follows every commit at the changefeed's source.
func (vr *Verifier) SourcePosition(ctx context.Context, feed fsm.Changefeed) (fsm.Position, error) {
	result, err := vr.tasks.Run(ctx, &weirv1.Task{Kind: weirv1.TaskKind_TASK_KIND_SOURCE_POSITION, Source: feed.Source})
	if err != nil {
		return fsm.Position{}, err
	}
	return nodewire.ToPosition(result.GetStart())
}
