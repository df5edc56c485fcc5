package server

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/planning"
	"github.com/weir-project/weir/internal/shellword"
)

const (
	// pollHold is how long PollTasks waits for work.
	pollHold = time.Second
	// firstPollWait is how long a node gets to show that it runs tasks. Older agents and embedded workers never do.
	firstPollWait = 3 * time.Second
	// taskTimeout bounds one attempt. Planning reads a whole change log, and slot creation waits for open transactions.
	taskTimeout = 5 * time.Minute
	// dropTimeout is shorter, so that an unresponsive source soon shows in health.
	dropTimeout = 15 * time.Second
	// inspectTimeout leaves time to try a second agent before the last inspection becomes stale.
	inspectTimeout = 10 * time.Second
)

var (
	errAgentLost = errors.New("the agent is no longer live")
	errObsolete  = errors.New("the task is no longer needed")
)

// taskError is a task's failure.
type taskError struct {
	failure *weirv1.TaskFailure
	node    fsm.NodeName
}

func (e *taskError) Error() string { return e.failure.GetDetail() }

func (e *taskError) record() *fsm.RecordVerdict {
	record := fsm.RecordFailure(e.failure.GetReason(), e.failure.GetDetail())
	record.Facts.Node = e.node
	return record
}

// jobFailure rejects a request as a task would.
func jobFailure(reason, format string, args ...any) error {
	return &taskError{failure: &weirv1.TaskFailure{Reason: reason, Detail: fmt.Sprintf(format, args...)}}
}

// precondition says whether a state still allows a task.
type precondition func(*fsm.View) bool

func always(*fsm.View) bool { return true }

// attempt is a task assigned to one incarnation.
type attempt struct {
	task    *weirv1.Task
	node    fsm.Node
	allowed precondition
	result  chan *weirv1.TaskResult
}

// taskBoard holds the attempts in progress. It is not replicated: after a leader change, clients retry their requests
// and the new leader derives the cleanups from the state.
type taskBoard struct {
	mu       sync.Mutex
	attempts map[string]*attempt
	// polls is true for incarnations that run tasks, and false for those that did not poll within firstPollWait.
	polls map[fsm.Incarnation]bool
	// inspects is true for incarnations that know the inspection task. Older agents would log a failure for each attempt.
	inspects map[fsm.Incarnation]bool
	// checks is the same for the check of a node's access.
	checks  map[fsm.Incarnation]bool
	changed chan struct{} // closed and replaced when attempts changes
}

// update changes the attempts and wakes the polls.
func (b *taskBoard) update(change func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	change()
	close(b.changed)
	b.changed = make(chan struct{})
}

func (b *taskBoard) find(node, id string) (*attempt, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	a, ok := b.attempts[id]
	return a, ok && string(a.node.Name) == node
}

func (b *taskBoard) hasPolled(inc fsm.Incarnation) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.polls[inc]
}

func (b *taskBoard) poll(req *weirv1.PollTasksRequest) (*weirv1.PollTasksResponse, <-chan struct{}) {
	b.mu.Lock()
	defer b.mu.Unlock()
	inc, resp := fsm.Incarnation(req.GetIncarnation()), &weirv1.PollTasksResponse{}
	b.polls[inc], b.inspects[inc] = true, req.GetInspectsSources()
	b.checks[inc] = req.GetChecksAccess()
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

// pick returns the least busy agent that has not been tried. If there is none, pending says that one may still poll.
func (b *taskBoard) pick(view *fsm.View, kind weirv1.TaskKind, tried map[fsm.Incarnation]bool, giveUp bool) (best fsm.Node, pending bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	load := map[fsm.Incarnation]int{}
	for _, a := range b.attempts {
		load[a.node.Incarnation]++
	}
	for n := range view.Nodes() {
		switch polls, known := b.polls[n.Incarnation]; {
		case !takesTasks(n) || tried[n.Incarnation]:
		case !known && giveUp:
			b.polls[n.Incarnation] = false
		case !known:
			pending = true
		case kind == weirv1.TaskKind_TASK_KIND_INSPECT_SOURCE && !b.inspects[n.Incarnation]:
		case polls && (best.Name == "" || load[n.Incarnation] < load[best.Incarnation]):
			best = n
		}
	}
	return best, pending && best.Name == ""
}

// takesTasks excludes a drained or fenced node, because a task reveals URIs and its result is trusted. A task that a draining
// node has already begun may finish.
func takesTasks(n fsm.Node) bool { return n.Status == fsm.NodeStatusLive && !n.Draining }

// explainNoAgent says why no agent was found for a task.
func (s *Server) explainNoAgent() string {
	if view, _, ok := s.replica.Local(); ok {
		for n := range view.Nodes() {
			if n.Status == fsm.NodeStatusLive && n.Draining {
				return fmt.Sprintf("no agent can run tasks at a source or sink, because node %s is drained; start another agent, "+
					"or run: weir node clear %s", n.Name, shellword.Quote(string(n.Name)))
			}
		}
	}
	return "no live agent can run tasks at a source or sink; start an agent of this release"
}

// forgetEnded drops the incarnations that are no longer live.
func (b *taskBoard) forgetEnded(view *fsm.View) {
	b.mu.Lock()
	defer b.mu.Unlock()
	ended := func(inc fsm.Incarnation, _ bool) bool {
		return inc <= view.Meta().LastIncarnation && !isLive(view, inc)
	}
	maps.DeleteFunc(b.polls, ended)
	maps.DeleteFunc(b.inspects, ended)
	maps.DeleteFunc(b.checks, ended)
}

func isLive(view *fsm.View, inc fsm.Incarnation) bool {
	n, ok := view.NodeOf(inc)
	return ok && n.Status == fsm.NodeStatusLive
}

// leaderView returns the local state, or an error if this server is not the leader.
func (s *Server) leaderView() (*fsm.View, error) {
	if s.stopping.Load() {
		return nil, &Error{Kind: ShuttingDown}
	}
	if lead := s.replica.Leadership(); !lead.Leading {
		return nil, s.notLeader(lead)
	}
	view, _, ok := s.replica.Local()
	if !ok {
		return nil, &Error{Kind: NotReady}
	}
	return view, nil
}

// runTask is a planning.Runner.
func (s *Server) runTask(ctx context.Context, task *weirv1.Task) (*weirv1.TaskResult, error) {
	return s.runTaskIf(ctx, task, always)
}

// runTaskIf tries one agent after another until one succeeds, a failure is final, or the precondition fails.
func (s *Server) runTaskIf(ctx context.Context, task *weirv1.Task, allowed precondition) (*weirv1.TaskResult, error) {
	last := &taskError{failure: &weirv1.TaskFailure{Reason: planning.ReasonNoAgent}}
	for tried := map[fsm.Incarnation]bool{}; !last.failure.GetFinal(); {
		node, err := s.nextAgent(ctx, task.GetKind(), tried)
		if err != nil {
			return nil, err
		}
		if node.Name == "" {
			break
		}
		tried[node.Incarnation] = true
		result, err := s.attempt(ctx, &attempt{task: proto.CloneOf(task), node: node, allowed: allowed})
		switch failure := result.GetFailure(); {
		case errors.Is(err, errAgentLost):
		case failure == nil:
			return result, err
		case last.node == "" || !failure.GetDenied(): // an agent with access knows more than one without
			last = &taskError{failure: failure, node: node.Name}
		}
	}
	if last.node == "" {
		last.failure.Detail = s.explainNoAgent()
	}
	return nil, last
}

// nextAgent returns the zero Node if no agent is left.
func (s *Server) nextAgent(ctx context.Context, kind weirv1.TaskKind, tried map[fsm.Incarnation]bool) (fsm.Node, error) {
	for waited := time.Duration(0); ; waited += pollPeriod {
		view, err := s.leaderView()
		if err != nil {
			return fsm.Node{}, err
		}
		if node, pending := s.tasks.pick(view, kind, tried, waited >= firstPollWait); !pending {
			return node, nil
		}
		if err := s.sleep(ctx, pollPeriod); err != nil {
			return fsm.Node{}, err
		}
	}
}

func (s *Server) attempt(ctx context.Context, a *attempt) (*weirv1.TaskResult, error) {
	id := rand.Text()
	a.task.Id, a.result = id, make(chan *weirv1.TaskResult, 1)
	s.tasks.update(func() { s.tasks.attempts[id] = a })
	defer s.tasks.update(func() { delete(s.tasks.attempts, id) })
	limit := timeoutOf(a.task.GetKind())
	ticker := s.config.Timers.NewTicker(watchPeriod)
	defer ticker.Stop()
	for waited := time.Duration(0); waited < limit; waited += watchPeriod {
		var result *weirv1.TaskResult
		select {
		case result = <-a.result:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-ticker.C():
		}
		switch view, err := s.leaderView(); {
		case err != nil:
			return nil, err
		case !a.allowed(view):
			return nil, errObsolete
		case result != nil:
			return result, nil
		case !isLive(view, a.node.Incarnation):
			return nil, errAgentLost
		}
	}
	return &weirv1.TaskResult{Failure: &weirv1.TaskFailure{
		Reason: planning.ReasonSourceError,
		Detail: fmt.Sprintf("node %s did not finish within %v; check the source's connection, locks and open transactions", a.node.Name, limit),
	}}, nil
}

func timeoutOf(kind weirv1.TaskKind) time.Duration {
	switch kind { //nolint:exhaustive // the other kinds share one limit
	case weirv1.TaskKind_TASK_KIND_DROP_SLOT:
		return dropTimeout
	case weirv1.TaskKind_TASK_KIND_INSPECT_SOURCE:
		return inspectTimeout
	default:
		return taskTimeout
	}
}

// PollTasks implements weir.v1.
func (s *Server) PollTasks(ctx context.Context, req *weirv1.PollTasksRequest) (*weirv1.PollTasksResponse, error) {
	view, err := s.leaderView()
	if err != nil {
		return nil, err
	}
	name, inc := fsm.NodeName(req.GetNode()), fsm.Incarnation(req.GetIncarnation())
	if n, _ := view.NodeOf(inc); n.Name != name || !isLive(view, inc) {
		return nil, rejectedAt(fsm.NodeExpired, fsm.Facts{Node: name, Incarnation: inc}, view.Meta().Index)
	}
	timer := s.config.Timers.NewTimer(pollHold)
	defer timer.Stop()
	for {
		resp, changed := s.tasks.poll(req)
		if len(resp.GetStart())+len(resp.GetCancel()) > 0 {
			return resp, nil
		}
		select {
		case <-changed:
			continue
		case <-timer.C():
		case <-s.stopped:
		case <-ctx.Done():
		}
		return resp, nil
	}
}

// ConfirmTask implements weir.v1.
func (s *Server) ConfirmTask(ctx context.Context, req *weirv1.ConfirmTaskRequest) (*weirv1.ConfirmTaskResponse, error) {
	view, err := s.replica.Read(ctx)
	if err != nil {
		return nil, err
	}
	a, ok := s.tasks.find(req.GetNode(), req.GetTask())
	return &weirv1.ConfirmTaskResponse{Current: ok && a.allowed(view)}, nil
}

// FinishTask implements weir.v1.
func (s *Server) FinishTask(_ context.Context, req *weirv1.FinishTaskRequest) (*weirv1.FinishTaskResponse, error) {
	if _, err := s.leaderView(); err != nil {
		return nil, err
	}
	if req.GetResult() == nil {
		return nil, malformed("result", "is missing")
	}
	if a, ok := s.tasks.find(req.GetNode(), req.GetTask()); ok {
		s.tasks.update(func() { delete(s.tasks.attempts, req.GetTask()) })
		select {
		case a.result <- req.GetResult():
		default: // a duplicate
		}
	}
	return &weirv1.FinishTaskResponse{}, nil
}
