package watch

import (
	"context"
	"fmt"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/internal/conns"
	"github.com/weir-project/weir/api/internal/render"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/leader/policy/crashpolicy"
)

// A router needs a group's current owners, and not every step that led to them. A watch of owners therefore uses neither the replay
// nor the buffer. It keeps the view that it last sent, and compares that with the server's current one. The views share their
// storage, so this costs as much as the changes between them. A slow client gets fewer, larger updates, and never expires.

// ownersPerResponse is the size of one fragment, in bytes. A watcher that has stopped reading keeps one in memory.
const ownersPerResponse = 16 << 10

// Turn waits until a watcher may use the CPU, which it does until it calls done.
type Turn func(context.Context) (done func(), err error)

// ServeOwners sends the owners of a group's shards and then their changes. It always returns an error.
func (e *Engine) ServeOwners(
	ctx context.Context, req *weirv1.WatchOwnersRequest, turn Turn, send func(*weirv1.WatchOwnersResponse) error,
) error {
	name := req.GetGroup()
	view, err := e.viewInContact()
	if err != nil {
		return err
	}
	group, ok := view.Group(name)
	if !ok {
		return apierror.UnknownGroup(view, name)
	}
	if !e.routers.add(name, e.maxWatchers) {
		return &apierror.Error{
			Kind:     apierror.Overloaded,
			Text:     fmt.Sprintf("this server has its limit of %d watchers of group %s", e.maxWatchers, name),
			NextStep: "try another server",
		}
	}
	defer e.routers.remove(name)
	w := &ownerWatcher{engine: e, group: group, send: send, view: view, resizable: req.GetResizable(), vacancies: map[string]*weirv1.Vacancy{}}
	if err := w.follow(view); err != nil {
		return err
	}
	w.turn = func() (func(), error) { return turn(ctx) }
	if err := w.inTurn(w.sendSnapshot); err != nil {
		return err
	}
	return w.run(ctx)
}

// viewInContact fails if the server has lost the leader, so that its clients move to a server whose routes are current.
func (e *Engine) viewInContact() (*fsm.View, error) {
	if ok, _ := e.host.Contact(); !ok {
		return nil, e.host.OutOfContact(e.host.Leadership())
	}
	return e.host.LocalView()
}

// ownerWatcher sends one client the updates of one group.
type ownerWatcher struct {
	engine    *Engine
	group     fsm.Group
	resizable bool
	send      func(*weirv1.WatchOwnersResponse) error
	turn      func() (done func(), err error)
	// endTurn is nil while the watcher does not have its turn.
	endTurn func()

	// view is the state that the client has once the pending response is sent.
	view        *fsm.View
	pending     *weirv1.WatchOwnersResponse
	pendingSize int
	// vacancies has those that the client knows. The view would not do, because one can change without its dispatcher.
	vacancies map[string]*weirv1.Vacancy
	// assessments lasts for one step, so that it keeps no old view alive.
	assessments map[*fsm.View]*crashpolicy.Assessment
}

// inTurn runs a step whose cost grows with the group.
func (w *ownerWatcher) inTurn(step func() error) (err error) {
	w.assessments = map[*fsm.View]*crashpolicy.Assessment{}
	defer clear(w.assessments)
	w.endTurn, err = w.turn()
	if err != nil {
		return err
	}
	defer w.yield()
	return step()
}

func (w *ownerWatcher) yield() {
	if w.endTurn != nil {
		w.endTurn()
		w.endTurn = nil
	}
}

func (w *ownerWatcher) sendSnapshot() error {
	w.pending = &weirv1.WatchOwnersResponse{Snapshot: true}
	for t, d := range w.view.Shards(w.group.ID) {
		if err := w.add(t.Name, w.routeOf(w.view, t, d)); err != nil {
			return err
		}
	}
	return w.flush(false)
}

func (w *ownerWatcher) run(ctx context.Context) error {
	h := w.engine.host
	progress := h.Timers.NewTicker(conns.WatchProgress)
	defer progress.Stop()
	for due := false; ; {
		changed := w.engine.log.Changed()
		if err := w.inTurn(func() error { return w.sendChanges(due) }); err != nil {
			return err
		}
		if err := h.Sleep(ctx, feedPause); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-h.Stopped():
			return &apierror.Error{Kind: apierror.ShuttingDown}
		case <-changed:
			due = false
		case <-progress.C():
			due = true
		}
	}
}

// sendChanges advances to the server's current state. If no owner has changed, it sends a response only if progress is due.
func (w *ownerWatcher) sendChanges(progressDue bool) error {
	now, err := w.engine.viewInContact()
	if err != nil {
		return err
	}
	if err := w.follow(now); err != nil {
		return err
	}
	diff := fsm.Diff{Before: w.view, After: now}
	w.view = now
	for _, name := range w.touched(diff) {
		was, is := w.ownerIn(diff.Before, name), w.ownerIn(now, name)
		if was.GetDispatcher() == is.GetDispatcher() && was.GetToken() == is.GetToken() && proto.Equal(w.vacancies[name], is.GetVacancy()) {
			continue
		}
		if err := w.add(name, is); err != nil {
			return err
		}
	}
	if w.pendingSize == 0 && !progressDue {
		return nil
	}
	return w.flush(false)
}

// follow reads the group again. A client that routes by one count would send keys to the wrong shards after a resize.
func (w *ownerWatcher) follow(view *fsm.View) error {
	group, _ := view.Group(w.group.Name)
	switch {
	case group.ID != w.group.ID:
		return apierror.UnknownGroup(view, w.group.Name)
	case group.IsResized() && !w.resizable:
		return apierror.RejectedAt(fsm.GroupResized, fsm.Facts{Changefeed: group.Name}, view.Meta().Index)
	default:
		w.group = group
		return nil
	}
}

// ownerIn returns nil if the view has no such shard.
func (w *ownerWatcher) ownerIn(view *fsm.View, shard string) *weirv1.Owner {
	if t, d, ok := view.Shard(w.group, shard); ok {
		return w.routeOf(view, t, d)
	}
	return nil
}

func (w *ownerWatcher) routeOf(view *fsm.View, t fsm.Shard, d fsm.Dispatcher) *weirv1.Owner {
	owner := render.Owner(view, t, d)
	owner.Vacancy = render.Vacancy(view, func() *crashpolicy.Assessment {
		if w.assessments[view] == nil {
			w.assessments[view] = crashpolicy.Assess(view, &w.group)
		}
		return w.assessments[view]
	}, t.Table, d)
	return owner
}

// touched returns the shards whose routes may have changed.
func (w *ownerWatcher) touched(diff fsm.Diff) (names []string) {
	seen := map[string]bool{} // a shard that was removed and added again has two dispatchers
	add := func(t fsm.Table) {
		if t.Changefeed == w.group.ID && !seen[t.Name] {
			seen[t.Name] = true
			names = append(names, t.Name)
		}
	}
	for delta := range diff.Dispatchers() {
		_, row, view := latest(diff, &delta)
		t, _ := view.Table(row.Table)
		add(t)
	}
	if before, _ := diff.Before.Group(w.group.Name); before.Status != w.group.Status {
		for t := range diff.After.Shards(w.group.ID) {
			add(t.Table)
		}
	}
	return names
}

// add queues a shard's owner, or its removal if owner is nil.
func (w *ownerWatcher) add(shard string, owner *weirv1.Owner) error {
	if w.pendingSize >= ownersPerResponse {
		if err := w.flush(true); err != nil {
			return err
		}
	}
	delete(w.vacancies, shard)
	if v := owner.GetVacancy(); v != nil {
		w.vacancies[shard] = v
	}
	if owner == nil {
		w.pending.Removed = append(w.pending.Removed, shard)
	} else {
		w.pending.Owners = append(w.pending.Owners, owner)
	}
	w.pendingSize += max(len(shard), proto.Size(owner))
	return nil
}

// flush ends the watcher's turn, because a send can block. It waits for the next turn if more fragments follow.
func (w *ownerWatcher) flush(fragment bool) (err error) {
	resp, m := w.pending, w.view.Meta()
	resp.Generation, resp.Index, resp.Count, resp.Fragment = uint64(m.Generation), m.Index, w.group.ShardCount(), fragment
	w.pending, w.pendingSize = &weirv1.WatchOwnersResponse{Snapshot: fragment && resp.GetSnapshot()}, 0
	w.yield()
	if err := w.send(resp); err != nil || !fragment {
		return err
	}
	w.endTurn, err = w.turn()
	return err
}

// routerCounts counts the watchers of each group's owners. Each group has its own limit, so that the holders of one group's
// certificate cannot use up the watches of others.
type routerCounts struct {
	mu      sync.Mutex
	byGroup map[string]int
}

func (r *routerCounts) add(group string, limit int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byGroup[group] >= limit {
		return false
	}
	if r.byGroup == nil {
		r.byGroup = map[string]int{}
	}
	r.byGroup[group]++
	return true
}

func (r *routerCounts) remove(group string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.byGroup[group]--
	if r.byGroup[group] == 0 {
		delete(r.byGroup, group)
	}
}

func (r *routerCounts) active() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.byGroup) > 0
}
