package run

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/database"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/evidence"
	"github.com/weir-project/weir/jepsen/internal/fault"
	"github.com/weir-project/weir/jepsen/internal/network"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// takeover records a fault after which each range that an agent wrote to a sink must get a new owner.
type takeover struct {
	name, agent, sink string
	at                int64
	// bound is the time allowed, or 0 for no limit.
	bound time.Duration
}

// runScenarios injects the single faults that follow the quota. Each starts from a healthy cluster.
func (f *fenceFaults) runScenarios(ctx context.Context, faults *fault.Scheduler) error {
	var scenarios []func(context.Context, *fault.Scheduler) error
	for _, t := range f.targets {
		scenarios = append(scenarios, func(ctx context.Context, faults *fault.Scheduler) error { return f.pauseInTransaction(ctx, faults, t) })
	}
	for _, scenario := range append(scenarios, f.stallLeaderDisk, f.stallSink, f.expireMany) {
		if err := f.awaitWorking(ctx); err != nil {
			return err
		}
		if err := scenario(ctx, faults); err != nil {
			return err
		}
	}
	return nil
}

// lasting returns a callback for [fault.Scheduler.Inject] that keeps the fault active for d.
func lasting(ctx context.Context, d time.Duration) func(fault.Record) error {
	return func(fault.Record) error {
		sleep.For(ctx, d)
		return nil
	}
}

// pauseInTransaction pauses writing agents until it catches one with an open sink transaction.
func (f *fenceFaults) pauseInTransaction(ctx context.Context, faults *fault.Scheduler, t *target) error {
	stop, caught := fault.Named("pause-agent"), false
	for try, end := 0, time.Now().Add(time.Minute); time.Now().Before(end) && ctx.Err() == nil; try++ {
		agent := f.cluster.Agents[try%len(f.cluster.Agents)]
		if sink, err := evidence.LastAttempt(f.cluster.Ledger(agent.Name)); err != nil || sink != t.sink || !agent.Running() {
			time.Sleep(time.Millisecond)
			continue
		}
		err := faults.Inject(ctx, stop, agent, func(r fault.Record) (err error) {
			caught, err = f.hasStalledTransaction(ctx, t)
			if !caught {
				return err
			}
			// The bound is one lease until expiry, a quarter lease until the sink session is terminated, and slack for machine load.
			f.takeovers = append(f.takeovers, takeover{"owner paused in a transaction of " + t.title, agent.Name, t.sink, r.Injected, 5 * f.Lease})
			if t.server != nil {
				sleep.For(ctx, 6*f.Lease)
				return nil
			}
			// A SQLite file stays locked until the process exits, so kill the agent as a supervisor would.
			sleep.For(ctx, 2*f.Lease)
			return faults.Inject(ctx, fault.Named("kill-agent"), agent, lasting(ctx, 0))
		})
		if err != nil || caught {
			return err
		}
	}
	return errors.Join(fmt.Errorf("no agent could be paused in a transaction of %s within a minute", t.title), ctx.Err())
}

// hasStalledTransaction reports whether a transaction has been idle for longer than any step of a healthy agent.
func (f *fenceFaults) hasStalledTransaction(ctx context.Context, t *target) (stalled bool, err error) {
	if t.server == nil {
		return locked(ctx, f.path(t.sinkFile()))
	}
	sleep.For(ctx, stallThreshold)
	query := "SELECT count(*) > 0 FROM pg_stat_activity WHERE state = 'idle in transaction' " +
		"AND state_change < clock_timestamp() - interval '90 ms' AND datname = current_database()"
	if t.server.Kind == database.MariaDB {
		query = "SELECT count(*) > 0 FROM information_schema.innodb_trx t JOIN information_schema.processlist p " +
			"ON p.id = t.trx_mysql_thread_id WHERE p.command = 'Sleep' AND p.time_ms > 90 AND p.db = database()"
	}
	if err := t.db.QueryRowContext(ctx, query).Scan(&stalled); err != nil {
		return false, fmt.Errorf("list the open transactions of %s: %w", t.title, err)
	}
	return stalled, nil
}

const stallThreshold = 100 * time.Millisecond

// locked reports whether a SQLite file stays locked for stallThreshold.
func locked(ctx context.Context, file string) (bool, error) {
	db, err := sql.Open("sqlite", "file:"+file+"?_pragma=busy_timeout(0)")
	if err != nil {
		return false, fmt.Errorf("look at the sink's file: %w", err)
	}
	defer db.Close() //nolint:errcheck // nothing was written
	db.SetMaxOpenConns(1)
	for end := time.Now().Add(stallThreshold); time.Now().Before(end); time.Sleep(time.Millisecond) {
		if _, err := db.ExecContext(ctx, "BEGIN IMMEDIATE"); err == nil {
			_, err = db.ExecContext(ctx, "ROLLBACK")
			return false, err
		}
	}
	return true, nil
}

// stallLeaderDisk freezes the leader's file system, or pauses the leader if it has none of its own.
func (f *fenceFaults) stallLeaderDisk(ctx context.Context, faults *fault.Scheduler) error {
	leader, err := f.awaitLeader(ctx)
	if err != nil {
		return err
	}
	if !f.config.Disks {
		return faults.Inject(ctx, fault.Named("pause-leader"), leader, lasting(ctx, 3*f.Lease))
	}
	f.options.printf("freezing the disk of leader %s", leader.Name)
	return f.cluster.FreezeDisk(ctx, leader, 3*f.Lease)
}

// stallSink pauses MariaDB and partitions an agent that writes to it.
func (f *fenceFaults) stallSink(ctx context.Context, faults *fault.Scheduler) error {
	t := f.targets[slices.IndexFunc(f.targets, func(t *target) bool { return t.title == database.MariaDB.String() })]
	stall := sized(f.options, time.Minute, 4*time.Second)
	f.options.printf("pausing %s for %v", t.title, stall)
	if err := t.server.Freeze(); err != nil {
		return err
	}
	err := faults.Inject(ctx, fault.RelayPartition(network.Both), f.cluster.Agents[0], lasting(ctx, 3*f.Lease))
	sleep.For(ctx, stall-3*f.Lease)
	return errors.Join(err, t.server.Thaw())
}

// expireMany partitions an agent with hundreds of dispatchers, so that all of them expire in one tick.
func (f *fenceFaults) expireMany(ctx context.Context, faults *fault.Scheduler) error {
	f.unbalanced.Store(true)
	defer f.unbalanced.Store(false)
	agent, tables := f.cluster.Agents[1], sized(f.options, 500, 50)
	t, err := f.overload(ctx, agent.Name, tables)
	if err != nil {
		return err
	}
	return faults.Inject(ctx, fault.RelayPartition(network.Both), agent, func(r fault.Record) error {
		f.takeovers = append(f.takeovers, takeover{fmt.Sprintf("%d dispatchers expired at once", tables), agent.Name, t.sink, r.Begun, 0})
		moved := func(d *weirv1.Dispatcher) bool {
			return d.GetPhase() == weirv1.Phase_PHASE_RUNNING && d.GetNode() != agent.Name
		}
		if err := f.Observer.awaitAll(ctx, 2*time.Minute, moved); err != nil {
			return fmt.Errorf("reassign the dispatchers of %s: %w", agent.Name, err)
		}
		took := time.Duration(history.Now() - r.Begun)
		f.summary.note("all dispatchers of %s ran elsewhere %.1f s after its partition", agent.Name, took.Seconds())
		if err := t.log.Touch(); err != nil { // so that every new owner writes
			return err
		}
		return f.Observer.awaitAll(ctx, time.Minute, func(d *weirv1.Dispatcher) bool {
			return d.GetChangefeed() != t.name || caughtUp(d, t.log.Position())
		})
	})
}

// overload creates a changefeed whose dispatchers all run on one agent, by draining the others meanwhile.
func (f *fenceFaults) overload(ctx context.Context, agent string, tables int) (*target, error) {
	others := slices.DeleteFunc(f.agents(), func(name string) bool { return name == agent })
	for _, name := range others {
		if _, err := f.admin.StartDrain(ctx, name); err != nil {
			return nil, fmt.Errorf("drain %s: %w", name, err)
		}
	}
	t, err := f.addTarget(ctx, "crowd", testDatabase{}, tables)
	if err != nil {
		return nil, err
	}
	placed := func(d *weirv1.Dispatcher) bool {
		return d.GetChangefeed() != t.name || (steady(d) && d.GetNode() == agent)
	}
	if err := f.Observer.awaitAll(ctx, 3*time.Minute, placed); err != nil {
		return nil, fmt.Errorf("place %d dispatchers on %s: %w", tables, agent, err)
	}
	for _, name := range others {
		if _, err := f.admin.ClearDrain(ctx, name); err != nil {
			return nil, fmt.Errorf("clear the drain of %s: %w", name, err)
		}
	}
	return t, nil
}

func (f *fenceFaults) checkTakeovers(agents *evidence.Agents) {
	for _, t := range f.takeovers {
		delays, left := checker.Takeovers(agents, t.agent, t.sink, t.at)
		slowest := slices.Max(append(delays, 0)).Round(time.Millisecond)
		f.summary.note("%s: %d ranges were written by the next owner within %v", t.name, len(delays), slowest)
		f.summary.count(t.name+": ranges taken over", float64(len(delays)), 1)
		if left > 0 {
			f.summary.violate("%s: %d ranges of %s were not taken over", t.name, left, t.agent)
		}
		if t.bound > 0 && slowest > t.bound {
			f.summary.violate("%s: the takeover from %s took %v; the bound is %v", t.name, t.agent, slowest, t.bound)
		}
	}
}
