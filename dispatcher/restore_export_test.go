package dispatcher

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/testing/memlog"
	"github.com/weir-project/weir/leader"
)

// Generation is a smallCluster with one node that runs in real time, for tests with real sources and sinks.
type Generation struct {
	View func() *fsm.View
	Do   func(fsm.Command) fsm.Verdict
	Stop func()
}

// StartGeneration bootstraps a cluster, or restores one from a backup and skips the wait for old leases.
func StartGeneration(t *testing.T, number fsm.Generation, backup *fsm.View, source Source, sink Sink) Generation {
	t.Helper()
	clk := clock.NewBubble()
	c := &smallCluster{Log: memlog.New(clk), t: t, clk: clk}
	why := fsm.GenerationBootstrap
	if backup != nil {
		c.Log, why = memlog.Restore(clk, backup), fsm.GenerationRestore
	}
	term := c.BeginTerm("s1")
	require.Equal(t, fsm.Accepted, c.do(&fsm.BeginGeneration{Generation: number, Cluster: "c1", Why: why}).Reason)
	c.raiseLevel()
	for c.View().HoldLeftMS() > 0 {
		c.do(&fsm.Tick{ElapsedMS: fsm.MaxTickMS})
	}
	var err error
	c.leader, err = leader.New(leader.Config{
		Proposer: c, Viewer: c, Confirm: c.Confirm, Changed: c.Changed, Appends: c.Appends(), Clock: c.clk, Timers: clock.SystemTimers{},
		Timing: fence.DefaultTiming(), StepDown: func(string) {}, WallMS: func() int64 { return 0 }, Logger: hclog.NewNullLogger(),
	})
	require.NoError(t, err)
	c.SetPrefix(c.leader.PendingTicks)
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	c.stop = cancel
	c.running.Go(func() { _ = c.leader.Run(ctx, term) })
	node := c.join("n1", nil, func(cfg *Config) {
		cfg.Sources = func(string) (Source, error) { return source, nil }
		cfg.Sinks = func(string) (Sink, error) { return sink, nil }
		cfg.Limits.ProgressDelay = 100 * time.Millisecond
	})
	return Generation{View: c.View, Do: c.do, Stop: sync.OnceFunc(func() {
		node.cancel()
		t.Log("the node exited with:", <-node.result)
		c.finish()
	})}
}
