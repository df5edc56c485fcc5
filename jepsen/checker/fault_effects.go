package checker

import (
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/evidence"
)

// Blow is the expected effect of a fault on one process. Times are CLOCK_BOOTTIME in nanoseconds.
type Blow struct {
	N      int
	Kind   string
	Target string
	Begun  int64
	Mended int64
	// Silences is set if the target agent's heartbeats go unacknowledged. Kills is set if the target must die.
	Silences, Kills bool
}

// Blows checks that faults took effect: a killed process exited, and a partitioned agent stopped writing when its lease
// expired. With ineffective faults every run would pass.
func Blows(blows []Blow, agents *evidence.Agents, lives []cluster.Life, lease time.Duration) *Report {
	r := &Report{Check: "faults take effect"}
	for i := range blows {
		switch b := &blows[i]; {
		case b.Kills:
			r.Looked++
			if !died(b, lives) {
				r.violateAt(b.Begun, "fault %d, %s, left %s alive: nothing was killed", b.N, b.Kind, b.Target)
			}
		case b.Silences:
			r.Looked++
			silenced(r, b, agents, lease)
		}
	}
	return r
}

// died reports whether a signal terminated the target during the fault.
func died(b *Blow, lives []cluster.Life) bool {
	during := func(at int64) bool { return at != 0 && at >= b.Begun && at <= b.Mended }
	for i := range lives {
		l := &lives[i]
		// Signalled records only the first signal, which may be the SIGTERM of a restart that the fault interrupted.
		killedWhileStopping := l.Signalled != 0 && l.Status == "signal: killed" && during(l.Gone)
		if l.Process == b.Target && l.Gone != 0 && (during(l.Signalled) || killedWhileStopping) {
			return true
		}
	}
	return false
}

// silenced checks that the gate permitted no call after the agent's lease expired, allowing 10% for clock error.
func silenced(r *Report, b *Blow, agents *evidence.Agents, lease time.Duration) {
	over := b.Begun + int64(lease)*11/10
	for i := range agents.Calls {
		if c := &agents.Calls[i]; c.Node == b.Target && c.Allowed > over && c.Allowed < b.Mended {
			r.violateAt(c.Allowed, "fault %d, %s, partitioned %s at %d, but dispatcher %d could still write there %v later, with a lease of %v",
				b.N, b.Kind, b.Target, b.Begun, c.Dispatcher, time.Duration(c.Allowed-b.Begun), lease)
			return
		}
	}
}
