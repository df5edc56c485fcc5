package checker

import (
	"maps"
	"slices"
	"time"
)

// Lockout is a period in which one agent could not reach a database. It lasts from Begun until the fault was healed at Mended.
type Lockout struct {
	Kind, Agent   string
	Begun, Mended int64
}

// NodeConcern records that at time At the cluster's concerns named a node as unable to work.
type NodeConcern struct {
	Node string
	At   int64
}

const (
	// EscapeWithin bounds the first pause of a lockout, during which the cluster notices the failure and moves the work away.
	EscapeWithin = 30 * time.Second
	// PauseAtMost bounds every later pause, which only a move should cause.
	PauseAtMost = 8 * time.Second
	// A pause counts as the first of a lockout if it begins within hitWithin of the lockout. A write that was in flight can still
	// arrive at the sink in that time.
	hitWithin = 2 * time.Second
	// concernFades is how long after a lockout the concerns may still name its agent.
	concernFades = 30 * time.Second
)

// ProgressDuringLockouts checks that a healthy agent keeps replicating every row. arrivals has, for each row that is updated
// continuously, the ascending times at which a new value was seen at the sink.
func ProgressDuringLockouts(lockouts []Lockout, arrivals map[string][]int64) *Report {
	r := &Report{Check: "work with a healthy node makes progress", Timely: true}
	var longestFirst, longestLater time.Duration
	for _, l := range lockouts {
		for _, row := range slices.Sorted(maps.Keys(arrivals)) {
			r.Looked++
			from := l.Begun
			for _, to := range append(between(arrivals[row], l.Begun, l.Mended), l.Mended) {
				pause, limit, longest := time.Duration(to-from), PauseAtMost, &longestLater
				if time.Duration(from-l.Begun) < hitWithin {
					limit, longest = EscapeWithin, &longestFirst
				}
				*longest = max(*longest, pause)
				if pause > limit {
					r.violateAt(from, "during %s of %s, %s did not advance for %v", l.Kind, l.Agent, row, pause.Round(time.Millisecond))
				}
				from = to
			}
		}
	}
	r.figure("longest pause at the start of a fault, ms", longestFirst.Milliseconds())
	r.figure("longest later pause, ms", longestLater.Milliseconds())
	return r
}

func between(times []int64, from, to int64) []int64 {
	return slices.DeleteFunc(slices.Clone(times), func(at int64) bool { return at <= from || at >= to })
}

// LockoutsAreNamed checks that the cluster names the agent of every lockout, and no other node.
func LockoutsAreNamed(lockouts []Lockout, concerns []NodeConcern) *Report {
	r := &Report{Check: "only a broken node is named", Timely: true}
	for _, l := range lockouts {
		r.Looked++
		if !slices.ContainsFunc(concerns, func(b NodeConcern) bool { return b.Node == l.Agent && l.Begun < b.At && b.At < l.Mended }) {
			r.violateAt(l.Begun, "%s was not named during %s", l.Agent, l.Kind)
		}
	}
	for _, b := range concerns {
		explains := func(l Lockout) bool {
			return b.Node == l.Agent && l.Begun < b.At && time.Duration(b.At-l.Mended) < concernFades
		}
		if !slices.ContainsFunc(lockouts, explains) {
			r.violateAt(b.At, "%s was named although it could reach both databases", b.Node)
		}
	}
	return r
}
