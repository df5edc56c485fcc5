// Package jobs decides the requests in which an agent takes part, and drops the replication slots of removed changefeeds.
//
// An agent may need minutes for its part, for example when a new slot waits for open transactions. The caller's deadline may
// pass meanwhile, and the leader may change. The leader therefore runs such a request as a job, which keeps these
// invariants:
//
//   - A job outlives the call that started it. A retry with the same id joins the job instead of starting over.
//   - A job ends by storing a verdict under the request's id, even if it rejects the request before there is a command. Otherwise a
//     delayed duplicate could succeed after the caller was told of a failure. The exceptions are a stale request, and that
//     no agent is available.
//   - The verdict is stored with a fingerprint of the request, not of the command. A retry at the next leader may find other split
//     keys or another start position, and must still get the first verdict.
//   - A slot is created only while the state has a reservation for its changefeed, and a changefeed is deleted only after its slot
//     has been dropped. So whichever leader comes next knows of every slot that it has to drop.
//
// A job takes these steps:
//
//  1. jobs.go returns the cached verdict, if there is one.
//  2. planned.go runs the sequence of package planning, whose tasks runner.go gives to agents. A request that changes only a source
//     or sink has a single task instead, which tasks.go runs.
//  3. commit.go proposes the resulting command, or the rejection.
//
// Jobs are not replicated. That would put every step into the log, although the client's retry already tells a new leader
// what to do.
package jobs

import (
	"context"
	"sync"
	"time"

	"github.com/weir-project/weir/dispatcher/coordinator/taskboard"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/commands"
	"github.com/weir-project/weir/internal/rpc/host"
	"github.com/weir-project/weir/internal/rpc/unresolved"
)

// maxJobs bounds the requests that wait for agents.
const maxJobs = 256

// Config configures a [Manager].
type Config struct {
	Host  *host.Host
	Tasks *taskboard.Board
	// MaxCommand is the size limit of a request after planning, in bytes.
	MaxCommand int
	// HeardAge returns the time since an incarnation's last heartbeat, if this server knows it.
	HeardAge func(fsm.Incarnation) (time.Duration, bool)
}

// Manager runs the jobs of one server. Its methods are safe for concurrent use.
type Manager struct {
	host       *host.Host
	tasks      *taskboard.Board
	maxCommand int
	heardAge   func(fsm.Incarnation) (time.Duration, bool)

	// slotLocks serializes the creation and the cleanup of each changefeed name. Safety does not depend on it. It keeps the
	// sweep from aborting a reservation that is in use, and makes a second creator wait for the first one's result.
	slotLocks sync.Map // name -> chan struct{}, closed on unlock
	// cleaning has the names whose cleanup is being retried.
	cleaning sync.Map
	// checkedTurn is the lock of takeTurn.
	checkedTurn chan struct{}
	// plugins and warnings hold the parts of responses for which a verdict has no room.
	plugins  sync.Map // fsm.ChangefeedID -> string
	warnings sync.Map // request id -> []*weirv1.Problem

	mu   sync.Mutex // guards jobs
	jobs map[jobKey]*job
}

// New returns a manager without jobs.
func New(c Config) *Manager {
	return &Manager{
		host: c.Host, tasks: c.Tasks, maxCommand: c.MaxCommand, heardAge: c.HeardAge,
		checkedTurn: make(chan struct{}, 1), jobs: map[jobKey]*job{},
	}
}

// jobKey includes the fingerprint, so that a different request with the same id gets REQUEST_ID_REUSED instead of the other's
// verdict.
type jobKey struct {
	id          fsm.RequestID
	fingerprint fsm.Digest
}

// job decides one request. verdict and err are set before done is closed.
type job struct {
	done    chan struct{}
	verdict fsm.Verdict
	err     error
}

// Decide starts the request's job, or joins it if an earlier attempt has started it. It returns a rejection as an error.
func (m *Manager) Decide(ctx context.Context, req commands.Request) (fsm.Verdict, error) {
	j := m.join(ctx, req)
	if j == nil {
		return fsm.Verdict{}, &apierror.Error{Kind: apierror.Overloaded}
	}
	select {
	case <-j.done:
	case <-ctx.Done():
		return fsm.Verdict{}, &apierror.Error{
			Kind:     apierror.UnknownOutcome,
			Text:     "an agent is still working on the request",
			NextStep: "retry with the same request id",
		}
	}
	if j.err != nil {
		return fsm.Verdict{}, j.err
	}
	return j.verdict, m.host.Rejection(j.verdict)
}

// join returns nil if the request has no job yet, and too many are running.
func (m *Manager) join(ctx context.Context, req commands.Request) *job {
	p := m.host.DerivedProposal(req, nil)
	key := jobKey{p.Request, p.Fingerprint}
	m.mu.Lock()
	defer m.mu.Unlock()
	if j := m.jobs[key]; j != nil || len(m.jobs) >= maxJobs {
		return j
	}
	j := &job{done: make(chan struct{})}
	m.jobs[key] = j
	m.host.Detach(ctx, func(ctx context.Context) {
		j.verdict, j.err = m.run(ctx, req)
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.jobs, key)
		close(j.done)
	})
	return j
}

// run is the body of a job. It returns the stored verdict, accepted or not, or an error if the request remains undecided.
func (m *Manager) run(ctx context.Context, req commands.Request) (fsm.Verdict, error) {
	view, err := m.host.Read(ctx)
	if err != nil {
		return fsm.Verdict{}, err
	}
	verdict, done := m.immediateVerdict(view, req)
	if done {
		return verdict, nil
	}
	if req, verdict = commands.CheckUnchanged(view, req); !verdict.OK() {
		return verdict, nil // it need not be stored, because a duplicate is as stale
	}
	if task, problem := taskOf(view, req); task != nil || problem != nil {
		verdict, err = m.runSingleTask(ctx, view, req)
	} else {
		verdict, err = m.runPlanned(ctx, view, req)
	}
	if record := recordOf(err); record != nil {
		return m.commit(ctx, req, record)
	}
	return verdict, err
}

// DryRun returns the verdict that a request would get in the view. It changes nothing, and only an unresolved request makes an
// agent look at the source and the sink.
func (m *Manager) DryRun(ctx context.Context, view *fsm.View, req commands.Request) (fsm.Verdict, error) {
	if v, done := m.immediateVerdict(view, req); done {
		return v, nil
	}
	if _, v := commands.CheckUnchanged(view, req); !v.OK() {
		return v, nil
	}
	var command fsm.Command
	task, err := taskOf(view, req)
	switch {
	case task != nil || err != nil:
		command = &fsm.RecordVerdict{Reason: fsm.Accepted}
	case unresolved.Is(req):
		command, err = m.resolvedCommand(ctx, view, req)
	default:
		command, err = commands.Of(view, req)
	}
	if record := recordOf(err); record != nil {
		command, err = record, nil
	}
	if err != nil {
		return fsm.Verdict{}, err
	}
	return m.host.DryRun(view, m.host.DerivedProposal(req, command)), nil
}
