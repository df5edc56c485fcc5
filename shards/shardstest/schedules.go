package shardstest

import (
	"fmt"
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/shards/internal/worker"
)

// SetTime stops the clock of all schedules at a time, in place of the database's clock. The periods that have ended by then run at once, so
// a year takes only as long as its jobs. Call it before the first worker starts if the test plays in the past. Nothing else sees this clock:
// neither leases, nor package time, nor now() in SQL.
func (c *Cluster) SetTime(now time.Time) {
	c.t.Helper()
	if now.UnixMilli() <= 0 {
		c.t.Fatalf("shardstest: the time is %v; set one after the beginning of 1970", now)
	}
	c.schedules.Set(now)
}

// AwaitSchedule waits until a shard's schedule has committed all periods that have ended, by [Cluster.SetTime] or else by now.
func (c *Cluster) AwaitSchedule(group, shard, name string) {
	c.t.Helper()
	now, _ := c.schedules.Read()
	if now.IsZero() {
		now = clock.Wall()
	}
	c.await(fmt.Sprintf("the schedule %q of shard %q to reach %v", name, shard, now), func(*fsm.View) bool {
		return c.schedules.NextEnd(worker.ScheduleName{Group: group, Shard: shard, Name: name}).After(now)
	})
}

// workerClock carries the schedules' clock to a worker.
type workerClock struct {
	clock.Clock

	schedules *worker.TestClock
}

func (c workerClock) ForSchedules() *worker.TestClock { return c.schedules }
