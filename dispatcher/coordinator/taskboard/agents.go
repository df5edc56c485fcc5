package taskboard

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/capability"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

// Poll serves PollTasks. It waits up to [PollHold] until the agent has a task to start or to cancel.
func (b *Board) Poll(ctx context.Context, req *weirv1.PollTasksRequest) (*weirv1.PollTasksResponse, error) {
	view, err := b.host.LeaderView()
	if err != nil {
		return nil, err
	}
	name, inc := fsm.NodeName(req.GetNode()), fsm.Incarnation(req.GetIncarnation())
	if n, _ := view.NodeOf(inc); n.Name != name || !isLive(view, inc) {
		return nil, apierror.RejectedAt(fsm.NodeExpired, fsm.Facts{Node: name, Incarnation: inc}, view.Meta().Index)
	}
	if err := b.admit(name, req); err != nil {
		return nil, err
	}
	timer := b.host.Timers.NewTimer(PollHold)
	defer timer.Stop()
	for {
		resp, changed := b.poll(req)
		if len(resp.GetStart())+len(resp.GetCancel()) > 0 {
			return resp, nil
		}
		select {
		case <-changed:
			continue
		case <-timer.C():
		case <-b.host.Stopped():
		case <-ctx.Done():
		}
		return resp, nil
	}
}

// admit records that an incarnation runs tasks. It rejects an agent that lacks a capability, because any agent may get any task.
func (b *Board) admit(name fsm.NodeName, req *weirv1.PollTasksRequest) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	inc := fsm.Incarnation(req.GetIncarnation())
	polls, known := b.polls[inc]
	if polls {
		return nil
	}
	b.declare(inc, "", req.GetCapabilities())
	missing := capability.Missing(b.declared[inc].Capabilities)
	b.polls[inc] = len(missing) == 0
	if len(missing) == 0 {
		return nil
	}
	err := apierror.Errorf(apierror.Error{Kind: apierror.NodeTooOld}, "node %s is too old to run tasks for this server", name).
		Because("it lacks the capabilities %s", strings.Join(missing, ", ")).Next("upgrade it")
	if !known { // the agent itself hides a failed poll
		b.host.Logger.Warn("rejected an agent", "error", err)
	}
	return err
}

// poll compares the tasks that an agent runs with those that it should run. The channel is closed when the latter change.
func (b *Board) poll(req *weirv1.PollTasksRequest) (*weirv1.PollTasksResponse, <-chan struct{}) {
	b.mu.Lock()
	defer b.mu.Unlock()
	inc, resp := fsm.Incarnation(req.GetIncarnation()), &weirv1.PollTasksResponse{}
	for id, a := range b.attempts {
		if a.node.Incarnation == inc && !slices.Contains(req.GetRunning(), id) {
			resp.Start = append(resp.Start, a.task)
		}
	}
	for _, id := range req.GetRunning() {
		if b.attempts[id] == nil {
			resp.Cancel = append(resp.Cancel, id)
		}
	}
	return resp, b.changed
}

// Confirm reports whether a node's attempt is still wanted. The read is linearizable, so a deposed leader confirms nothing.
func (b *Board) Confirm(ctx context.Context, node, id string) (bool, error) {
	view, err := b.host.Read(ctx)
	if err != nil {
		return false, err
	}
	a, ok := b.find(node, id)
	return ok && a.allowed(view), nil
}

// Finish delivers the result of a node's attempt. It ignores a result that is no longer awaited.
func (b *Board) Finish(node, id string, result *weirv1.TaskResult) {
	a, ok := b.find(node, id)
	if !ok {
		return
	}
	b.update(func() { delete(b.attempts, id) })
	select {
	case a.result <- result:
	default: // a duplicate
	}
}

// HasPolled reports whether an incarnation has shown that it runs tasks.
func (b *Board) HasPolled(inc fsm.Incarnation) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.polls[inc]
}

// HasAgent reports whether any incarnation has shown that.
func (b *Board) HasAgent() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Contains(slices.Collect(maps.Values(b.polls)), true)
}

const manyNodes = 200

// ForgetEnded drops the incarnations that are no longer live.
func (b *Board) ForgetEnded(view *fsm.View) {
	b.mu.Lock()
	defer b.mu.Unlock()
	ended := func(inc fsm.Incarnation) bool { return inc <= view.Meta().LastIncarnation && !isLive(view, inc) }
	maps.DeleteFunc(b.polls, func(inc fsm.Incarnation, _ bool) bool { return ended(inc) })
	// Every worker has a declaration. Among thousands, a few that have ended are not worth a scan.
	if active := view.ActiveNodeCount(); active < manyNodes || len(b.declared) > active+active/4 {
		maps.DeleteFunc(b.declared, func(inc fsm.Incarnation, _ Declaration) bool { return ended(inc) })
	}
}

func isLive(view *fsm.View, inc fsm.Incarnation) bool {
	n, ok := view.NodeOf(inc)
	return ok && n.Status == fsm.NodeStatusLive
}
