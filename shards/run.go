package shards

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/labels"
	"github.com/weir-project/weir/internal/node/exitproof"
	"github.com/weir-project/weir/internal/node/noderuntime"
	"github.com/weir-project/weir/shards/internal/worker"
)

const (
	// promptStop is how long a shutdown expects its handlers to take. If all return in about this time, one goodbye releases their
	// shards. Otherwise each shard is released by itself, so that none waits for the slowest.
	promptStop = 20 * time.Millisecond
	// waitForName covers the expiry of a crashed predecessor with the same name. The runtime adds that predecessor's lease.
	waitForName = 10 * time.Second
)

// Run joins a group as a worker, and calls handler on a new goroutine for each shard that the worker is given. When ctx is done, it
// cancels the handlers, hands over each shard as its handler returns, and returns nil. If the cluster cannot be told of that, Run
// returns an error, and the shards move when the lease expires. With Config.WarmUp, the handlers first keep working until
// their successors have warmed up.
//
// Run retries for as long as the servers are unreachable. It returns early only with an error that retrying cannot fix: an invalid
// configuration, [ErrCountMismatch], a resized group without Config.Resizable, a name that another live worker has, a rejected
// certificate, a missing permission, servers that do not support groups, or another cluster at the addresses of all its servers.
func Run(ctx context.Context, config Config, handler Handler) error {
	if handler == nil {
		return errors.New("shards.Run needs a handler")
	}
	if f := config.Failsafe; f.Limit != 0 && (f.Claim == nil || f.Confirm == nil) {
		return errors.New("failsafe mode needs both a Claim and a Confirm function; for a SQL database, use shardsql.Failsafe")
	}
	config = config.withDefaults()
	if err := config.Validate(); err != nil {
		return err
	}
	api, release, err := config.connect() //nolint:contextcheck // the client outlives ctx, to send the goodbye
	if err != nil {
		return err
	}
	defer release()
	proof := newExitProof(config, api)
	err = work(ctx, config, api, proof, handler)
	proof.member.Leave(err == nil)
	return err
}

// work is Run once the worker has its connection.
func work(ctx context.Context, config Config, api *connection, proof *exitProof, handler Handler) error {
	asked, stopAsking := context.WithCancel(ctx)
	defer stopAsking()
	ctx = asked
	if config.WarmUp != nil {
		ctx = context.WithoutCancel(asked) // the handover comes first
	}
	ctx, endWork := context.WithCancel(ctx)
	shutDown := func() {
		endWork()
		stopAsking()
	}
	defer shutDown()
	failure := make(chan error, 1)
	group := &groupPresence{config: config, groups: weirv1.NewGroupsClient(api)}
	dialer := &groupDialer{Dialer: api.NodeDialer(), api: api, config: config, group: group, proof: proof}
	dialer.fail = func(err error) {
		select {
		case failure <- err:
		default:
		}
		shutDown()
	}
	w, err := newWorker(ctx, dialer, handler)
	if err != nil {
		return err
	}
	var watching sync.WaitGroup
	watching.Go(func() { group.watch(ctx, w) })
	if w.Lag != nil {
		watching.Go(func() { w.WatchLag(ctx) })
	}
	if config.WarmUp != nil {
		watching.Go(func() {
			<-asked.Done()
			w.Node.HandOver(ctx.Done(), config.WarmUpTimeout)
			endWork()
		})
	}
	m := &member{Worker: w, group: config.Group, stopping: asked.Done(), traffic: config.Traffic, shutDown: shutDown}
	err = config.Process.run(m, func() error { return w.Node.Run(ctx) })
	shutDown()
	watching.Wait()
	select {
	case cause := <-failure:
		return errors.Join(fmt.Errorf("join group %s: %w", config.Group, cause), err)
	default:
		return err
	}
}

// newWorker connects the handler to a node runtime.
func newWorker(ctx context.Context, dialer *groupDialer, handler Handler) (*worker.Worker, error) {
	config := dialer.config
	declared, err := labels.FromMap(config.Labels)
	if err != nil {
		return nil, err
	}
	w := &worker.Worker{
		Name: fsm.WorkerName(config.Group, config.Name), Timers: clock.SystemTimers{}, Emptied: make(chan struct{}, 1),
		Lease: config.Lease, StopGrace: config.StopGrace, MaxWrite: config.MaxWrite, ProgressDeadline: config.ProgressDeadline, Abort: config.Abort,
		Handler: func(ctx context.Context, s *worker.Shard) error {
			end := dialer.proof.member.Attribute(s.Work().Shard)
			defer end()
			return handler(ctx, (*Shard)(s))
		},
		Admit: func(work *fsm.Work) { // the group may have been removed and created again since the registration
			dialer.group.notePresence()
			if err := config.checkCount(work.ShardCount); err != nil {
				dialer.fail(err)
			}
		},
	}
	w.ReportsReady, w.ForbidDDL, w.Store, w.Lag = config.ReportsReady, config.ForbidDDL, config.Failsafe.store(), config.Lag.forWorker()
	w.Resizable, w.Trace = config.Resizable, config.Trace.forWorker()
	if source, inTest := config.Clock.(worker.TestClockSource); inTest {
		w.TestClock = source.ForSchedules()
	}
	config.useBarriers(w)
	var warmUpTimeout time.Duration
	if config.WarmUp != nil {
		warmUpTimeout = config.WarmUpTimeout
		w.WarmUp = func(ctx context.Context, work *fsm.Work) (any, error) {
			if err := config.checkCount(work.ShardCount); err != nil {
				return nil, err
			}
			return config.WarmUp(ctx, assignmentOf(work))
		}
	}
	if w.Abort == nil {
		w.BeforeExit = dialer.proof.member.Hung
		w.Abort = func(err error) {
			config.Process.handOverAndExit(err) // first, because a logger may block
			config.Logger.Error("a handler is hung; handing over all other shards, and then exiting", "error", err)
		}
	}
	timing := config.timing()
	w.Node, err = noderuntime.New(noderuntime.Config{
		Node: w.Name, Group: config.Group, Address: config.Address, Labels: declared, Weight: config.Weight, WarmUp: warmUpTimeout,
		Resizable: config.Resizable, Receipts: config.Receipts, Lock: exitproof.Identity{BootID: dialer.proof.bootID},
		Dialer: dialer, Timing: timing, MinHeartbeat: timing.Heartbeat, MaxHeartbeat: config.maxHeartbeat(), WaitForName: waitForName,
		Callee: "handler", Logger: config.Logger, Clock: config.Clock, Failsafe: config.Failsafe.Limit, Traffic: trafficReports(config.Traffic, w.Name),
		Watchers: w.Watchers, LostState: w.LostState, HasPositions: w.HasPositions,
		Barriers: config.supportWith(config.OnBarrier), Checkpoints: config.supportWith(config.OnCheckpoint), CheckpointEvery: config.CheckpointEvery,
		NewWorkload: func(inc *noderuntime.Incarnation) noderuntime.Workload { return w.Workload(ctx, inc) },
		Limits: noderuntime.Limits{
			StopGrace: promptStop, StopDeadline: config.StopGrace + fence.EffectWait(config.MaxWrite, clock.Monotonic),
		},
		OnGateEdge: func(e fence.Edge) {
			noteLapse(config.Traffic, e)
			if e.Kind == fence.EdgeClosed || e.Kind == fence.EdgeOpened && e.Opening > 1 {
				go logLease(config.Logger, w, e) // a logger may block, which is not allowed under the gate's lock
			}
		},
	})
	dialer.node = w.Node
	return w, err
}

func logLease(log hclog.Logger, w *worker.Worker, e fence.Edge) {
	switch limit := w.Node.Current().Failsafe; {
	case e.Kind == fence.EdgeClosed && limit == 0:
		log.Warn("the lease has lapsed; stopping all shards", "node", string(w.Name))
	case e.Kind == fence.EdgeClosed:
		log.Warn("the lease has lapsed; entering failsafe mode, in which shards run while the store confirms them", "node", string(w.Name), "limit", limit)
	case limit > 0:
		log.Warn("the lease is renewed; leaving failsafe mode", "node", string(w.Name))
	}
}
