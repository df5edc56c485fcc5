package taskboard

import (
	"context"
	"crypto/rand"
	"errors"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/taskreason"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/shellword"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/host"
)

// Run is [Board.RunIf] without a precondition.
func (b *Board) Run(ctx context.Context, task *weirv1.Task) (*weirv1.TaskResult, error) {
	return b.RunIf(ctx, task, func(*fsm.View) bool { return true })
}

// RunIf tries one agent after another until one succeeds or a failure is final. A failure is returned as an
// *[apierror.TaskError], which has the reason NO_CAPABLE_NODE if no agent ran the task. RunIf returns [ErrObsolete] as soon
// as the precondition is false. It does not try the excluded incarnations.
func (b *Board) RunIf(ctx context.Context, task *weirv1.Task, allowed Precondition, excluded ...fsm.Incarnation) (*weirv1.TaskResult, error) {
	tried := map[fsm.Incarnation]bool{}
	for _, inc := range excluded {
		tried[inc] = true
	}
	last := &apierror.TaskError{Failure: &weirv1.TaskFailure{Reason: taskreason.NoAgent}}
	for !last.Failure.GetFinal() {
		node, err := b.nextAgent(ctx, tried)
		if err != nil {
			return nil, err
		}
		if node.Name == "" {
			break
		}
		tried[node.Incarnation] = true
		result, err := b.attempt(ctx, &attempt{task: proto.CloneOf(task), node: node, allowed: allowed})
		switch failure := result.GetFailure(); {
		case errors.Is(err, errAgentLost):
		case failure == nil:
			return result, err
		case last.Node == "" || !failure.GetDenied(): // an agent with access knows more than one without
			last = &apierror.TaskError{Failure: failure, Node: node.Name}
		}
	}
	if last.Node == "" {
		last.Failure = apierror.FailureOf(taskreason.NoAgent, b.explainNoAgent())
	}
	return nil, last
}

// nextAgent returns the zero Node if no agent is left.
func (b *Board) nextAgent(ctx context.Context, tried map[fsm.Incarnation]bool) (fsm.Node, error) {
	for waited := time.Duration(0); ; waited += host.PollPeriod {
		view, err := b.host.LeaderView()
		if err != nil {
			return fsm.Node{}, err
		}
		if node, pending := b.pick(view, tried, waited >= firstPollWait); !pending {
			return node, nil
		}
		if err := b.host.Sleep(ctx, host.PollPeriod); err != nil {
			return fsm.Node{}, err
		}
	}
}

// pick returns the least busy agent that has not been tried. If there is none, pending says that a node has yet to poll for
// the first time, and may be worth waiting for. With stopWaiting, such nodes count as running no tasks from now on.
func (b *Board) pick(view *fsm.View, tried map[fsm.Incarnation]bool, stopWaiting bool) (best fsm.Node, pending bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	load := map[fsm.Incarnation]int{}
	for _, a := range b.attempts {
		load[a.node.Incarnation]++
	}
	for n := range view.Nodes() {
		switch polls, known := b.polls[n.Incarnation]; {
		case !takesTasks(n) || tried[n.Incarnation]:
		case !known && stopWaiting:
			b.polls[n.Incarnation] = false
		case !known:
			pending = true
		case polls && (best.Name == "" || load[n.Incarnation] < load[best.Incarnation]):
			best = n
		}
	}
	return best, pending && best.Name == ""
}

// takesTasks excludes a group's worker and a drained or fenced node, because a task reveals URIs and its result is trusted. A task
// that a draining node has already begun may finish.
func takesTasks(n fsm.Node) bool {
	return n.Status == fsm.NodeStatusLive && !n.Draining && n.Group == ""
}

// explainNoAgent says why no agent was found for a task.
func (b *Board) explainNoAgent() advice.Message {
	if view, _, ok := b.host.Local(); ok {
		for n := range view.Nodes() {
			if n.Status == fsm.NodeStatusLive && n.Draining && n.Group == "" {
				return advice.Sayf("no agent can run tasks at a source or sink").Because("node %s is drained", n.Name).
					Next("start another agent, or run: weir node clear %s", shellword.Quote(string(n.Name)))
			}
		}
	}
	return advice.With("no live agent can run tasks at a source or sink", "start an agent of this release")
}

// attempt offers a task to one agent, and waits for its result. A timeout is a result too, so that the next agent is tried.
func (b *Board) attempt(ctx context.Context, a *attempt) (*weirv1.TaskResult, error) {
	id := rand.Text()
	a.task.Id, a.result = id, make(chan *weirv1.TaskResult, 1)
	b.update(func() { b.attempts[id] = a })
	defer b.update(func() { delete(b.attempts, id) })
	limit := timeoutOf(a.task.GetKind())
	ticker := b.host.Timers.NewTicker(host.SweepPeriod)
	defer ticker.Stop()
	for waited := time.Duration(0); waited < limit; waited += host.SweepPeriod {
		var result *weirv1.TaskResult
		select {
		case result = <-a.result:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-ticker.C():
		}
		switch view, err := b.host.LeaderView(); {
		case err != nil:
			return nil, err
		case !a.allowed(view):
			return nil, ErrObsolete
		case result != nil:
			return result, nil
		case !isLive(view, a.node.Incarnation):
			return nil, errAgentLost
		}
	}
	return &weirv1.TaskResult{Failure: apierror.FailureOf(taskreason.SourceError,
		advice.Sayf("node %s did not finish within %v", a.node.Name, limit).Next("check the source's connection, locks and open transactions"))}, nil
}

func timeoutOf(kind weirv1.TaskKind) time.Duration {
	switch kind { //nolint:exhaustive // the other kinds share one limit
	case weirv1.TaskKind_TASK_KIND_RECONCILE_TABLES:
		return reconcileTimeout
	case weirv1.TaskKind_TASK_KIND_DROP_SLOT, weirv1.TaskKind_TASK_KIND_REPAIR_TABLES:
		return dropTimeout
	case weirv1.TaskKind_TASK_KIND_INSPECT_SOURCE:
		return inspectTimeout
	default:
		return taskTimeout
	}
}

// CheckAccess has a node test its access to the source and the sink of a changefeed. A failed test is a result, not an error.
func (b *Board) CheckAccess(ctx context.Context, node fsm.Node, feed fsm.Changefeed) (*weirv1.TaskResult, error) {
	task := &weirv1.Task{Kind: weirv1.TaskKind_TASK_KIND_CHECK_ACCESS, Source: feed.Source, Sink: feed.Sink}
	// A task reveals its URIs, so a drained node may check only a changefeed that it still runs.
	allowed := func(view *fsm.View) bool {
		n, _ := view.NodeOf(node.Incarnation)
		running, _ := view.RunningSet(feed.ID, node.Incarnation)
		return takesTasks(n) || running > 0
	}
	view, err := b.host.LeaderView()
	if err != nil {
		return nil, err
	}
	if !allowed(view) {
		return nil, ErrObsolete
	}
	return b.attempt(ctx, &attempt{task: task, node: node, allowed: allowed})
}
