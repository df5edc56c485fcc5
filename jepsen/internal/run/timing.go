package run

import (
	"context"
	"fmt"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/internal/checker"
)

// This file derives, from the cluster's timing, how long each kind of failover should take. The failover command compares its
// measurements with these bounds.

// timing holds the cluster's lease duration and its heartbeat and tick intervals.
type timing struct{ lasts, heartbeat, tick time.Duration }

const (
	// noise is the allowance for machine load.
	noise = 500 * time.Millisecond
	// schedulerPeriod is the time between two plans. electionTime bounds the time to a new leader's first commit, with Raft
	// timeouts of 300 ms.
	schedulerPeriod = 200 * time.Millisecond
	electionTime    = 900 * time.Millisecond
	// stepTime allows for one commit, one message, and the opening of source and sink.
	stepTime = 100 * time.Millisecond
	// drainConcurrency is the default number of concurrent moves in a drain. claimTime is the duration of one claim; SQLite runs
	// them one at a time.
	drainConcurrency = 64
	claimTime        = 10 * time.Millisecond
)

// readTiming reads the cluster's timing from the response to a temporary node registration.
func (f *failover) readTiming(ctx context.Context) (timing, error) {
	nodes, err := f.admin.Nodes(ctx, nil)
	if err != nil || len(nodes) == 0 {
		return timing{}, fmt.Errorf("read the lease of %d nodes: %w", len(nodes), err)
	}
	lease := nodes[0].GetLeaseMs()
	api := weirv1.NewNodeSessionClient(f.observer.links.Conn(0))
	reg, err := api.Register(ctx, &weirv1.RegisterRequest{
		Header: &weirv1.RequestHeader{RequestId: "probe"}, Node: "probe", LeaseMs: lease, ClockClass: 1, Protocol: 1,
	})
	if err != nil {
		return timing{}, fmt.Errorf("register the probe node: %w", err)
	}
	_, err = api.Goodbye(ctx, &weirv1.GoodbyeRequest{
		Header: &weirv1.RequestHeader{RequestId: "probe-gone"}, Node: "probe", Incarnation: reg.GetIncarnation(),
	})
	if err != nil {
		return timing{}, fmt.Errorf("deregister the probe node: %w", err)
	}
	ms := func(n uint32) time.Duration { return time.Duration(n) * time.Millisecond }
	return timing{lasts: ms(lease), heartbeat: ms(reg.GetHeartbeatMs()), tick: ms(reg.GetTickMs())}, nil
}

// wait returns how long the leader waits before it expires a node: the lease, extended for clocks that drift by 0.1% in
// opposite directions.
func (t timing) wait() time.Duration { return t.lasts * 1001 / 999 }

// lease bounds a failover by lease expiry. The leader's wait starts at the owner's last renewal, which is at most a heartbeat
// interval and a tick before the fault, and at most a tick after it. Scheduling and the start of the successor follow the wait.
func (t timing) lease() checker.OutageBounds {
	return checker.OutageBounds{Least: t.wait() - t.heartbeat - t.tick, Most: t.wait() + 2*t.tick + schedulerPeriod + 2*stepTime, Noise: noise}
}

// both bounds failover when the leader dies too. The new leader does not know the last renewal, so it waits from its election.
func (t timing) both() checker.OutageBounds {
	b := t.lease()
	b.Most += electionTime
	return b
}

// exit bounds failover after a reported exit, which needs no lease wait.
func (t timing) exit() checker.OutageBounds {
	return checker.OutageBounds{Most: schedulerPeriod + 3*stepTime, Noise: noise}
}

// planned bounds a move: stop, report and start.
func (t timing) planned() checker.OutageBounds {
	return checker.OutageBounds{Most: 3 * stepTime, Noise: noise}
}

// drained bounds a move during a drain, which may also wait for the other moves' claims.
func (t timing) drained() checker.OutageBounds {
	b := t.planned()
	b.Most += drainConcurrency * claimTime
	return b
}
