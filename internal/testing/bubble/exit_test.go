package bubble

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/testing/testflag"
)

// exitDetection is one way to detect that a node's process has exited.
type exitDetection struct {
	name   string
	locked bool
	notify func(c *testbed, dead *worker)
}

// A node that owns dispatchers is killed. Proof of its exit, from a successor holding its lock or from its supervisor,
// allows failover immediately, or after the maximum write time of an unfenced sink. Without proof, failover waits for the
// lease.
func TestProofOfExitShortensFailover(t *testing.T) {
	s := testflag.Seed()
	next := func(c *testbed, dead *worker) { c.work(dead.name) }
	parent := func(c *testbed, dead *worker) {
		err := c.admin.NodeDialer().ReportExit(context.Background(), fsm.NodeName(dead.name), dead.node.Status().Incarnation, "bubble")
		require.NoError(c.t, err)
	}
	for _, way := range []exitDetection{
		{"its next incarnation holds its lock", true, next},
		{"its parent has waited for it", true, parent},
		{"its next incarnation holds another lock", false, next},
	} {
		for _, longest := range []time.Duration{0, 300 * time.Millisecond} {
			inBubble(t, s, 2, func(c *testbed) { c.world.every, c.locked = 10*time.Millisecond, way.locked }, func(c *testbed) {
				c.drift()
				_, err := c.admin.CreateChangefeed(c.t.Context(), &weirv1.CreateChangefeedRequest{
					Name: "feed", Source: "memory:source", Sink: "memory:sink", SinkFenced: longest == 0,
					SinkMaxWriteMs: uint32(longest.Milliseconds()), Tables: []*weirv1.TableSpec{{Name: "first"}},
				})
				require.NoError(c.t, err)
				d := c.dispatcherOf(c.attached(), "feed", "first")
				c.eventually("the dispatcher runs", func() bool { return c.owner(d) != "" })
				time.Sleep(500 * time.Millisecond)
				before, _ := c.Leader().View().Dispatcher(d)
				dead := c.named(c.owner(d))
				dead.kill()
				began := time.Now()
				way.notify(c, dead)
				c.eventually("the dispatcher runs under a new epoch", func() bool {
					row, ok := c.Leader().View().Dispatcher(d)
					return ok && row.Phase == fsm.Running && row.Epoch > before.Epoch
				})
				took := time.Since(began)
				wait := c.timing.Wait(clock.BootRaw, clock.BootRaw) - c.timing.Heartbeat - c.timing.Tick
				if way.locked {
					require.Less(c.t, took, longest+time.Second, "%s, longest write %v, seed %d", way.name, longest, s)
					wait = longest
				}
				require.GreaterOrEqual(c.t, took, wait, "%s, longest write %v, seed %d", way.name, longest, s)
				t.Logf("%s, longest write %v: the work runs %v after the kill", way.name, longest, took)
				time.Sleep(500 * time.Millisecond)
				o := checkLedger(c.world.effects())
				require.Empty(c.t, o.violations, "%s, seed %d", way.name, s)
				c.AwaitEqualStates()
			})
		}
	}
}
