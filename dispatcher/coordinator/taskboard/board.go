// Package taskboard lets the leader run tasks on agents.
//
// Servers have no database credentials, so an agent has to do all work at a source or sink. The leader cannot call agents
// either, so they fetch their work:
//
//  1. The leader assigns the task to the least busy agent, under a new id. That is one attempt.
//  2. The agent receives the task in the response to its long poll.
//  3. Just before the agent changes anything, it asks the leader to confirm the attempt. The leader does so only if it still awaits
//     the attempt, and if the task's precondition holds in a linearizable read.
//  4. The agent reports the result. If it dies, times out, or fails for a cause that may be its own, the leader tries another agent.
//
// A task can therefore run more than once, and must be idempotent. The board is not replicated. After a leader change,
// clients retry their requests, and the new leader derives the remaining tasks from the state.
package taskboard

import (
	"errors"
	"sync"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/host"
)

const (
	// PollHold is how long PollTasks waits for work.
	PollHold = time.Second
	// firstPollWait is how long a node gets to show that it runs tasks. Embedded workers never do.
	firstPollWait = 3 * time.Second
	// taskTimeout bounds one attempt. Planning reads a whole change log, and slot creation waits for open transactions.
	taskTimeout = 5 * time.Minute
	// dropTimeout is shorter, so that an unresponsive source soon shows in health.
	dropTimeout = 15 * time.Second
	// inspectTimeout leaves time to try a second agent before the last inspection becomes stale.
	inspectTimeout = 10 * time.Second
	// reconcileTimeout allows for a first round, which compares every table.
	reconcileTimeout = 2 * time.Minute
)

var (
	// ErrObsolete means that a task's precondition no longer holds.
	ErrObsolete  = errors.New("the task is no longer needed")
	errAgentLost = errors.New("the agent is no longer live")
)

// Precondition reports whether a state still allows a task.
type Precondition func(*fsm.View) bool

// Board holds the attempts in progress, and what the leader has learned about the agents from their polls.
type Board struct {
	host *host.Host

	mu       sync.Mutex          // guards the fields below
	attempts map[string]*attempt // by task id
	// polls is true for incarnations that run tasks, and false for those that did not poll within firstPollWait.
	polls    map[fsm.Incarnation]bool
	declared map[fsm.Incarnation]Declaration
	changed  chan struct{} // closed and replaced when attempts changes
}

// New returns an empty board.
func New(h *host.Host) *Board {
	return &Board{
		host: h, attempts: map[string]*attempt{}, polls: map[fsm.Incarnation]bool{}, declared: map[fsm.Incarnation]Declaration{},
		changed: make(chan struct{}),
	}
}

// attempt is a task assigned to one incarnation.
type attempt struct {
	task    *weirv1.Task
	node    fsm.Node
	allowed Precondition
	result  chan *weirv1.TaskResult
}

// update changes the attempts and wakes the polls.
func (b *Board) update(change func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	change()
	close(b.changed)
	b.changed = make(chan struct{})
}

func (b *Board) find(node, id string) (*attempt, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	a, ok := b.attempts[id]
	return a, ok && string(a.node.Name) == node
}
