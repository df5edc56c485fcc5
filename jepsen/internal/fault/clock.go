package fault

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/clock"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// clockKinds returns the clock faults.
func clockKinds() []*Kind {
	const how = "patches the process's vDSO"
	kinds := []*Kind{
		{Name: "clock-jump", Does: "shifts the wall clock of a process by up to an hour in either direction", How: how, Begin: jump},
		{Name: "clock-rate", Does: "runs the clocks of a process at 0.5 to 2 times their rate", How: how, Begin: rate},
		{Name: "clock-strobe", Does: "toggles the wall clock offset of a process 10 to 50 times a second", How: how, Begin: strobe},
	}
	for _, k := range kinds {
		k.Family, k.Aim, k.Least, k.Most = Clocks, anyone, time.Second, 5*time.Second
		k.Missing = func(*Environment) string { return clock.Missing() }
	}
	return kinds
}

// setClock skews a process's clock. It returns errIneligible if the process has exited or restarted.
func setClock(p *cluster.Process, pid int, offset time.Duration, rate float64) error {
	if pid == 0 || p.PID() != pid {
		return errIneligible
	}
	c, err := clock.Of(pid)
	if err == nil {
		err = c.Set(offset, rate)
	}
	// The process may have exited without being reaped yet.
	if err != nil && (p.PID() != pid || errors.Is(err, os.ErrNotExist) || errors.Is(err, unix.ESRCH)) {
		return errIneligible
	}
	return err
}

// skewed injects a constant clock offset and rate.
func skewed(p *cluster.Process, detail string, offset time.Duration, rate float64) (Injection, error) {
	pid := p.PID()
	return Injection{Detail: detail, Mend: func(context.Context) error { return resetClock(p, pid) }}, setClock(p, pid, offset, rate)
}

// resetClock heals a clock fault. A process that has exited or restarted needs no healing.
func resetClock(p *cluster.Process, pid int) error {
	if err := setClock(p, pid, 0, 1); !errors.Is(err, errIneligible) {
		return err
	}
	return nil
}

func jump(_ context.Context, _ *Environment, targets []*cluster.Process, r *rand.Rand) (Injection, error) {
	by := time.Duration(r.Int64N(int64(2*time.Hour)) - int64(time.Hour)).Round(time.Millisecond)
	return skewed(targets[0], fmt.Sprintf("the wall clock of %s jumps by %v", targets[0].Name, by), by, 1)
}

func rate(_ context.Context, _ *Environment, targets []*cluster.Process, r *rand.Rand) (Injection, error) {
	rate := 0.5 + 0.5*r.Float64()
	if r.IntN(2) == 0 {
		rate = 1 + r.Float64()
	}
	return skewed(targets[0], fmt.Sprintf("the clocks of %s run at %.2f times their rate", targets[0].Name, rate), 0, rate)
}

func strobe(_ context.Context, _ *Environment, targets []*cluster.Process, r *rand.Rand) (Injection, error) {
	p, pid, every := targets[0], targets[0].PID(), millis(r, 20*time.Millisecond, 100*time.Millisecond)
	by := time.Duration(r.Int64N(int64(5 * time.Minute)))
	if err := setClock(p, pid, by, 1); err != nil {
		return Injection{}, err
	}
	return during(fmt.Sprintf("the wall clock offset of %s toggles every %v", p.Name, every), func(ctx context.Context) error {
		for on := false; ctx.Err() == nil; on = !on {
			sleep.For(ctx, every)
			offset := time.Duration(0)
			if on {
				offset = by
			}
			if err := setClock(p, pid, offset, 1); err != nil {
				if errors.Is(err, errIneligible) {
					return nil
				}
				return err
			}
		}
		return nil
	}, func(context.Context) error { return resetClock(p, pid) }), nil
}
