package shardstest

import (
	"context"
	"crypto/rand"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/api/server"
	"github.com/weir-project/weir/dispatcher/coordinator"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/testing/memlog/backend"
	"github.com/weir-project/weir/leader"
	"github.com/weir-project/weir/leader/scheduler"
)

// The cluster has one server, which leads for one term.
const (
	serverID      = "s1"
	serverAddress = "shardstest:7401"
)

// generation is as large as a real one, so that tests notice code that rounds tokens to a float64.
const generation = 30_000_000

// testClock follows package time. Unlike the system clock, it therefore advances with the fake time of a synctest bubble.
type testClock struct{ origin time.Time }

func (c testClock) Now() clock.Reading { return clock.Reading{}.Add(clock.Wall().Sub(c.origin)) }

func wallMS() int64 { return clock.Wall().UnixMilli() }

// serve bootstraps the cluster, and runs its server until the test ends.
func (c *Cluster) serve() {
	c.t.Helper()
	term := c.log.BeginTerm(serverID)
	c.apply(&fsm.BeginGeneration{Generation: generation, Cluster: "shardstest-" + rand.Text(), Why: fsm.GenerationBootstrap})
	c.apply(&fsm.AnnounceServer{Server: serverID, Address: serverAddress, HighestLevel: fsm.HighestLevel})
	c.apply(&fsm.SetFeatureLevel{Level: fsm.HighestLevel})

	limits := scheduler.DefaultLimits()
	limits.BalanceMoves = 0
	// The leader derives its own timeouts from this lease. No other server could take over if a busy machine made it step down.
	timing := fence.DefaultTiming().WithLease(fence.MaxLease)
	leader, err := leader.New(leader.Config{
		Proposer: c.log, Viewer: c.log, Confirm: c.log.Confirm, Changed: c.log.Changed, Appends: c.log.Appends(),
		Clock: c.clock, Timers: clock.SystemTimers{}, Timing: timing, Limits: limits,
		WallMS: wallMS, Logger: hclog.NewNullLogger(),
		StepDown: func(reason string) { c.t.Errorf("shardstest: the leader has stepped down: %s", reason) },
	})
	c.must(err)
	c.leader = leader
	c.log.SetPrefix(leader.PendingTicks)
	replica := backend.Leader{Log: c.log, Self: server.RaftMember{ID: serverID, Address: serverAddress, Voter: true}}
	api, err := server.New(server.Config{
		ID: serverID, Listener: c.listener, Backend: replica, Leader: leader,
		Timers: clock.SystemTimers{}, Logger: hclog.NewNullLogger(), Wall: wallMS, PeerDial: c.dial, Coordinator: coordinator.New,
		Tick: timing.Tick, Heartbeat: timing.Heartbeat,
	})
	c.must(err)

	ctx, cancel := context.WithCancel(context.Background()) // the test's context ends before the workers have said goodbye
	report := func(err error) {
		if ctx.Err() == nil {
			c.t.Errorf("shardstest: the server has stopped: %v", err)
		}
	}
	var running sync.WaitGroup
	running.Go(func() { report(leader.Run(ctx, term)) })
	running.Go(func() { report(api.Run(ctx)) })
	c.t.Cleanup(func() {
		cancel()
		running.Wait()
	})
}
