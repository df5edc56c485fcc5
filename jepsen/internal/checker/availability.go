package checker

import (
	"cmp"
	"slices"
	"time"
)

// LeaderChange records a change of leader at time At. Leader is empty if there is none.
type LeaderChange struct {
	At     int64
	Leader string
}

// PlacementInterval is an interval during which a dispatcher had an owner. Ended is 0 for the current owner.
type PlacementInterval struct {
	Dispatcher   uint64
	Began, Ended int64
}

// LeaderBound is how long after the last fault a cluster may be without a leader. An election takes under a second. The rest of
// the time allows for a busy machine on which every process has just been restarted.
const LeaderBound = 15 * time.Second

// Availability measures the time without a leader and the time that dispatchers had no owner. A leader must be elected
// within [LeaderBound] of the last fault.
func Availability(changes []LeaderChange, placements []PlacementInterval, healed int64) *Report {
	r := &Report{Check: "a leader is elected after the last fault", Spreads: map[string]Histogram{}, Timely: true}
	withoutLeader, longest := Histogram{}, int64(0)
	electedAfter := int64(-1)
	for i, change := range changes {
		r.Looked++
		if change.Leader != "" && electedAfter < 0 && (i+1 == len(changes) || changes[i+1].At > healed) {
			electedAfter = max(0, change.At-healed)
		}
		if change.Leader == "" && i+1 < len(changes) && changes[i+1].Leader != "" {
			leaderless := changes[i+1].At - leaderlessSince(changes, i)
			withoutLeader.Add(leaderless)
			longest = max(longest, leaderless)
		}
	}
	switch {
	case electedAfter < 0:
		r.Timely = false // machine load can delay an election, but not prevent it
		r.violateAt(healed, "no leader was elected after the last fault")
	case electedAfter > int64(LeaderBound):
		r.violateAt(healed, "a leader was elected %v after the last fault; %v is the bound", time.Duration(electedAfter), LeaderBound)
	}
	r.Spreads["without a leader ns"] = withoutLeader
	r.Spreads["dispatcher without an owner ns"] = unowned(placements)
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

// unowned returns a histogram of the times between each dispatcher's consecutive placements.
func unowned(placements []PlacementInterval) Histogram {
	sorted := slices.Clone(placements)
	slices.SortFunc(sorted, func(a, b PlacementInterval) int {
		return cmp.Or(cmp.Compare(a.Dispatcher, b.Dispatcher), cmp.Compare(a.Began, b.Began))
	})
	gaps := Histogram{}
	for i := 1; i < len(sorted); i++ {
		if before := sorted[i-1]; before.Dispatcher == sorted[i].Dispatcher && before.Ended != 0 && sorted[i].Began != 0 {
			gaps.Add(max(0, sorted[i].Began-before.Ended))
		}
	}
	return gaps
}
