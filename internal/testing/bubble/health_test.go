package bubble

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/testing/testflag"
)

const (
	healthOK       = weirv1.HealthState_HEALTH_STATE_OK
	healthCopying  = weirv1.HealthState_HEALTH_STATE_COPYING
	healthRetrying = weirv1.HealthState_HEALTH_STATE_RETRYING
	healthStopped  = weirv1.HealthState_HEALTH_STATE_STOPPED
)

// healthRig runs changefeed "f" between a source and a sink that have one switchable fault.
type healthRig struct {
	*testbed
	fault  atomic.Value // string
	stops  []func()
	logMu  sync.Mutex
	logged strings.Builder // by the agents
}

func withHealthRig(t *testing.T, fault string, f func(r *healthRig)) {
	t.Helper()
	inBubble(t, testflag.Seed(), 0, nil, func(c *testbed) {
		r := &healthRig{testbed: c}
		r.fault.Store(fault)
		defer func() {
			for _, stop := range r.stops {
				stop()
			}
		}()
		_, err := c.admin.CreateChangefeed(c.t.Context(), &weirv1.CreateChangefeedRequest{
			Name: "f", Source: "in:", Sink: "out:", SinkFenced: true, SyncPointEvery: 10,
			Tables: []*weirv1.TableSpec{{Schema: "public", Name: "t"}},
		})
		require.NoError(c.t, err)
		f(r)
	})
}

// agent starts a node that supports one sink scheme.
func (r *healthRig) agent(name, scheme string) (stop func()) {
	node, err := dispatcher.New(dispatcher.Config{
		Node: fsm.NodeName(name), Dialer: r.Client(name).NodeDialer(), Clock: clock.NewBubble(), SinkSchemes: []string{scheme},
		Logger:  hclog.New(&hclog.LoggerOptions{Output: &r.logged, Mutex: &r.logMu}),
		Sources: func(string) (dispatcher.Source, error) { return faultySource{r}, nil },
		Sinks: func(uri string) (dispatcher.Sink, error) {
			if uri != scheme+":" {
				return nil, &dispatcher.StopError{Reason: "UNSUPPORTED_SINK"}
			}
			return faultySink{rig: r}, nil
		},
	})
	require.NoError(r.t, err)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = node.Run(ctx) })
	stop = func() {
		cancel()
		running.Wait()
	}
	r.stops = append(r.stops, stop)
	return stop
}

func (r *healthRig) has(fault string) bool { return r.fault.Load() == fault }

// hang blocks for as long as the fault lasts.
func (r *healthRig) hang(ctx context.Context, fault string) error {
	for r.has(fault) && ctx.Err() == nil {
		time.Sleep(100 * time.Millisecond)
	}
	return ctx.Err()
}

func (r *healthRig) health() *weirv1.ChangefeedHealth {
	feeds, err := r.admin.Changefeeds(r.t.Context(), nil)
	require.NoError(r.t, err)
	return feeds[0].GetHealth()
}

func (r *healthRig) await(state weirv1.HealthState, reason string) *weirv1.ChangefeedHealth {
	r.t.Helper()
	for end := time.Now().Add(waitLimit); ; time.Sleep(200 * time.Millisecond) {
		h := r.health()
		if h.GetState() == state && h.GetReason() == reason {
			return h
		}
		require.True(r.t, time.Now().Before(end), "want %v %s, have %v", state, reason, h)
	}
}

// stays checks that state, reason and start time hold for five seconds. A new leader derives the start time from log
// time, which pauses during the election.
func (r *healthRig) stays(want *weirv1.ChangefeedHealth) {
	r.t.Helper()
	for range 20 {
		h := r.health()
		require.Equal(r.t, want.GetState(), h.GetState(), "%v", h)
		require.Equal(r.t, want.GetReason(), h.GetReason())
		require.InDelta(r.t, want.GetSinceUnixMs(), h.GetSinceUnixMs(), 4000)
		time.Sleep(250 * time.Millisecond)
	}
}

// stopBalancing keeps the scheduler from moving work to a node that joins.
func (r *healthRig) stopBalancing() {
	_, err := r.admin.SetPolicy(r.t.Context(), &weirv1.SetPolicyRequest{
		Policy: &weirv1.Policy{BalanceOff: new(true)}, UpdateFields: []string{"balance_off"},
	})
	require.NoError(r.t, err)
}

func (r *healthRig) move(to string) *weirv1.Operator {
	admitted, err := r.admin.AdmitOperator(r.t.Context(), &weirv1.OperatorSpec{
		Kind: weirv1.OperatorKind_OPERATOR_KIND_MOVE, Dispatcher: 1, FromAny: true, To: to,
	})
	require.NoError(r.t, err)
	op, err := r.admin.WaitOperator(r.t.Context(), admitted.GetOpId())
	require.NoError(r.t, err)
	return op
}

type faultySource struct{ rig *healthRig }

func (s faultySource) Open(_ context.Context, spec dispatcher.SourceSpec) (dispatcher.Reader, error) {
	if s.rig.has("source password") {
		return nil, &dispatcher.StopError{Reason: "SOURCE_ACCESS_DENIED", MayHeal: true}
	}
	return &faultyReader{rig: s.rig, trigger: spec.Trigger, ts: spec.Start.TS}, nil
}

// faultyReader delivers a transaction for each half second since the cluster began.
type faultyReader struct {
	rig      *healthRig
	trigger  bool
	ts       uint64
	commitMS int64
}

func (x *faultyReader) Next(ctx context.Context) (dispatcher.Transaction, error) {
	x.ts++
	at := x.rig.began.Add(time.Duration(x.ts) * 500 * time.Millisecond)
	time.Sleep(max(time.Until(at), time.Millisecond))
	switch {
	case x.rig.has("read fails"):
		time.Sleep(4 * time.Second)
		return dispatcher.Transaction{}, errors.New("connection reset")
	case x.rig.has("malformed log"):
		return dispatcher.Transaction{}, &dispatcher.StopError{Reason: "MALFORMED_LOG"}
	case x.Copying():
		_ = x.rig.hang(ctx, "copy")
	}
	tx := dispatcher.Transaction{Position: fsm.Position{TS: x.ts, Stage: fsm.StageRows}}
	if !x.rig.has("idle") {
		x.commitMS = at.UnixMilli()
		if !x.trigger {
			tx.Changes = []dispatcher.Change{{Op: dispatcher.OpUpsert, Key: "k"}}
		}
	}
	tx.CommitTimeMS = x.commitMS
	return tx, x.rig.hang(ctx, "source hangs")
}

func (x *faultyReader) Copying() bool { return !x.trigger && x.rig.has("copy") }

func (x *faultyReader) Silence() time.Duration {
	if x.rig.has("source hangs") {
		return x.rig.now()
	}
	return 0
}

func (*faultyReader) Close() error { return nil }

type faultySink struct {
	dispatcher.RowsOnly
	rig *healthRig
}

func (faultySink) Properties() dispatcher.SinkProperties {
	return dispatcher.SinkProperties{Fenced: true}
}

func (s faultySink) Open(context.Context, dispatcher.SinkSpec) (dispatcher.SpanWriter, error) {
	return &faultyWriter{faultySink: s}, nil
}

type faultyWriter struct {
	faultySink
	resume fsm.Position
}

func (w *faultyWriter) Claim(_ context.Context, _ dispatcher.Token, start fsm.Position, _ func() error) (fsm.Position, error) {
	if w.rig.has("sink password") {
		return start, errors.New("access denied, in Latin-1: \xfc")
	}
	return start.Max(w.resume), nil
}

func (w *faultyWriter) Write(ctx context.Context, b dispatcher.Batch, _ func() error) error {
	if w.rig.has("write fails") {
		return errors.New("disk full")
	}
	w.resume = b.Resume
	return w.rig.hang(ctx, "write hangs")
}

func (w *faultyWriter) WriteDDL(ctx context.Context, _ dispatcher.DDL, _ func() error) (bool, error) {
	return false, w.rig.hang(ctx, "barrier hangs")
}

func (*faultyWriter) Close() error { return nil }

func TestHealthHoldsAcrossRetriesAndALeaderChange(t *testing.T) {
	for fault, reason := range map[string]string{
		"source password": "SOURCE_ACCESS_DENIED", "read fails": "SOURCE_ERROR", "source hangs": "SOURCE_STALLED",
		"sink password": "SINK_ERROR", "write fails": "SINK_ERROR", "write hangs": "SINK_STALLED",
		"barrier hangs": "BARRIER_STALLED",
	} {
		t.Run(fault, func(t *testing.T) {
			withHealthRig(t, fault, func(r *healthRig) {
				r.agent("n1", "out")
				stalled := r.await(healthRetrying, reason)
				r.stays(stalled)
				r.handOverLeadership()
				r.stays(stalled)
				require.Greater(r.t, r.health().GetLagMs(), int64(7000))
				r.fault.Store("")
				r.stays(r.await(healthOK, ""))
				require.Less(r.t, r.health().GetLagMs(), int64(2000))
			})
		})
	}
}

// handOverLeadership restarts the leader gracefully, so that no lease lapses whatever the seed.
func (r *healthRig) handOverLeadership() {
	old := r.Leader()
	old.Shutdown()
	r.eventually("the old leader has exited", old.Exited)
	old.Restart()
}

func TestLagIsZeroWhileTheSourceIsIdle(t *testing.T) {
	withHealthRig(t, "", func(r *healthRig) {
		r.agent("n1", "out")
		ok := r.await(healthOK, "")
		r.stopBalancing()
		r.agent("n2", "out")
		r.stays(ok)
		r.move("n2")
		r.stays(ok)
		r.fault.Store("idle")
		r.handOverLeadership()
		time.Sleep(10 * time.Second)
		require.Equal(r.t, healthOK, r.health().GetState())
		require.Less(r.t, r.health().GetLagMs(), int64(500), "at most the wait at a sync point")
	})
}

func TestHealthAndLogsOfACopyThatMoves(t *testing.T) {
	withHealthRig(t, "copy", func(r *healthRig) {
		r.agent("n1", "out")
		copying := r.await(healthCopying, "INITIAL_COPY")
		r.stopBalancing()
		r.agent("n2", "out")
		r.stays(copying)
		r.handOverLeadership()
		r.stays(copying)
		r.move("n2")
		r.stays(copying)
		require.GreaterOrEqual(r.t, r.health().GetLagMs(), int64(15_000))
		r.fault.Store("")
		r.await(healthOK, "")
		r.logMu.Lock()
		defer r.logMu.Unlock()
		require.Regexp(r.t, `copy started.*node=n1(?s:.*)copy interrupted.*node=n1(?s:.*)copy started.*node=n2(?s:.*)copy finished.*node=n2`,
			r.logged.String())
	})
}

func TestHealthOfAFailedOrPausedChangefeed(t *testing.T) {
	withHealthRig(t, "malformed log", func(r *healthRig) {
		r.agent("n1", "out")
		r.stays(r.await(healthStopped, "MALFORMED_LOG"))
		r.fault.Store("")
		_, err := r.admin.ResumeChangefeed(r.t.Context(), "f")
		require.NoError(r.t, err)
		r.await(healthOK, "")
		_, err = r.admin.PauseChangefeed(r.t.Context(), "f")
		require.NoError(r.t, err)
		paused := &weirv1.ChangefeedHealth{State: healthStopped, Reason: "CHANGEFEED_PAUSED", SinceUnixMs: time.Now().UnixMilli()}
		r.stays(paused)
		r.handOverLeadership()
		r.stays(paused)
	})
}

func TestAChangefeedWaitsForACapableNode(t *testing.T) {
	withHealthRig(t, "", func(r *healthRig) {
		r.await(healthRetrying, "NO_LIVE_NODE")
		r.agent("n1", "other")
		waiting := r.await(healthRetrying, "NO_CAPABLE_NODE")
		r.handOverLeadership()
		r.stays(waiting)
		require.Zero(r.t, r.Leader().View().Meta().LastRecord, "no placement was attempted")

		stop := r.agent("n2", "out")
		r.await(healthOK, "")
		require.Equal(r.t, "UNSUPPORTED_SINK", r.move("n1").GetReason())
		r.stays(r.await(healthOK, ""))

		_, err := r.admin.StartDrain(r.t.Context(), "n2")
		require.NoError(r.t, err)
		node, err := r.admin.Node(r.t.Context(), "n2", nil)
		require.NoError(r.t, err)
		require.Equal(r.t, []string{"out"}, node.GetSinkSchemes())
		require.Contains(r.t, node.GetDrain().GetWaitsFor(), "changefeed f")
		stop()
		r.stays(r.await(healthRetrying, "NO_CAPABLE_NODE"))
	})
}
