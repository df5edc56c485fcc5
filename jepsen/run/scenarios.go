package run

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/changelog"
	"github.com/weir-project/weir/jepsen/checker"
	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/evidence"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/network"
)

// takeOverBound is the time allowed for successors to write all ranges of an unresponsive owner: one lease until expiry, a
// quarter lease until its sink session is terminated, and slack for machine load.
const takeOverBound = 5 * fenceLease

// scenario is a scripted fault whose victim's ranges must be taken over in time.
type scenario struct {
	name, victim string
	at           int64
	sinks        []*target // the sinks to check
}

// runScenarios runs the scripted faults in sequence, under load.
func (f *fenceFaults) runScenarios(ctx context.Context) error {
	for _, t := range f.targets {
		if err := f.stopInTransaction(ctx, t); err != nil {
			return err
		}
	}
	return errors.Join(f.freezeDisk(ctx), f.hangSink(ctx), f.manyAtOnce(ctx))
}

// settled waits until every agent works.
func (f *fenceFaults) settled(ctx context.Context) error {
	for end := time.Now().Add(time.Minute); ; {
		idle := ""
		for _, a := range f.cluster.Agents {
			if !f.working(ctx, a.Name) {
				idle = a.Name
			}
		}
		switch {
		case idle == "":
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case time.Now().After(end):
			return fmt.Errorf("agent %s is not back at work after a minute", idle)
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// stopInTransaction pauses an agent that has an open sink transaction. A SQLite file stays locked until the process exits,
// so in that case the agent is killed after two leases, as a supervisor would do.
func (f *fenceFaults) stopInTransaction(ctx context.Context, t *target) error {
	if err := f.settled(ctx); err != nil {
		return err
	}
	for try, end := 0, time.Now().Add(time.Minute); time.Now().Before(end) && ctx.Err() == nil; try++ {
		victim := f.cluster.Agents[try%len(f.cluster.Agents)]
		if sink, err := evidence.LastAttempt(f.cluster.Ledger(victim.Name)); err != nil || sink != t.uri {
			time.Sleep(time.Millisecond)
			continue
		}
		if err := victim.Freeze(); err != nil {
			return err
		}
		at := history.Now()
		if held, err := t.holds(ctx); err != nil || !held {
			if err := errors.Join(err, victim.Thaw()); err != nil {
				return err
			}
			continue
		}
		f.options.printf("%s stands still with a transaction open in %s", victim.Name, t.name)
		f.scenes = append(f.scenes, scenario{name: "owner stopped inside a transaction of " + t.name, victim: victim.Name, at: at, sinks: []*target{t}})
		if t.name != "SQLite" {
			time.Sleep(6 * fenceLease)
			return victim.Thaw()
		}
		time.Sleep(2 * fenceLease)
		if _, err := victim.Kill(); err != nil {
			return err
		}
		return victim.Start()
	}
	return errors.Join(fmt.Errorf("no agent could be stopped inside a transaction of %s within a minute", t.name), ctx.Err())
}

// freezeDisk stalls the leader's disk, which must cause a leader change and at most a pause of the agents.
func (f *fenceFaults) freezeDisk(ctx context.Context) error {
	if err := f.settled(ctx); err != nil {
		return err
	}
	status, err := f.admin.Status(ctx, false, nil)
	if err != nil {
		return fmt.Errorf("find the leader: %w", err)
	}
	at := slices.IndexFunc(f.cluster.Servers, func(p *cluster.Process) bool { return p.Name == status.GetLeader() })
	if at < 0 {
		return fmt.Errorf("find the leader: %q is no server", status.GetLeader())
	}
	leader := f.cluster.Servers[at]
	if f.disks {
		f.options.printf("the disk of leader %s hangs", leader.Name)
		return f.cluster.FreezeDisk(ctx, leader, 3*fenceLease)
	}
	f.options.printf("leader %s stands still, since it has no disk of its own here", leader.Name)
	if err := leader.Freeze(); err != nil {
		return err
	}
	time.Sleep(3 * fenceLease)
	return leader.Thaw()
}

// hangSink pauses a database server and partitions an agent that writes to it.
func (f *fenceFaults) hangSink(ctx context.Context) error {
	if err := f.settled(ctx); err != nil {
		return err
	}
	hang := time.Minute
	if f.options.Short {
		hang = 4 * time.Second
	}
	victim := f.cluster.Agents[0].Name
	for _, t := range f.targets {
		if t.server == nil || t.name != "MariaDB" {
			continue
		}
		f.options.printf("%s answers nobody for %v, and %s is cut off", t.name, hang, victim)
		if err := t.server.Freeze(); err != nil {
			return err
		}
		f.cluster.Network.Cut(victim, network.Both)
		time.Sleep(min(hang, 3*fenceLease))
		f.cluster.Network.Heal(victim)
		time.Sleep(max(0, hang-3*fenceLease))
		if err := t.server.Thaw(); err != nil {
			return err
		}
	}
	return nil
}

// supervise restarts processes that exit on their own, such as an agent with a hung write or a server with a stalled disk.
func (f *fenceFaults) supervise(ctx context.Context) error {
	for over := false; ; {
		for _, p := range f.cluster.Processes() {
			lives := p.Lives()
			if last := lives[len(lives)-1]; last.Gone == 0 || last.Signalled != 0 {
				continue
			}
			f.ended = append(f.ended, fmt.Sprintf("%s ended itself (%s) and was started again", p.Name, lives[len(lives)-1].Status))
			p.Excuse()
			if err := p.Start(); err != nil {
				return err
			}
		}
		if over {
			return nil
		}
		select {
		case <-ctx.Done():
			over = true // after one more pass
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// manyAtOnce partitions an agent with hundreds of dispatchers, so that all of them expire in one tick.
func (f *fenceFaults) manyAtOnce(ctx context.Context) error {
	if err := f.settled(ctx); err != nil {
		return err
	}
	most := 500
	if f.options.Short {
		most = 50
	}
	f.still.Store(true) // suspend rebalancing
	defer f.still.Store(false)
	victim := f.cluster.Agents[1].Name
	for _, a := range f.cluster.Agents {
		if a.Name != victim {
			if _, err := f.admin.StartDrain(ctx, a.Name); err != nil {
				return fmt.Errorf("drain %s: %w", a.Name, err)
			}
		}
	}
	crowd := &target{name: "crowd", uri: f.sinkURI("crowd.db"), tables: changelog.SmallTables("crowd", most)}
	crowd.read = func() (*evidence.Sink, error) { return evidence.OpenSink(f.path("crowd.db")) }
	if err := crowd.create(ctx, f.harness); err != nil {
		return err
	}
	f.targets = append(f.targets, crowd)
	if err := f.owns(ctx, victim, most); err != nil {
		return err
	}
	for _, a := range f.cluster.Agents {
		if a.Name != victim {
			if _, err := f.admin.ClearDrain(ctx, a.Name); err != nil {
				return fmt.Errorf("end drain of %s: %w", a.Name, err)
			}
		}
	}
	f.options.printf("%s, with more than %d dispatchers, is cut off", victim, most)
	f.scenes = append(f.scenes, scenario{name: fmt.Sprintf("%d dispatchers due at one tick", most), victim: victim, at: history.Now(), sinks: []*target{crowd}})
	f.cluster.Network.Cut(victim, network.Both)
	defer f.cluster.Network.Heal(victim)
	if err := f.allRun(ctx, victim, 2*time.Minute); err != nil {
		return err
	}
	return f.deliver(ctx, crowd, most)
}

// deliver changes a row in every table and waits until the sink has them.
func (f *fenceFaults) deliver(ctx context.Context, t *target, tables int) error {
	sink, err := t.read()
	if err != nil {
		return err
	}
	defer sink.Close() //nolint:errcheck // it was only read
	before, err := sink.Entries(ctx)
	if err != nil {
		return err
	}
	if err := t.log.Touch(); err != nil {
		return err
	}
	for end := time.Now().Add(time.Minute); time.Now().Before(end) && ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
		if now, err := sink.Entries(ctx); err == nil && len(now) >= len(before)+tables {
			return nil
		}
	}
	return errors.Join(fmt.Errorf("not every table of %s was written within a minute by its new owner", t.name), ctx.Err())
}

// owns waits until an agent has at least the given number of placements.
func (f *fenceFaults) owns(ctx context.Context, agent string, least int) error {
	for end := time.Now().Add(3 * time.Minute); time.Now().Before(end) && ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
		if node, err := f.admin.Node(ctx, agent, nil); err == nil && int(node.GetPlacements()) >= least && node.GetPending() == 0 {
			return nil
		}
	}
	return errors.Join(fmt.Errorf("agent %s was not given %d dispatchers within 3 minutes", agent, least), ctx.Err())
}

// allRun waits until every dispatcher runs, and none on the partitioned node.
func (f *fenceFaults) allRun(ctx context.Context, without string, timeout time.Duration) error {
	begun := time.Now()
	for end := begun.Add(timeout); time.Now().Before(end) && ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
		left := 0
		for d, err := range f.admin.Dispatchers(ctx, &weirv1.ListDispatchersRequest{PageSize: 500}) {
			if err != nil || d.GetPhase() != weirv1.Phase_PHASE_RUNNING || d.GetNode() == without {
				left++
			}
		}
		if left == 0 {
			f.summary.note("all dispatchers of %s ran elsewhere %.1f s after it was cut off", without, time.Since(begun).Seconds())
			return nil
		}
	}
	return errors.Join(fmt.Errorf("not every dispatcher of %s runs elsewhere after %v", without, timeout), ctx.Err())
}

// checkScenarios checks that the work of each victim was taken over in time.
func (f *fenceFaults) checkScenarios(agents *evidence.Agents) {
	for _, s := range f.scenes {
		for _, t := range s.sinks {
			after, left := checker.Takeovers(agents, s.victim, t.uri, s.at)
			worst := time.Duration(0)
			if len(after) > 0 {
				worst = slices.Max(after)
			}
			f.summary.note("%s: %d ranges were written by the next owner within %v", s.name, len(after), worst.Round(time.Millisecond))
			f.summary.count(s.name+": ranges taken over", float64(len(after)), 1)
			if left > 0 || (worst > takeOverBound && t.name != "crowd") {
				f.summary.violate("%s: %d ranges of %s were not taken over, the slowest other one after %v; %v are allowed", s.name, left, s.victim, worst, takeOverBound)
			}
		}
	}
}
