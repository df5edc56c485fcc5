package run

import (
	"context"
	"fmt"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/checker"
)

// times holds the cluster's lease duration and its heartbeat and tick intervals.
type times struct{ lasts, heartbeat, tick time.Duration }

const (
	// noise is the allowance for machine load.
	noise = 500 * time.Millisecond
	// plan is the scheduler's period. elected bounds the time to a new leader's first commit with 300 ms Raft timeouts.
	plan    = 200 * time.Millisecond
	elected = 900 * time.Millisecond
	// step is a commit, a message and the opening of source and sink.
	step = 100 * time.Millisecond
	// atOnce is the default concurrency of a drain. turn is the duration of one claim, which SQLite serializes.
	atOnce = 64
	turn   = 10 * time.Millisecond
)

// timesInForce reads the cluster's timing from the response to a temporary node registration.
func (f *failover) timesInForce(ctx context.Context) (times, error) {
	nodes, err := f.admin.Nodes(ctx, nil)
	if err != nil || len(nodes) == 0 {
		return times{}, fmt.Errorf("read the lease of %d nodes: %w", len(nodes), err)
	}
	lease := nodes[0].GetLeaseMs()
	api := weirv1.NewNodeSessionClient(f.observer.links.Conn(0))
	reg, err := api.Register(ctx, &weirv1.RegisterRequest{
		Header: &weirv1.RequestHeader{RequestId: "probe"}, Node: "probe", LeaseMs: lease, ClockClass: 1, Protocol: 1,
	})
	if err != nil {
		return times{}, fmt.Errorf("register the probe node: %w", err)
	}
	_, err = api.Goodbye(ctx, &weirv1.GoodbyeRequest{
		Header: &weirv1.RequestHeader{RequestId: "probe-gone"}, Node: "probe", Incarnation: reg.GetIncarnation(),
	})
	if err != nil {
		return times{}, fmt.Errorf("deregister the probe node: %w", err)
	}
	ms := func(n uint32) time.Duration { return time.Duration(n) * time.Millisecond }
	return times{lasts: ms(lease), heartbeat: ms(reg.GetHeartbeatMs()), tick: ms(reg.GetTickMs())}, nil
}

// wait returns W, the lease extended for 0.1% clock drift in opposite directions.
func (t times) wait() time.Duration { return t.lasts * 1001 / 999 }

// lease bounds failover by lease expiry. The wait starts at the owner's last tick, between a heartbeat plus a tick before
// the fault and a tick after it. Scheduling and startup follow.
func (t times) lease() checker.Band {
	return checker.Band{Least: t.wait() - t.heartbeat - t.tick, Most: t.wait() + 2*t.tick + plan + 2*step, Noise: noise}
}

// both bounds failover when the leader dies too. The new leader counts from its own record of the last tick, so the election
// overlaps the wait.
func (t times) both() checker.Band {
	b := t.lease()
	b.Most = max(t.wait(), elected) + 2*t.tick + plan + 2*step
	return b
}

// exit bounds failover after a reported exit, which needs no lease wait.
func (t times) exit() checker.Band { return checker.Band{Most: plan + 3*step, Noise: noise} }

// planned bounds a move: stop, report and start.
func (t times) planned() checker.Band { return checker.Band{Most: 3 * step, Noise: noise} }

// drained bounds a move during a drain, which may also wait for the other moves' claims.
func (t times) drained() checker.Band {
	b := t.planned()
	b.Most += atOnce * turn
	return b
}
