package run

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/fault"
)

// supervise restarts processes that exit on their own.
func (c *composed) supervise(ctx context.Context, conductor *fault.Conductor) {
	for ; ctx.Err() == nil; pause(ctx, 50*time.Millisecond) {
		for _, p := range c.cluster.WithSpares() {
			lives := p.Lives()
			if len(lives) == 0 {
				continue
			}
			last := lives[len(lives)-1]
			if last.Gone == 0 || last.Signalled != 0 || last.Status == cluster.StatusRemoved {
				continue
			}
			if c.workload.excuses(last.Status, func(mine bool) bool { return conductor.Explains(p.Name, mine) }) {
				p.Excuse()
			}
			if err := p.Start(); err == nil { // on failure the next iteration retries
				c.options.printf("%s exited (%s) and was restarted", p.Name, last.Status)
			}
		}
	}
}

// excuses reports whether an exit is expected. A fail-stop exit is expected during any fault, another exit code only if a
// fault targeted the process, and a panic or a diverged state never. The fault that damages files excuses their report itself.
func (w *Workload) excuses(status string, broken func(mine bool) bool) bool {
	if status == cluster.StatusDiverged || status == cluster.StatusDamaged {
		return false
	}
	if w.scripted {
		return w.failStop && cluster.FailStop(status)
	}
	const panicked = 2
	code, err := strconv.Atoi(strings.TrimPrefix(status, "exit status "))
	return err == nil && code != panicked && broken(!cluster.FailStop(status))
}
