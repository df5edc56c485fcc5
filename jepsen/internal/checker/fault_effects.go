package checker

import (
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/evidence"
)

// FaultEffect is the expected effect of a fault on one process. N is the fault's number in faults.jsonl. Begun is when the
// fault was injected, and Mended when it was healed.
type FaultEffect struct {
	N      int
	Kind   string
	Target string
	Begun  int64
	Mended int64
	// Silences is set if the target agent's heartbeats go unacknowledged. Kills is set if the target must die.
	Silences, Kills bool
}

// FaultEffects checks that faults took effect: a killed process exited, and a partitioned agent stopped writing when its lease
// expired. Without this check, a bug that disabled the faults would make every run pass.
func FaultEffects(effects []FaultEffect, agents *evidence.Agents, incarnations []cluster.Incarnation, lease time.Duration) *Report {
	r := &Report{Check: "faults take effect"}
	for i := range effects {
		switch b := &effects[i]; {
		case b.Kills:
			r.Looked++
			if !died(b, incarnations) {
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
func died(effect *FaultEffect, incarnations []cluster.Incarnation) bool {
	during := func(at int64) bool { return at != 0 && at >= effect.Begun && at <= effect.Mended }
	for i := range incarnations {
		l := &incarnations[i]
		// Signalled records only the first signal, which may be the SIGTERM of a restart that the fault interrupted.
		killedWhileStopping := l.Signalled != 0 && l.Status == "signal: killed" && during(l.Gone)
		if l.Process == effect.Target && l.Gone != 0 && (during(l.Signalled) || killedWhileStopping) {
			return true
		}
	}
	return false
}

// silenced checks that the gate permitted no call after the agent's lease expired, allowing 10% for clock error.
func silenced(r *Report, effect *FaultEffect, agents *evidence.Agents, lease time.Duration) {
	over := effect.Begun + int64(lease)*11/10
	for i := range agents.Calls {
		if c := &agents.Calls[i]; c.Node == effect.Target && c.Allowed > over && c.Allowed < effect.Mended {
			r.violateAt(c.Allowed, "fault %d, %s, partitioned %s at %d, but dispatcher %d could still write there %v later, with a lease of %v",
				effect.N, effect.Kind, effect.Target, effect.Begun, c.Dispatcher, time.Duration(c.Allowed-effect.Begun), lease)
			return
		}
	}
}
