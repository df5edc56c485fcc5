package fault

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"strconv"
	"syscall"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
)

// diskKinds returns the server disk faults.
func diskKinds() []*Kind {
	kinds := []*Kind{
		{
			Name: "disk-full", Does: "fills the disk of a server", Takes: ItsTargets, Aim: server, Begin: full, Missing: withoutDisks,
			How: "a file takes all free space",
		},
		{
			Name: "disk-hangs", Does: "stalls the disk of a server", Takes: ItsTargets, Aim: server, Begin: hang, Missing: withoutDisks,
			How: "FIFREEZE",
		},
		{
			Name: "power-server", Does: "cuts the power of one server, discarding unsynced writes", Takes: ItsTargets, Aim: server, Begin: power,
			Missing: withoutDisks, How: powerCut,
		},
		{
			Name: "power-servers", Does: "cuts the power of all servers at once", Takes: Majority, Aim: allServers, Begin: power,
			Missing: withoutDisks, How: powerCut,
		},
		{
			Name: "sync-slow", Does: "delays every fsync of a server by 20 to 500 ms", Takes: ItsTargets, Aim: server, Begin: slowSync,
			Missing: withoutStrace, How: traced,
		},
		{
			Name: "sync-fails", Does: "fails every fsync of a server with EIO", Takes: ItsTargets, Aim: server, Begin: failSync,
			Missing: withoutStrace, How: traced,
		},
	}
	for _, k := range kinds {
		k.Family, k.Least, k.Most = Disks, 200*time.Millisecond, 4*time.Second
	}
	return kinds
}

const (
	powerCut = "XFS_IOC_GOINGDOWN without a flush and SIGKILL, then a remount and restart"
	traced   = "strace fault injection"
)

func withoutDisks(env *Environment) string {
	if len(env.Disks) == 0 {
		return "requires a disk per server (root, private namespaces and mkfs.xfs)"
	}
	return ""
}

func withoutStrace(env *Environment) string {
	if _, err := exec.LookPath("strace"); err != nil {
		return "strace is not installed"
	}
	return withoutRoot(env)
}

func full(_ context.Context, env *Environment, targets []*cluster.Process, _ *rand.Rand) (Injection, error) {
	d := env.Disks[targets[0].Name]
	return Injection{Detail: "the disk of " + targets[0].Name + " is full", Mend: func(context.Context) error { return d.Heal() }}, d.Fill()
}

func hang(_ context.Context, env *Environment, targets []*cluster.Process, _ *rand.Rand) (Injection, error) {
	d := env.Disks[targets[0].Name]
	return Injection{Detail: "the disk of " + targets[0].Name + " hangs", Mend: func(context.Context) error { return d.Heal() }}, d.Freeze()
}

// power simulates a power failure: it discards unsynced writes and kills the targets.
func power(_ context.Context, env *Environment, targets []*cluster.Process, _ *rand.Rand) (Injection, error) {
	for _, p := range targets { // a target that exits early must not be restarted on the dead disk
		p.ForbidStart()
		// Pause first, or the process would see the disk shutdown as a memory fault. Freeze fails if it has already exited.
		_ = p.Freeze()
	}
	plug := func() {
		for _, p := range targets {
			p.AllowStart()
		}
	}
	err := each(targets, func(p *cluster.Process) error { return env.Disks[p.Name].CutPower() })
	if errors.Is(err, errIneligible) {
		plug()
		return Injection{Mend: thaw(targets)}, err
	}
	for _, p := range targets {
		if p.Running() {
			_, kerr := p.Kill()
			err = errors.Join(err, kerr)
		}
	}
	return Injection{Detail: "the power of " + names(targets) + " is cut", Mend: func(ctx context.Context) error {
		var errs []error
		for _, p := range targets {
			errs = append(errs, env.Disks[p.Name].Restore(ctx))
		}
		plug()
		return errors.Join(append(errs, start(targets)(ctx))...)
	}}, err
}

func slowSync(_ context.Context, _ *Environment, targets []*cluster.Process, r *rand.Rand) (Injection, error) {
	delay := millis(r, 20*time.Millisecond, 500*time.Millisecond)
	return inject(targets[0], fmt.Sprintf("each fsync of %s takes %v", targets[0].Name, delay),
		fmt.Sprintf("delay_enter=%d", delay.Microseconds()))
}

func failSync(_ context.Context, _ *Environment, targets []*cluster.Process, _ *rand.Rand) (Injection, error) {
	return inject(targets[0], "each fsync of "+targets[0].Name+" fails", "error=EIO")
}

// inject uses strace to tamper with a process's fsync calls.
func inject(p *cluster.Process, detail, what string) (Injection, error) {
	pid := p.PID()
	if pid == 0 {
		return Injection{}, errIneligible
	}
	cmd := exec.Command("strace", "-f", "-qq", "-o", "/dev/null", "-e", "trace=fsync,fdatasync", //nolint:noctx // Mend ends it
		"-e", "inject=fsync,fdatasync:"+what, "-p", strconv.Itoa(pid))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		return Injection{}, fmt.Errorf("start strace: %w", err)
	}
	done := make(chan struct{})
	go func() {
		_ = cmd.Wait() // Proof verifies the tracing through /proc
		close(done)
	}()
	return Injection{
		Detail: detail,
		Mend: func(context.Context) error {
			_ = cmd.Process.Signal(syscall.SIGTERM) // strace may have exited with its tracee
			select {
			case <-done:
			case <-time.After(5 * time.Second):
				_ = cmd.Process.Kill() // the kernel resumes the tracee
				<-done
			}
			return nil
		},
		Proof: func(ctx context.Context) error { return awaitTraced(ctx, p, pid) },
	}, nil
}
