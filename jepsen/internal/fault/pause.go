package fault

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/hosts"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// pauseKinds returns the faults that pause a process or limit its resources.
func pauseKinds() []*Kind {
	const (
		stopped = "SIGSTOP; SIGCONT"
		limited = "prlimit sets its file limit to the number of open files"
	)
	kinds := []*Kind{
		{Name: "pause-leader", Does: "pauses the leader for 0.1 to 5 leases", How: stopped, Takes: ItsTargets, Aim: leader, Begin: pause},
		{Name: "pause-follower", Does: "pauses a follower for 0.1 to 5 leases", How: stopped, Takes: ItsTargets, Aim: follower, Begin: pause},
		{Name: "pause-agent", Does: "pauses an agent for 0.1 to 5 leases, usually during a sink call", How: stopped, Aim: agent, Begin: pause},
		{
			Name: "pause-edge", Does: "partitions an agent, and pauses or resumes it within 5 ms of lease expiry", Aim: agent, Begin: pauseAtExpiry,
			How: "a partition between two heartbeats fixes the expiry time; SIGSTOP and SIGCONT",
		},
		{
			Name: "starve", Does: "limits a process to 1 to 5 % of a CPU", Takes: ItsTargets, Aim: anyone, Begin: starve, Missing: withoutGroups,
			How: "cgroup CPU quota",
		},
		{
			Name: "freeze", Does: "freezes a process, as in a VM migration", Takes: ItsTargets, Aim: anyone, Begin: freeze,
			Missing: withoutGroups, How: "cgroup freezer",
		},
		{
			Name: "descriptors-server", Does: "exhausts a server's file descriptors", Takes: ItsTargets, Aim: server, Begin: descriptors,
			Missing: withoutRoot, How: limited,
		},
		{
			Name: "descriptors-agent", Does: "exhausts an agent's file descriptors", Aim: agent, Begin: descriptors, Missing: withoutRoot,
			How: limited,
		},
	}
	for _, k := range kinds {
		k.Family, k.Least, k.Most = Processes, 100*time.Millisecond, 5*time.Second
		if k.Name == "pause-edge" {
			k.Least, k.Most = 1500*time.Millisecond, 4*time.Second
		}
	}
	return kinds
}

func withoutRoot(*Environment) string {
	if os.Getuid() != 0 {
		return "requires root"
	}
	return ""
}

func withoutGroups(*Environment) string {
	if !hosts.Isolated() {
		return "requires private namespaces, which clean up the cgroups"
	}
	for _, controller := range []string{"cpu", "freezer"} {
		if _, err := os.Stat(filepath.Join("/sys/fs/cgroup", controller)); err != nil {
			return "requires cgroup v1"
		}
	}
	return ""
}

func pause(_ context.Context, _ *Environment, targets []*cluster.Process, _ *rand.Rand) (Injection, error) {
	err := each(targets, (*cluster.Process).Freeze)
	return Injection{Detail: names(targets) + " is paused", Mend: thaw(targets)}, err
}

func thaw(targets []*cluster.Process) func(context.Context) error {
	return func(context.Context) error {
		var errs []error
		for _, p := range targets {
			if p.Running() {
				errs = append(errs, p.Thaw())
			}
		}
		return errors.Join(errs...)
	}
}

// pauseAtExpiry tests the moment at which a lease ends. It partitions an agent between two heartbeats, which fixes the time of
// expiry. Within 5 ms of that time it either pauses the agent, or resumes it from a pause that began shortly before.
func pauseAtExpiry(ctx context.Context, env *Environment, targets []*cluster.Process, r *rand.Rand) (Injection, error) {
	p := targets[0]
	if !p.Running() {
		return Injection{}, errIneligible
	}
	lastHeartbeat, known := env.afterHeartbeat(ctx, p)
	if !known {
		return Injection{}, errIneligible
	}
	heal := env.partitionAgent(p.Name)
	end := lastHeartbeat.Add(env.Lease + time.Duration(r.IntN(10_000)-5_000)*time.Microsecond)
	before := r.IntN(2) == 0
	detail := p.Name + " is partitioned, and paused at lease expiry"
	if before {
		detail = p.Name + " is partitioned, and paused until lease expiry"
	}
	w := &recordedPause{process: p}
	in := during(detail, func(ctx context.Context) error {
		if before {
			sleep.For(ctx, time.Until(end)-time.Duration(20+r.IntN(100))*time.Millisecond)
			spin(ctx, time.Until(end)/2, func() bool { return env.inSinkCall(p) })
			err := w.stop()
			sleep.For(ctx, time.Until(end))
			return errors.Join(err, w.resume())
		}
		sleep.For(ctx, time.Until(end))
		return w.stop()
	}, func(ctx context.Context) error {
		err := w.resume()
		sleep.For(ctx, time.Duration(r.Int64N(int64(env.Lease/4)))) // let it run while still partitioned
		heal()
		return err
	})
	in.Instants = func() []int64 { return w.instants }
	return in, nil
}

// recordedPause pauses and resumes a process, and records when.
type recordedPause struct {
	process  *cluster.Process
	instants []int64
}

func (w *recordedPause) stop() error {
	if !w.process.Running() {
		return nil // it has exited
	}
	err := w.process.Freeze()
	w.instants = append(w.instants, history.Now())
	return err
}

func (w *recordedPause) resume() error {
	if len(w.instants) != 1 || !w.process.Running() {
		return nil
	}
	w.instants = append(w.instants, history.Now())
	return w.process.Thaw()
}

// starve limits a process to 1-5% of a CPU.
func starve(_ context.Context, _ *Environment, targets []*cluster.Process, r *rand.Rand) (Injection, error) {
	const period = 100_000 // microseconds
	quota := period / 100 * (1 + r.IntN(5))
	return withCgroup(targets[0], "cpu", "cpu.cfs_quota_us", strconv.Itoa(quota), "-1",
		fmt.Sprintf("%s is limited to %d %% of a CPU", targets[0].Name, quota*100/period))
}

func freeze(_ context.Context, _ *Environment, targets []*cluster.Process, _ *rand.Rand) (Injection, error) {
	return withCgroup(targets[0], "freezer", "freezer.state", "FROZEN", "THAWED", targets[0].Name+" is frozen")
}

// withCgroup moves a process into a cgroup and writes faulty to a control file. Healing writes healthy.
func withCgroup(p *cluster.Process, controller, file, faulty, healthy, detail string) (Injection, error) {
	dir, err := hosts.Group(controller, p.Name)
	if err != nil {
		return Injection{}, err
	}
	pid := p.PID()
	if pid == 0 {
		return Injection{}, errIneligible
	}
	set := func(file, value string) error {
		if err := os.WriteFile(filepath.Join(dir, file), []byte(value), 0); err != nil {
			return fmt.Errorf("control group of %s: %w", p.Name, err)
		}
		return nil
	}
	if err := set("cgroup.procs", strconv.Itoa(pid)); err != nil {
		return Injection{}, err
	}
	return Injection{
		Detail: detail,
		Mend:   func(context.Context) error { return set(file, healthy) },
		Proof: func(context.Context) error {
			state, err := os.ReadFile(filepath.Join(dir, file))
			if err != nil {
				return err
			}
			members, err := os.ReadFile(filepath.Join(dir, "cgroup.procs"))
			if now := strings.TrimSpace(string(state)); err != nil || len(members) == 0 || (now != faulty && now != "FREEZING") {
				return errors.Join(fmt.Errorf("%s is %s, and its group has %d members", file, now, len(strings.Fields(string(members)))), err)
			}
			return nil
		},
	}, set(file, faulty)
}

// descriptors limits a process to its current number of open files.
func descriptors(_ context.Context, _ *Environment, targets []*cluster.Process, _ *rand.Rand) (Injection, error) {
	p := targets[0]
	open, err := os.ReadDir(filepath.Join("/proc", strconv.Itoa(p.PID()), "fd"))
	if err != nil {
		return Injection{}, errors.Join(errIneligible, err)
	}
	return limitFiles(p, uint64(len(open)), fmt.Sprintf("%s can open no more than its %d files", p.Name, len(open)))
}

// limitFiles lowers a process's RLIMIT_NOFILE.
func limitFiles(p *cluster.Process, limit uint64, detail string) (Injection, error) {
	pid := p.PID()
	if pid == 0 {
		return Injection{}, errIneligible
	}
	var old unix.Rlimit
	if err := unix.Prlimit(pid, unix.RLIMIT_NOFILE, nil, &old); err != nil {
		return Injection{}, fmt.Errorf("read the limits of %s: %w", p.Name, err)
	}
	tight := unix.Rlimit{Cur: limit, Max: old.Max}
	if err := unix.Prlimit(pid, unix.RLIMIT_NOFILE, &tight, nil); err != nil {
		return Injection{}, fmt.Errorf("limit the files of %s: %w", p.Name, err)
	}
	return Injection{
		Detail: detail,
		Mend: func(context.Context) error {
			if err := unix.Prlimit(pid, unix.RLIMIT_NOFILE, &old, nil); err != nil && !errors.Is(err, unix.ESRCH) {
				return fmt.Errorf("restore the file limit of %s: %w", p.Name, err)
			}
			return nil
		},
	}, nil
}
