package run

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/fault"
)

// keep starts again who ended by itself, as a supervisor does.
func (c *composed) keep(ctx context.Context, conductor *fault.Conductor) {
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
			if excused(last.Status, func(mine bool) bool { return conductor.Explains(p.Name, mine) }) {
				p.Excuse()
			}
			if err := p.Start(); err == nil { // else it is tried again
				c.options.say("%s ended by itself (%s) and was started again", p.Name, last.Status)
			}
		}
	}
}

// excused says whether a process was right to end by itself. It may do so with one of the codes by which the program says
// that it must not go on, while something is broken; with another one only if that is broken which it works with. A panic
// has no excuse.
func excused(status string, broken func(mine bool) bool) bool {
	const panicked = 2
	code, err := strconv.Atoi(strings.TrimPrefix(status, "exit status "))
	return err == nil && code != panicked && broken(!cluster.FailStop(status))
}
