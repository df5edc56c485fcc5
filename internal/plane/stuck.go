package plane

import (
	"runtime/pprof"
	"strings"
	"time"

	"github.com/weir-project/weir/leader"
	"github.com/weir-project/weir/raftnode"
)

// stuckExitAfter is how long a server that has stepped down waits for its stuck loop to return.
const stuckExitAfter = 30 * time.Second

// exitIfStillStuck makes the server exit unless the loop returns. Go cannot stop a goroutine, and this one may hold a lock or
// spin, so only a restart makes the server fit to lead again.
func (p *Plane) exitIfStillStuck(stuck *leader.StuckError) {
	timer := p.timers.NewTimer(stuckExitAfter)
	defer timer.Stop()
	select {
	case <-stuck.Ended:
		p.log.Info("the stuck loop has returned", "loop", stuck.Loop)
	case <-p.stopped:
	case <-timer.C():
		p.fail(&raftnode.FaultError{
			Cause: raftnode.FaultLeadership, What: "a loop of an earlier leader term is still stuck", Err: stuck,
			Advice: "restart the server, and report the goroutine stacks in its log as a bug",
		})
	}
}

// goroutineStacks returns the stacks of all goroutines, with identical ones merged. They contain no arguments.
func goroutineStacks() string {
	var stacks strings.Builder
	_ = pprof.Lookup("goroutine").WriteTo(&stacks, 1) // a Builder cannot fail
	return stacks.String()
}
