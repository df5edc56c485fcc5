package server

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/connector/slotname"
	"github.com/weir-project/weir/internal/planning"
	"github.com/weir-project/weir/internal/position"
)

// A failed cleanup is retried with exponential backoff.
const minCleanupBackoff, maxCleanupBackoff = 250 * time.Millisecond, 5 * time.Second

// createWithSlot reserves the name, has an agent create the slot, and commits the changefeed at the slot's position.
// checked is the task that has checked the request.
func (s *Server) createWithSlot(
	ctx context.Context, req mutation, checked, task *weirv1.Task, create fsm.CreateChangefeed, commit func(fsm.Command) error,
) error {
	defer s.lockSlot(create.Name)()
	// An attempt at an earlier leader may have left a reservation. If it cannot be cleaned up, the next step says so.
	_ = s.cleanUp(ctx, create.Name)
	var reserved fsm.Verdict
	err := s.ifStillChecked(ctx, create.Name, checked, func() (err error) {
		reserved, err = s.propose(ctx, &weirv1.RequestHeader{By: req.GetHeader().GetBy()}, &fsm.ReserveChangefeed{Create: create})
		return err
	})
	if err != nil {
		return err
	}
	// After a rejection the caller should find the name free. If this fails, the sweep takes over.
	defer func() { _ = s.cleanUp(ctx, create.Name) }()
	if _, err := s.replica.Read(ctx); err != nil { // the precondition must see the reservation
		return err
	}
	id := reserved.Facts.ChangefeedID
	result, err := s.runTaskIf(ctx, task, hasStatus(id, fsm.ChangefeedIsCreating))
	if errors.Is(err, errObsolete) {
		return rejectedAt(fsm.ChangefeedRemoving, reserved.Facts, reserved.Index)
	}
	if err != nil {
		return err
	}
	create.Start, err = position.Decode(result.GetStart())
	if err != nil {
		return &Error{Kind: Internal, Err: err}
	}
	s.plugins.Store(id, result.GetPlugin())
	return commit(&fsm.CommitChangefeed{ID: id, Create: create})
}

func hasStatus(id fsm.ChangefeedID, status fsm.ChangefeedStatus) precondition {
	return func(view *fsm.View) bool {
		feed, _ := view.ChangefeedByID(id)
		return feed.Status == status
	}
}

// lockSlot needs no context, because every holder returns when the server stops.
func (s *Server) lockSlot(name string) (unlock func()) {
	released := make(chan struct{})
	for {
		other, held := s.slotLocks.LoadOrStore(name, released)
		if !held {
			return func() {
				s.slotLocks.Delete(name)
				close(released)
			}
		}
		if wait, ok := other.(chan struct{}); ok {
			<-wait
		}
	}
}

func unfinished(view *fsm.View, feed fsm.Changefeed) bool {
	return feed.Status == fsm.ChangefeedIsCreating || (feed.Status == fsm.ChangefeedIsRemoving && view.AwaitsCleanup(feed))
}

// sweep starts a cleanup for every removed changefeed and every reservation, and a watcher for every source, while this
// server leads.
func (s *Server) sweep(ctx context.Context) {
	for s.sleep(ctx, watchPeriod) == nil {
		s.verifications.age(watchPeriod)
		view, err := s.leaderView()
		if err != nil {
			continue
		}
		s.tasks.forgetEnded(view)
		s.forgetPlugins(view)
		s.watchSources(ctx, view)
		s.startDueVerifications(ctx, view)
		for feed := range view.Changefeeds() {
			if !unfinished(view, feed) {
				continue
			}
			if _, running := s.cleaning.LoadOrStore(feed.Name, struct{}{}); !running {
				s.background.Go(func() { s.retryCleanUp(ctx, feed.Name) })
			}
		}
	}
}

func (s *Server) forgetPlugins(view *fsm.View) {
	for key := range s.plugins.Range {
		id, _ := key.(fsm.ChangefeedID)
		if _, exists := view.ChangefeedByID(id); !exists && id <= view.Meta().LastChangefeed {
			s.plugins.Delete(id)
		}
	}
}

func (s *Server) retryCleanUp(ctx context.Context, name string) {
	defer s.cleaning.Delete(name)
	for wait := minCleanupBackoff; ; wait = min(2*wait, maxCleanupBackoff) {
		unlock := s.lockSlot(name)
		err := s.cleanUp(ctx, name)
		unlock()
		if wait == maxCleanupBackoff { // by now every live agent has polled, and a CLI has had time to drop the slot itself
			s.leaveSlotToWorkers(ctx, name)
		}
		if _, failed := errors.AsType[*taskError](err); !failed || s.sleep(ctx, wait) != nil {
			return
		}
	}
}

// leaveSlotToWorkers completes a removal in a cluster of embedded workers or older agents. They run no tasks, and their
// clients drop slots themselves, so the removal would never end.
func (s *Server) leaveSlotToWorkers(ctx context.Context, name string) {
	view, err := s.leaderView()
	if err != nil {
		return
	}
	feed, _ := view.Changefeed(name)
	if !view.AwaitsCleanup(feed) || feed.Reason != planning.ReasonNoAgent || !s.onlyTasklessNodes(view) {
		return
	}
	if _, err := s.propose(ctx, &weirv1.RequestHeader{By: "leader"}, &fsm.AbandonChangefeed{Name: name, ID: feed.ID}); err == nil {
		s.config.Logger.Warn("removed a changefeed without dropping its slot, because no node runs tasks; run: weir source slots URI --leaked",
			"changefeed", name)
	}
}

// onlyTasklessNodes reports whether there are nodes, and none runs tasks. A node that is down or silent might.
func (s *Server) onlyTasklessNodes(view *fsm.View) bool {
	found := false
	for n := range view.Nodes() {
		if n.Status != fsm.NodeStatusLive || s.tasks.hasPolled(n.Incarnation) || s.config.Soft == nil {
			return false
		}
		if lease, ok := s.config.Soft.Lease(n.Incarnation); !ok || lease.HeardAge > pollHold {
			return false
		}
		found = true
	}
	return found
}

// cleanUp drops the slots of a changefeed that is removed or only reserved, and then deletes it. It needs the name's lock.
func (s *Server) cleanUp(ctx context.Context, name string) error {
	view, err := s.replica.Read(ctx)
	if err != nil {
		return err
	}
	feed, _ := view.Changefeed(name)
	if !unfinished(view, feed) {
		return nil
	}
	advance := func(step fsm.CleanupStep, reason, detail string) error {
		_, err := s.propose(ctx, &weirv1.RequestHeader{By: "leader"},
			&fsm.AdvanceCleanup{ID: feed.ID, Step: step, Reason: reason, Detail: detail})
		return err
	}
	if feed.Status == fsm.ChangefeedIsCreating {
		if err := advance(fsm.CleanupAbort, "", ""); err != nil {
			return err
		}
		return s.cleanUp(ctx, name)
	}
	err = s.dropSlots(ctx, view, feed)
	if err == nil {
		return advance(fsm.CleanupDone, "", "")
	}
	if e, ok := errors.AsType[*taskError](err); ok {
		if f := e.record().Facts; f.FailureCode() != feed.Reason || f.Detail != feed.Detail {
			return errors.Join(err, advance(fsm.CleanupFailed, f.FailureCode(), f.Detail))
		}
	}
	return err
}

// dropSlots tries every source, so that an unreachable one does not keep another from releasing its WAL.
func (s *Server) dropSlots(ctx context.Context, view *fsm.View, feed fsm.Changefeed) (first error) {
	for _, source := range feed.SlotSources() {
		err := s.dropSlot(ctx, view, feed, source)
		if e, ok := errors.AsType[*taskError](err); ok && e.failure.GetFinal() && e.failure.GetReason() == planning.ReasonInvalidSource {
			continue // the database does not exist, and PostgreSQL drops slots with their database
		}
		first = cmp.Or(first, err)
	}
	return first
}

func (s *Server) dropSlot(ctx context.Context, view *fsm.View, feed fsm.Changefeed, source string) error {
	meta, removing := view.Meta(), hasStatus(feed.ID, fsm.ChangefeedIsRemoving)
	name, since := slotname.Of(meta.Cluster, feed.Name), feed.StatusAt
	if feed.Run == 0 { // it was only reserved
		since = feed.CreatedAt
	}
	if since >= meta.GenerationAt {
		_, err := s.runTaskIf(ctx, planning.DropTask(source, name), removing)
		return err
	}
	// The row comes from a backup. The original cluster may have gone on to run a changefeed of this name.
	result, err := s.runTaskIf(ctx, &weirv1.Task{Kind: weirv1.TaskKind_TASK_KIND_LIST_SLOTS, Source: source}, removing)
	if slices.ContainsFunc(result.GetSlots(), func(slot *weirv1.Slot) bool { return slot.GetName() == name }) {
		return &taskError{failure: &weirv1.TaskFailure{Reason: planning.ReasonSlotInUse, Detail: "the removal predates a restore, so the slot " +
			"may belong to a newer changefeed of the original cluster; if that cluster is gone, run: weir source slots URI --drop " + name}}
	}
	return err
}
