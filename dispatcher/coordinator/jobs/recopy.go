package jobs

import (
	"context"
	"errors"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/feeduri"
	"github.com/weir-project/weir/dispatcher/changefeed/slotname"
	"github.com/weir-project/weir/dispatcher/coordinator/taskboard"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/commands"
	"github.com/weir-project/weir/internal/rpc/nodewire"
)

// recopy repairs a stopped changefeed whose source has lost its slot or a part of its WAL. Agents replace the slot and the
// publication, and the changefeed starts a new run at the new slot. Each table's first claim in that run finds an outdated
// replica, and requests the usual reset.
//
// If the job is interrupted, the changefeed is still stopped and the request can be repeated. An ordinary resume then fails,
// because the slot is missing or does not match the sink's positions.
func (m *Manager) recopy(ctx context.Context, req *weirv1.ResumeChangefeedRequest) (fsm.Verdict, error) {
	defer m.lockSlot(req.GetName())()
	view, err := m.host.Read(ctx)
	if err != nil {
		return fsm.Verdict{}, err
	}
	command, err := commands.Recopy(view, req)
	if err != nil {
		return fsm.Verdict{}, err
	}
	if v := m.tryUpdate(view, req.GetName()); !v.OK() { // an update needs the same: that all dispatchers have stopped
		return fsm.Verdict{}, &apierror.RejectedError{Verdict: v}
	}
	feed, _ := view.Changefeed(req.GetName())
	result, err := m.replaceSlot(ctx, feed, slotname.Of(view.Meta().Cluster, feed.Name))
	if errors.Is(err, taskboard.ErrObsolete) {
		err = errOutdated
	}
	if err != nil {
		return fsm.Verdict{}, err
	}
	command.From, err = nodewire.ToPosition(result.GetStart())
	if err != nil {
		return fsm.Verdict{}, &apierror.Error{Kind: apierror.Internal, Err: err}
	}
	// The search follows the slot's creation, so every table is either found by it or announced in the new slot's WAL.
	missed, err := m.findMissedTables(ctx, view, feed)
	if err != nil {
		return fsm.Verdict{}, err
	}
	return m.resumeWithTables(ctx, req, command, missed)
}

// replaceSlot publishes no table. Each copy does that, so that a table which cannot be published stops no other.
func (m *Manager) replaceSlot(ctx context.Context, feed fsm.Changefeed, slot string) (*weirv1.TaskResult, error) {
	unchanged := func(view *fsm.View) bool {
		now, _ := view.ChangefeedByID(feed.ID)
		return now.Status == feed.Status && now.StatusAt == feed.StatusAt && now.Source == feed.Source
	}
	if _, err := m.tasks.RunIf(ctx, dropTask(feed.Source, slot), unchanged); err != nil {
		return nil, err
	}
	// An agent of release 0.6.0 or earlier could fall back to wal2json, whose copy would keep the rows that the source has lost.
	return m.tasks.RunIf(ctx, &weirv1.Task{
		Kind: weirv1.TaskKind_TASK_KIND_CREATE_SLOT, Source: feeduri.RequirePgoutput(feed.Source), Slot: slot, Pgoutput: true,
	}, unchanged)
}
