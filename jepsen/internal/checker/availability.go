package checker

import (
	"time"
)

// LeaderChange records a change of leader at time At. Leader is empty if there is none.
type LeaderChange struct {
	At     int64
	Leader string
}

// LeaderBound is how long after the last fault a cluster may be without a leader. An election takes under a second. The rest of
// the time allows for a busy machine on which every process has just been restarted.
const LeaderBound = 15 * time.Second

// Availability measures the time without a leader. A leader must be elected within [LeaderBound] of the last fault.
func Availability(changes []LeaderChange, healed int64) *Report {
	r := &Report{Check: "a leader is elected after the last fault", Timely: true}
	longest := int64(0)
	electedAfter := int64(-1)
	for i, change := range changes {
		r.Looked++
		if change.Leader != "" && electedAfter < 0 && (i+1 == len(changes) || changes[i+1].At > healed) {
			electedAfter = max(0, change.At-healed)
		}
		if change.Leader == "" && i+1 < len(changes) && changes[i+1].Leader != "" {
			longest = max(longest, changes[i+1].At-leaderlessSince(changes, i))
		}
	}
	switch {
	case electedAfter < 0:
		r.Timely = false // machine load can delay an election, but not prevent it
		r.violateAt(healed, "no leader was elected after the last fault")
	case electedAfter > int64(LeaderBound):
		r.violateAt(healed, "a leader was elected %v after the last fault; %v is the bound", time.Duration(electedAfter), LeaderBound)
	}
	r.figure("longest without a leader ms", longest/int64(time.Millisecond))
	r.figure("leader after the last fault ms", electedAfter/int64(time.Millisecond))
	return r
}

// leaderlessSince returns the start of the leaderless period that contains element i.
func leaderlessSince(changes []LeaderChange, i int) int64 {
	for i > 0 && changes[i-1].Leader == "" {
		i--
	}
	return changes[i].At
}
