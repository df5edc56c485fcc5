package run

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/fault"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// supervise restarts processes that exit on their own.
func (c *composed) supervise(ctx context.Context, scheduler *fault.Scheduler) {
	for ; ctx.Err() == nil; sleep.For(ctx, 50*time.Millisecond) {
		for _, p := range c.cluster.WithSpares() {
			last := p.Latest()
			if last.Gone == 0 || last.Signalled != 0 || last.Status == cluster.StatusRemoved {
				continue
			}
			if c.workload.expectsExit(last.Status, func(targetedOnly bool) bool { return scheduler.Explains(p.Name, targetedOnly) }) {
				p.MarkExitExpected()
			}
			if err := p.Start(); err == nil { // on failure the next iteration retries
				c.options.printf("%s exited (%s) and was restarted", p.Name, last.Status)
			}
		}
	}
}

// expectsExit reports whether a process may exit with a status. faultActive tells whether a fault can explain it.
//
//   - A fail-stop exit code is expected during any fault, because a fault of another process can cause it.
//   - Any other exit code is expected only if a fault targeted this process.
//   - A panic and a diverged state are never expected.
//   - Neither is damaged data. The fault corruption, which causes that on purpose, marks the exit itself.
func (w *Workload) expectsExit(status string, faultActive func(targetedOnly bool) bool) bool {
	if status == cluster.StatusDiverged || status == cluster.StatusDamaged {
		return false
	}
	if w.scripted {
		return w.failStop && cluster.FailStop(status)
	}
	const panicked = 2
	code, err := strconv.Atoi(strings.TrimPrefix(status, "exit status "))
	return err == nil && code != panicked && faultActive(!cluster.FailStop(status))
}
