package leader

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/scheduler"
)

// harness is a Leader on a fake log, under fake time.
type harness struct {
	t      *testing.T
	began  time.Time
	clk    *clock.Bubble
	timing fence.Timing
	log    *fakeLog
	leader *Leader
	ctx    context.Context //nolint:containedctx // of a test
	stop   context.CancelFunc

	running sync.WaitGroup
	leads   atomic.Uint64           // the term
	cancel  context.CancelCauseFunc // of the term
	ended   chan error              // of Run

	mu        sync.Mutex
	stepDowns []time.Duration
}

// inBubble runs a test in fake time, with a leader of term 1. Inside, h.t is the test.
func inBubble(t *testing.T, f func(h *harness), changes ...func(*Config)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		h := newHarness(t, changes...)
		defer h.finish()
		h.lead(1)
		f(h)
	})
}

func newHarness(t *testing.T, changes ...func(*Config)) *harness {
	t.Helper()
	h := &harness{t: t, began: time.Now(), clk: clock.NewBubble(), timing: fence.DefaultTiming()}
	h.log = newFakeLog(h.clk)
	cfg := Config{
		Proposer: h.log, Viewer: h.log, Confirm: h.log.Confirm, Changed: h.log.Changed, Appends: h.log.Appends(),
		Clock: h.clk, Timers: clock.SystemTimers{}, Timing: h.timing, Limits: scheduler.DefaultLimits(),
		StepDown: func(string) {
			h.mu.Lock()
			defer h.mu.Unlock()
			h.stepDowns = append(h.stepDowns, h.now())
		},
		LeaderAddress: func() string { return "leader:1" },
		WallMS:        func() int64 { return 0 },
		Logger:        hclog.NewNullLogger(),
	}
	for _, change := range changes {
		change(&cfg)
	}
	var err error
	h.leader, err = New(cfg)
	require.NoError(t, err)
	h.log.SetPrefix(h.leader.PendingTicks)
	h.ctx, h.stop = context.WithCancel(context.Background())
	return h
}

func (h *harness) now() time.Duration { return time.Since(h.began) }

func (h *harness) lead(term uint64) {
	ctx, cancel := context.WithCancelCause(h.ctx)
	ended := make(chan error, 1)
	h.cancel, h.ended = cancel, ended
	h.leads.Store(term)
	h.running.Go(func() { ended <- h.leader.Run(ctx, term) })
	synctest.Wait()
}

// depose ends the term and waits for Run.
func (h *harness) depose() error {
	h.cancel(context.Canceled)
	return <-h.ended
}

func (h *harness) finish() {
	h.stop()
	h.running.Wait()
}

// pass advances fake time.
func (h *harness) pass(d time.Duration) {
	synctest.Sleep(d)
}

func (h *harness) gaveUp() []time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.stepDowns
}

// start applies a command that starts a changefeed. The scheduler then plans at once, so it has to see all of the test's earlier
// steps, such as a session that is being opened, and none of its later ones.
func (h *harness) start(command fsm.Command) fsm.Verdict {
	synctest.Wait()
	defer synctest.Wait()
	return h.log.Do(command)
}

// feed creates a changefeed with one table of the given number of spans.
func (h *harness) feed(name string, spans int) {
	h.t.Helper()
	v := h.start(&fsm.CreateChangefeed{
		Name: name, Source: "file:x", Sink: "sink:" + name, SinkFenced: true, Tables: []fsm.TableSpec{splitTable(spans)},
	})
	require.Equal(h.t, fsm.Accepted, v.Reason, v.Facts.Detail)
}

func splitTable(spans int) fsm.TableSpec {
	spec := fsm.TableSpec{Schema: "public", Name: "t"}
	for i := 1; i < spans; i++ {
		spec.SplitKeys = append(spec.SplitKeys, string([]byte{byte(i >> 8), byte(i)}))
	}
	return spec
}

func (h *harness) dispatcher(id fsm.DispatcherID) fsm.Dispatcher {
	h.t.Helper()
	row, ok := h.log.View().Dispatcher(id)
	require.True(h.t, ok, "dispatcher %d", id)
	return row
}

// noScheduler keeps the scheduler from placing anything.
func noScheduler() hooks {
	return hooks{reject: func(p fsm.Proposal) error {
		if p.By == scheduler.By {
			return errNotProposed
		}
		return nil
	}}
}

// place puts a dispatcher on a node by hand and returns the pair.
func (h *harness) place(id fsm.DispatcherID, node fsm.NodeName) session.Pair {
	h.t.Helper()
	v := h.log.Do(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: id, To: node})
	require.Equal(h.t, fsm.Accepted, v.Reason)
	return session.Pair{Dispatcher: id, Epoch: v.Facts.Epoch}
}

// wait returns the expiry wait W of the harness's nodes.
func (h *harness) wait() time.Duration { return h.timing.Wait(clock.BootRaw, clock.BootRaw) }
