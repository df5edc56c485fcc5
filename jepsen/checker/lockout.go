package checker

import (
	"maps"
	"slices"
	"time"
)

// Lockout is a period in which one agent could not reach a database. Times are CLOCK_BOOTTIME in nanoseconds.
type Lockout struct {
	Kind, Agent   string
	Begun, Mended int64
}

// Blame is an observation of the cluster naming a node as unable to work.
type Blame struct {
	Node string
	At   int64
}

const (
	// EscapeWithin is how long work may pause once, to leave an agent that has just been locked out.
	EscapeWithin = 30 * time.Second
	// PauseAtMost bounds every later pause, which only a move should cause.
	PauseAtMost = 8 * time.Second
	// hitWithin is how soon after a lockout begins the last write of the agent's work is seen.
	hitWithin = 2 * time.Second
	// blameFades is how long after a lockout its agent may still be named.
	blameFades = 30 * time.Second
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
func LockoutsAreNamed(lockouts []Lockout, blames []Blame) *Report {
	r := &Report{Check: "only a broken node is named", Timely: true}
	for _, l := range lockouts {
		r.Looked++
		if !slices.ContainsFunc(blames, func(b Blame) bool { return b.Node == l.Agent && l.Begun < b.At && b.At < l.Mended }) {
			r.violateAt(l.Begun, "%s was not named during %s", l.Agent, l.Kind)
		}
	}
	for _, b := range blames {
		explains := func(l Lockout) bool {
			return b.Node == l.Agent && l.Begun < b.At && time.Duration(b.At-l.Mended) < blameFades
		}
		if !slices.ContainsFunc(lockouts, explains) {
			r.violateAt(b.At, "%s was named although it could reach both databases", b.Node)
		}
	}
	return r
}
