package jobs

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/slotname"
	"github.com/weir-project/weir/dispatcher/changefeed/taskreason"
	"github.com/weir-project/weir/dispatcher/coordinator/taskboard"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

// A replication slot retains WAL until it is dropped, so a slot must never outlive the state's record of it. A removed changefeed
// therefore keeps the status removing until an agent has dropped its slots, and a reservation whose job has ended is aborted,
// which gives it the same status. The leader finds both in the state, so a new leader continues its predecessor's cleanups.

// A failed cleanup is retried with exponential backoff.
const minCleanupBackoff, maxCleanupBackoff = 250 * time.Millisecond, 5 * time.Second

// Sweep starts the cleanups that the leader's view calls for and that are not running yet.
func (m *Manager) Sweep(ctx context.Context, view *fsm.View) {
	m.forgetPlugins(view)
	for feed := range view.Changefeeds() {
		if !unfinished(view, feed) {
			continue
		}
		if _, running := m.cleaning.LoadOrStore(feed.Name, struct{}{}); !running {
			m.host.Go(func() { m.retryCleanUp(ctx, feed.Name) })
		}
	}
}

func hasStatus(id fsm.ChangefeedID, status fsm.ChangefeedStatus) taskboard.Precondition {
	return func(view *fsm.View) bool {
		feed, _ := view.ChangefeedByID(id)
		return feed.Status == status
	}
}

// lockSlot locks a changefeed's name on this server. The wait needs no context, because every holder returns when the server
// stops.
func (m *Manager) lockSlot(name string) (unlock func()) {
	released := make(chan struct{})
	for {
		other, held := m.slotLocks.LoadOrStore(name, released)
		if !held {
			return func() {
				m.slotLocks.Delete(name)
				close(released)
			}
		}
		if wait, ok := other.(chan struct{}); ok {
			<-wait
		}
	}
}

// unfinished reports whether a changefeed is only reserved, or is removed and still has a slot.
func unfinished(view *fsm.View, feed fsm.Changefeed) bool {
	return feed.Status == fsm.ChangefeedIsCreating || (feed.Status == fsm.ChangefeedIsRemoving && view.AwaitsCleanup(feed))
}

func (m *Manager) retryCleanUp(ctx context.Context, name string) {
	defer m.cleaning.Delete(name)
	for wait := minCleanupBackoff; ; wait = min(2*wait, maxCleanupBackoff) {
		unlock := m.lockSlot(name)
		err := m.cleanUp(ctx, name)
		unlock()
		if wait == maxCleanupBackoff { // by now every live agent has polled, and a CLI has had time to drop the slot itself
			m.leaveSlotToWorkers(ctx, name)
		}
		if _, failed := errors.AsType[*apierror.TaskError](err); !failed || m.host.Sleep(ctx, wait) != nil {
			return
		}
	}
}

// leaveSlotToWorkers completes a removal without dropping the slot, if no node runs tasks. Embedded workers
// run none, and their clients drop slots themselves. The removal would otherwise never end.
func (m *Manager) leaveSlotToWorkers(ctx context.Context, name string) {
	view, err := m.host.LeaderView()
	if err != nil {
		return
	}
	feed, _ := view.Changefeed(name)
	if !view.AwaitsCleanup(feed) || feed.Reason != taskreason.NoAgent || !m.onlyTasklessNodes(view) {
		return
	}
	if _, err := m.host.Propose(ctx, &weirv1.RequestHeader{By: "leader"}, &fsm.AbandonChangefeed{Name: name, ID: feed.ID}); err == nil {
		m.host.Logger.Warn("removed a changefeed without dropping its slot, because no node runs tasks; run: weir source slots URI --leaked",
			"changefeed", name)
	}
}

// onlyTasklessNodes reports whether there are nodes, and all are known to run no tasks. That is not known of a node that is
// down or silent.
func (m *Manager) onlyTasklessNodes(view *fsm.View) bool {
	found := false
	for n := range view.Nodes() {
		if n.Group != "" {
			continue
		}
		if n.Status != fsm.NodeStatusLive || m.tasks.HasPolled(n.Incarnation) {
			return false
		}
		if age, ok := m.heardAge(n.Incarnation); !ok || age > taskboard.PollHold {
			return false
		}
		found = true
	}
	return found
}

// cleanUp drops the slots of a changefeed that is removed or only reserved, and then deletes the changefeed. It records a
// failure in the changefeed, for its health. The caller must hold the name's lock.
func (m *Manager) cleanUp(ctx context.Context, name string) error {
	view, err := m.host.Read(ctx)
	if err != nil {
		return err
	}
	feed, _ := view.Changefeed(name)
	if !unfinished(view, feed) {
		return nil
	}
	advance := func(step fsm.CleanupStep, reason, detail string) error {
		_, err := m.host.Propose(ctx, &weirv1.RequestHeader{By: "leader"},
			&fsm.AdvanceCleanup{ID: feed.ID, Step: step, Reason: reason, Detail: detail})
		return err
	}
	if feed.Status == fsm.ChangefeedIsCreating {
		if err := advance(fsm.CleanupAbort, "", ""); err != nil {
			return err
		}
		return m.cleanUp(ctx, name)
	}
	err = m.dropSlots(ctx, view, feed)
	if err == nil {
		return advance(fsm.CleanupDone, "", "")
	}
	if e, ok := errors.AsType[*apierror.TaskError](err); ok {
		if f := e.Record().Facts; f.FailureCode() != feed.Reason || f.Detail != feed.Detail {
			return errors.Join(err, advance(fsm.CleanupFailed, f.FailureCode(), f.Detail))
		}
	}
	return err
}

// dropSlots tries every source, so that an unreachable one does not keep another from releasing its WAL.
func (m *Manager) dropSlots(ctx context.Context, view *fsm.View, feed fsm.Changefeed) (first error) {
	for _, source := range feed.SlotSources() {
		err := m.dropSlot(ctx, view, feed, source)
		if e, ok := errors.AsType[*apierror.TaskError](err); ok && e.Failure.GetFinal() && e.Failure.GetReason() == taskreason.InvalidSource {
			continue // the database does not exist, and PostgreSQL drops slots with their database
		}
		first = cmp.Or(first, err)
	}
	return first
}

func (m *Manager) dropSlot(ctx context.Context, view *fsm.View, feed fsm.Changefeed, source string) error {
	meta, removing := view.Meta(), hasStatus(feed.ID, fsm.ChangefeedIsRemoving)
	name, since := slotname.Of(meta.Cluster, feed.Name), feed.StatusAt
	if feed.Run == 0 { // it was only reserved
		since = feed.CreatedAt
	}
	if since >= meta.GenerationAt {
		_, err := m.tasks.RunIf(ctx, dropTask(source, name), removing)
		return err
	}
	// The removal began before a restore. The original cluster may since have created a changefeed of the same name, whose
	// slot has the same name too. So the slot is not dropped, and the removal ends only once it is gone.
	result, err := m.tasks.RunIf(ctx, &weirv1.Task{Kind: weirv1.TaskKind_TASK_KIND_LIST_SLOTS, Source: source}, removing)
	if slices.ContainsFunc(result.GetSlots(), func(slot *weirv1.Slot) bool { return slot.GetName() == name }) {
		return apierror.TaskFailure(taskreason.SlotInUse, "the removal predates a restore, so the slot may belong to a newer changefeed "+
			"of the original cluster").Next("if that cluster is gone, run: weir source slots URI --drop %s", name)
	}
	return err
}

func dropTask(source, slot string) *weirv1.Task {
	return &weirv1.Task{Kind: weirv1.TaskKind_TASK_KIND_DROP_SLOT, Source: source, Slot: slot}
}
