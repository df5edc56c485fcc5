package fault

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// lastHeartbeat returns the time of an agent's latest heartbeat, computed from the lease deadline in its log. If the agent logs
// no deadlines, the time is estimated from its traffic, which can mistake a report for a heartbeat.
func (env *Environment) lastHeartbeat(agent *cluster.Process) (time.Time, bool) {
	if deadline, ok := loggedDeadline(agent.LogFile); ok {
		return time.Now().Add(time.Duration(deadline-history.Now()) - env.Lease), true
	}
	if env.Net != nil {
		return env.Net.LastHeartbeat(agent.Name, env.Heartbeat)
	}
	return env.Cluster.Network.LastHeartbeat(agent.Name, env.Heartbeat)
}

// afterHeartbeat waits until 70 to 90% of a heartbeat interval have passed since an agent's latest heartbeat, and returns the
// time of that heartbeat. By then it has been acknowledged and the next has not been sent, so a partition that begins now fixes
// when the lease expires. It returns false if there are no regular heartbeats.
func (env *Environment) afterHeartbeat(ctx context.Context, agent *cluster.Process) (at time.Time, ok bool) {
	for timeout := time.Now().Add(env.Lease); ctx.Err() == nil && time.Now().Before(timeout); sleep.For(ctx, time.Millisecond) {
		lastHeartbeat, known := env.lastHeartbeat(agent)
		if since := time.Since(lastHeartbeat); known && since > env.Heartbeat*7/10 && since < env.Heartbeat*9/10 {
			return lastHeartbeat, true
		}
	}
	return time.Time{}, false
}

// loggedDeadline returns the last lease deadline near the end of an agent's log, on the clock of history.Now.
func loggedDeadline(logFile string) (deadline int64, ok bool) {
	const field, tailBytes = " deadline_boottime_ns=", 32 << 10
	file, err := os.Open(logFile)
	if err != nil {
		return 0, false
	}
	defer file.Close()                       //nolint:errcheck // read-only
	_, _ = file.Seek(-tailBytes, io.SeekEnd) // fails for a shorter file, which is then read whole
	tail, err := io.ReadAll(file)
	tail = tail[:bytes.LastIndexByte(tail, '\n')+1] // the last line may be incomplete
	i := bytes.LastIndex(tail, []byte(field))
	if err != nil || i < 0 {
		return 0, false
	}
	_, err = fmt.Sscan(string(tail[i+len(field):]), &deadline)
	return deadline, err == nil
}
