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
)

// beat returns the time of an agent's latest heartbeat. An agent that does not log its lease gets an estimate from its
// traffic, which can mistake a report for a heartbeat.
func (s *Scene) beat(agent *cluster.Process) (time.Time, bool) {
	if deadline, ok := loggedDeadline(agent.LogFile); ok {
		return time.Now().Add(time.Duration(deadline-history.Now()) - s.Lease), true
	}
	if s.Net != nil {
		return s.Net.Beat(agent.Name, s.Heartbeat)
	}
	return s.Cluster.Network.Beat(agent.Name, s.Heartbeat)
}

// afterBeat waits until an agent is between an acknowledged heartbeat and the next, and returns the time of the former. It
// returns false if there are no regular heartbeats.
func (s *Scene) afterBeat(ctx context.Context, agent *cluster.Process) (at time.Time, ok bool) {
	for timeout := time.Now().Add(s.Lease); ctx.Err() == nil && time.Now().Before(timeout); sleep(ctx, time.Millisecond) {
		beat, known := s.beat(agent)
		if since := time.Since(beat); known && since > s.Heartbeat*7/10 && since < s.Heartbeat*9/10 {
			return beat, true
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
