package fault

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// killKinds returns the faults that stop and restart processes.
func killKinds() []*Kind {
	const (
		soon   = 20 * time.Millisecond
		signal = "SIGKILL, then a restart on the same data"
	)
	kinds := []*Kind{
		{Name: "kill-leader", Does: "kills the leader", How: signal, Takes: ItsTargets, Aim: leader, Begin: kill},
		{Name: "kill-follower", Does: "kills a follower", How: signal, Takes: ItsTargets, Aim: follower, Begin: kill},
		{Name: "kill-agent", Does: "kills an agent", How: signal, Aim: agent, Begin: kill},
		{Name: "kill-servers", Does: "kills all servers at once", How: signal, Takes: Majority, Aim: allServers, Begin: kill},
		{
			Name: "terminate", Does: "gracefully restarts a process", How: "SIGTERM, then a restart", Takes: ItsTargets, Aim: anyone,
			Begin: terminate,
		},
		{
			Name: "restart-storm", Does: "kills a process repeatedly during startup", How: signal + "; every 50 to 500 ms", Takes: ItsTargets,
			Aim: anyone, Begin: storm,
		},
		{
			Name: "rolling-restart", Does: "restarts the servers in turn", How: "SIGTERM; each must catch up before the next stops",
			Takes: Majority, Aim: allServers, Begin: rolling,
		},
		{
			Name: "wipe-agent", Does: "restarts an agent with an empty data directory", How: "SIGKILL, then the directory is removed", Aim: agent,
			Begin: wipe,
		},
	}
	for _, k := range kinds {
		k.Family, k.Least, k.Most = Processes, soon, 3*time.Second
		if k.Name == "restart-storm" || k.Name == "rolling-restart" {
			k.Least, k.Most = 3*time.Second, 6*time.Second
		}
	}
	return kinds
}

// errIneligible skips a fault whose targets are not eligible, for example because they have exited.
var errIneligible = errors.New("the target is not eligible")

// each calls do for every target. It returns errIneligible if any target is not running.
func each(targets []*cluster.Process, do func(p *cluster.Process) error) error {
	for _, p := range targets {
		if !p.Running() {
			return fmt.Errorf("%s does not run: %w", p.Name, errIneligible)
		}
	}
	var errs []error
	for _, p := range targets {
		errs = append(errs, do(p))
	}
	return errors.Join(errs...)
}

// start returns a function that starts the stopped targets.
func start(targets []*cluster.Process) func(context.Context) error {
	return func(context.Context) error {
		var errs []error
		for _, p := range targets {
			if err := p.Start(); !errors.Is(err, cluster.ErrRunning) {
				errs = append(errs, err)
			}
		}
		return errors.Join(errs...)
	}
}

func kill(_ context.Context, _ *Environment, targets []*cluster.Process, _ *rand.Rand) (Injection, error) {
	err := each(targets, func(p *cluster.Process) error {
		_, err := p.Kill()
		return err
	})
	return Injection{Detail: names(targets) + " killed", Mend: start(targets)}, err
}

func terminate(_ context.Context, _ *Environment, targets []*cluster.Process, _ *rand.Rand) (Injection, error) {
	const timeout = 15 * time.Second
	err := each(targets, func(p *cluster.Process) error {
		if !p.Stop(timeout) {
			return fmt.Errorf("%s did not stop within %v of SIGTERM", p.Name, timeout)
		}
		return nil
	})
	return Injection{Detail: names(targets) + " terminated", Mend: start(targets)}, err
}

// during runs do in the background until the fault is healed, then calls after even if do failed.
func during(detail string, do, after func(ctx context.Context) error) Injection {
	ctx, stop := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- do(ctx) }()
	return Injection{Detail: detail, Mend: func(ctx context.Context) error {
		stop()
		return errors.Join(<-done, after(ctx))
	}}
}

func storm(_ context.Context, _ *Environment, targets []*cluster.Process, r *rand.Rand) (Injection, error) {
	p := targets[0]
	return during(p.Name+" killed repeatedly", func(ctx context.Context) error {
		for ctx.Err() == nil {
			_, _ = p.Kill() // fails only if the process is already down
			if err := start(targets)(ctx); err != nil {
				return err
			}
			sleep.For(ctx, between(r, 50*time.Millisecond, 500*time.Millisecond))
		}
		return nil
	}, start(targets)), each(targets, func(*cluster.Process) error { return nil })
}

func rolling(_ context.Context, env *Environment, targets []*cluster.Process, r *rand.Rand) (Injection, error) {
	order := r.Perm(len(targets))
	return during(names(targets)+" restarted in turn", func(ctx context.Context) error {
		for _, i := range order {
			p := targets[i]
			if !p.Running() {
				continue
			}
			if err := env.Restart(context.WithoutCancel(ctx), p); err != nil {
				return err
			}
		}
		return nil
	}, start(targets)), each(targets, func(*cluster.Process) error { return nil })
}

func wipe(_ context.Context, env *Environment, targets []*cluster.Process, _ *rand.Rand) (Injection, error) {
	err := each(targets, func(p *cluster.Process) error {
		if _, err := p.Kill(); err != nil {
			return err
		}
		return os.RemoveAll(env.Cluster.DataDir(p.Name))
	})
	return Injection{Detail: names(targets) + " killed and wiped", Mend: start(targets)}, err
}
