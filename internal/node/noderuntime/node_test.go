package noderuntime

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/dialer"
	"github.com/weir-project/weir/internal/node/exitproof"
)

// The tests in this file run a workload that replicates nothing and has no Extension. The tests of package dispatcher cover the
// runtime under many more faults, with replication as the workload.

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	testLease  = 2 * time.Second
	countEvery = 100 * time.Millisecond
)

// named is a Resource.
type named string

func (n named) String() string { return string(n) }

// counting is a Workload whose runners increment a counter while they hold the lease.
type counting struct {
	inc *Incarnation
	rig *rig
}

func (counting) Resource(work *fsm.Work) Resource { return named(work.Changefeed) }

func (c counting) NewRunner(p *Placement) Runner { return &counter{counting: c, placement: p} }

// counter is the Runner of counting. Its position is the number of increments.
type counter struct {
	counting
	placement *Placement

	mu    sync.Mutex
	count uint64
}

func (c *counter) Run(hard, soft context.Context) FinalReport {
	if c.placement.Work.Changefeed == "broken" {
		return FinalReport{Reason: "BROKEN", Detail: "it cannot start"}
	}
	c.placement.Running()
	for clock.Sleep(soft, clock.SystemTimers{}, countEvery) == nil {
		if c.inc.Gate.Allow(0) != nil {
			continue
		}
		c.mu.Lock()
		c.count++
		c.mu.Unlock()
		c.rig.locked(func() { c.rig.lastEffect = time.Now() })
		c.placement.MarkProgress()
	}
	var cleanup time.Duration
	c.rig.locked(func() {
		cleanup = c.rig.cleanup
		c.rig.dropped = append(c.rig.dropped, hard.Err() != nil)
	})
	time.Sleep(cleanup)
	return FinalReport{HasPosition: true, Position: c.Position()}
}

func (c *counter) Position() fsm.Position {
	c.mu.Lock()
	defer c.mu.Unlock()
	return fsm.Position{TS: c.count}
}

func (c *counter) Progress(time.Duration) session.Progress {
	return session.Progress{Rows: c.Position().TS}
}

func (*counter) Overdue(since string) (string, bool) { return "still counting after " + since, true }

// stream is the node's end of a session with a rig.
type stream struct {
	rig    *rig
	down   chan session.FromLeader
	closed chan struct{}
}

func (s *stream) Send(m session.FromNode) error {
	r := s.rig
	r.mu.Lock()
	defer r.mu.Unlock()
	r.index++
	switch {
	case m.Heartbeat != nil && !r.silent:
		r.heartbeat, r.leaseEnd = *m.Heartbeat, time.Now().Add(testLease)
		s.down <- session.FromLeader{Ack: &session.Ack{Seq: m.Heartbeat.Seq, Term: 1, Index: r.index, NextHeartbeatMS: 5000}}
	case m.Report != nil:
		ack := &session.ReportAck{Term: 1, Index: r.index}
		for _, report := range m.Report.Reports {
			r.reports = append(r.reports, report)
			pair := session.Pair{Dispatcher: report.Dispatcher, Epoch: report.Epoch}
			ack.Pairs = append(ack.Pairs, session.ReportedPair{Pair: pair, What: report.What})
		}
		s.down <- session.FromLeader{ReportAck: ack}
	}
	return nil
}

func (s *stream) Recv() (session.FromLeader, error) {
	select {
	case m := <-s.down:
		return m, nil
	case <-s.closed:
		return session.FromLeader{}, errors.New("the stream is closed")
	}
}

func (s *stream) Close() { close(s.closed) }

// rig is a running node, together with the fake cluster that is its Dialer.
type rig struct {
	node   *Node
	cancel context.CancelFunc
	result chan error

	mu            sync.Mutex
	silent        bool          // heartbeats are not acknowledged
	cleanup       time.Duration // how long a runner takes to return after it is cancelled
	index         uint64
	stream        *stream
	registrations []session.Registration
	heartbeat     session.Heartbeat // the latest one that was acknowledged
	leaseEnd      time.Time         // according to that heartbeat
	reports       []fsm.PlacementReport
	goodbyes      []fsm.Goodbye
	lastEffect    time.Time
	dropped       []bool // for each cancelled runner, whether its hard context was cancelled too
	aborts        []string
	patience      []time.Duration // of each attempt to open a session, and of each failed registration
	overloaded    bool            // registrations fail
}

func newRig(t *testing.T) *rig {
	t.Helper()
	return newPacedRig(t, 0)
}

// newPacedRig starts a node that lets the leader lengthen its heartbeat period.
func newPacedRig(t *testing.T, maxHeartbeat time.Duration) *rig {
	t.Helper()
	r := &rig{result: make(chan error, 1)}
	var err error
	r.node, err = New(Config{
		Node: "n1", Dialer: r, Clock: clock.NewBubble(), Lock: exitproof.Identity{BootID: "boot", Inode: 1}, MaxHeartbeat: maxHeartbeat,
		NewWorkload: func(inc *Incarnation) Workload { return counting{inc: inc, rig: r} },
		Abort:       func(reason string) { r.locked(func() { r.aborts = append(r.aborts, reason) }) },
	})
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	r.cancel = cancel
	go func() { r.result <- r.node.Run(ctx) }()
	synctest.Wait()
	return r
}

func (r *rig) locked(do func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	do()
}

func (r *rig) Register(ctx context.Context, reg session.Registration) (session.Registered, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.registrations = append(r.registrations, reg)
	if r.overloaded {
		r.patience = append(r.patience, dialer.Patience(ctx))
		return session.Registered{}, context.DeadlineExceeded
	}
	return session.Registered{Incarnation: fsm.Incarnation(len(r.registrations)), LeaseMS: uint32(testLease.Milliseconds()), Term: 1}, nil
}

func (r *rig) Open(ctx context.Context, _ session.Hello) (session.NodeStream, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.patience = append(r.patience, dialer.Patience(ctx))
	r.stream = &stream{rig: r, down: make(chan session.FromLeader, 100), closed: make(chan struct{})}
	return r.stream, nil
}

func (r *rig) Goodbye(_ context.Context, g fsm.Goodbye) error {
	r.locked(func() { r.goodbyes = append(r.goodbyes, g) })
	return nil
}

// order sends an order for dispatcher 1, which covers the whole of a resource.
func (r *rig) order(kind fsm.OrderKind, epoch fsm.Epoch, resource string) {
	r.locked(func() {
		r.index++
		order := fsm.Order{Kind: kind, Dispatcher: 1, Epoch: epoch, Work: fsm.Work{Changefeed: resource, ChangefeedID: 7}}
		r.stream.down <- session.FromLeader{Orders: &session.Orders{Term: 1, Index: r.index, Orders: []fsm.Order{order}}}
	})
}

// expire tells the node that its incarnation has ended.
func (r *rig) expire() {
	r.locked(func() { r.stream.down <- session.FromLeader{Close: &session.Close{Reason: codeNodeExpired}} })
}

// reported returns the reports about an epoch, and their kinds.
func (r *rig) reported(epoch fsm.Epoch) (reports []fsm.PlacementReport, kinds []fsm.ReportKind) {
	r.locked(func() {
		reports = slices.DeleteFunc(slices.Clone(r.reports), func(p fsm.PlacementReport) bool { return p.Epoch != epoch })
	})
	for _, p := range reports {
		kinds = append(kinds, p.What)
	}
	return reports, kinds
}

func (r *rig) requireKinds(t *testing.T, epoch fsm.Epoch, want ...fsm.ReportKind) []fsm.PlacementReport {
	t.Helper()
	reports, kinds := r.reported(epoch)
	require.Equal(t, want, kinds)
	return reports
}

func (r *rig) shutDown() error {
	r.cancel()
	return <-r.result
}

// pass advances fake time.
func pass(d time.Duration) {
	synctest.Sleep(d)
}

func TestARunnerStartsOnceAndIsReportedAsStoppedOnlyAfterItReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.locked(func() { r.cleanup = time.Second })
		r.order(fsm.OrderStart, 10, "jobs")
		r.order(fsm.OrderStart, 10, "jobs")
		pass(10*countEvery + countEvery/2)
		r.requireKinds(t, 10, fsm.ReportRunning)
		r.locked(func() {
			require.Len(t, r.heartbeat.Progress, 1)
			progress := r.heartbeat.Progress[0]
			require.Positive(t, progress.Rows)
			require.Equal(t, session.Progress{Dispatcher: 1, Epoch: 10, Rows: progress.Rows}, progress)
			require.Len(t, r.heartbeat.Crews, 1)
			require.InDelta(t, 10, r.heartbeat.Crews[0].Minimum.TS, 3, "the runner's position, at most one heartbeat ago")
		})

		r.order(fsm.OrderStop, 10, "jobs")
		pass(time.Second - time.Millisecond)
		r.requireKinds(t, 10, fsm.ReportRunning)
		pass(time.Millisecond)
		reports := r.requireKinds(t, 10, fsm.ReportRunning, fsm.ReportStopped)
		require.Equal(t, fsm.PlacementReport{
			Dispatcher: 1, Epoch: 10, HasPosition: true, Position: fsm.Position{TS: 10},
			What: fsm.ReportStopped,
		}, reports[1])
		require.Zero(t, r.node.Status(nil).Ranges)
		require.NoError(t, r.shutDown())
		require.Equal(t, []bool{false}, r.dropped, "one runner, which could finish its work")
	})
}

func TestAFailureBeforeRunningIsAFailedStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.order(fsm.OrderStart, 10, "broken")
		synctest.Wait()
		require.Equal(t, "BROKEN", r.requireKinds(t, 10, fsm.ReportStartFailed)[0].Reason)
		require.NoError(t, r.shutDown())
	})
}

func TestALapsedLeasePausesARunnerAndAnExpiredOneDropsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.order(fsm.OrderStart, 10, "jobs")
		pass(time.Second)
		r.locked(func() { r.silent = true })
		pass(2 * testLease)
		r.locked(func() {
			require.WithinRange(t, r.lastEffect, r.leaseEnd.Add(-countEvery), r.leaseEnd)
			require.Empty(t, r.dropped)
			r.silent = false
		})
		pass(testLease)
		r.locked(func() {
			require.WithinDuration(t, time.Now(), r.lastEffect, countEvery, "the renewal lets the runner continue")
		})

		first := r.node.Current()
		r.expire()
		pass(time.Second)
		require.ErrorIs(t, first.Gate.Allow(0), fence.ErrFenced)
		r.requireKinds(t, 10, fsm.ReportRunning)
		id, open := r.node.Liveness()
		require.Equal(t, fsm.Incarnation(2), id)
		require.True(t, open)
		require.Zero(t, r.node.Status(nil).Ranges)
		require.NoError(t, r.shutDown())
		require.Equal(t, []bool{true}, r.dropped)
	})
}

func TestAHungRunnerOfAnExpiredIncarnationKeepsItsRange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.locked(func() { r.cleanup = time.Minute })
		r.order(fsm.OrderStart, 10, "jobs")
		pass(time.Second)
		r.expire()
		pass(time.Second)
		r.order(fsm.OrderStart, 11, "jobs")
		synctest.Wait()
		report := r.requireKinds(t, 11, fsm.ReportStartFailed)[0]
		require.Equal(t, ReasonClosing, report.Reason)
		require.Contains(t, report.Detail, "jobs is still held on node n1 by dispatcher 1 under epoch 0.10, whose runner has not returned")
		r.locked(func() {
			require.True(t, r.registrations[0].Successor)
			require.False(t, r.registrations[1].Successor, "the old runner is still active")
			require.Empty(t, r.aborts)
			r.cleanup = 0
		})

		pass(time.Minute)
		r.order(fsm.OrderStart, 12, "jobs")
		synctest.Wait()
		r.requireKinds(t, 12, fsm.ReportRunning)
		require.NoError(t, r.shutDown())
		require.Equal(t, []string{"still counting after the end of incarnation 0.1"}, r.aborts)
	})
}

func TestAGoodbyeCarriesTheRunnersFinalPosition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.order(fsm.OrderStart, 10, "jobs")
		pass(5*countEvery + countEvery/2)
		require.NoError(t, r.shutDown())
		require.Equal(t, []fsm.Goodbye{{Node: "n1", Incarnation: 1, Stopped: []fsm.PlacementPosition{
			{Dispatcher: 1, Epoch: 10, HasPosition: true, Position: fsm.Position{TS: 5}},
		}}}, r.goodbyes)
		require.Equal(t, []bool{false}, r.dropped)
	})
}
