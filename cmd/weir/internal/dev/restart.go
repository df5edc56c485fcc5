package dev

import (
	"context"
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/raftnode"
)

const restartPeriod = time.Second

// restartServers restarts failed servers until the context ends.
func (f *fleet) restartServers(ctx context.Context, logf func(format string, args ...any)) {
	for clock.Sleep(ctx, clock.SystemTimers{}, restartPeriod) == nil {
		for _, c := range f.children {
			code, exited := c.unexpectedExit()
			if c.role != roleServer || !exited || !restartable(code, f.count(roleServer)) {
				continue
			}
			logf("restarting server %s after %s; see %s", c.name, c.exitStatus(), c.log)
			if err := f.start(c); err != nil {
				logf("%v", err)
			}
		}
	}
}

// restartable reports whether a server should be restarted after an exit code, which is -1 for a signal. A killed server is
// restarted only if it is the only one. Otherwise it stays down, so that users can try out a failover or the loss of the
// quorum.
func restartable(code, servers int) bool {
	is := func(cause raftnode.FaultCause) bool { return code == (&raftnode.FaultError{Cause: cause}).ExitCode() }
	return is(raftnode.FaultStore) || is(raftnode.FaultLeadership) || (code == -1 && servers == 1)
}
