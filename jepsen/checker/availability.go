package checker

import (
	"cmp"
	"slices"
	"time"
)

// Reign records a change of leader at time At. Leader is empty if there is none.
type Reign struct {
	At     int64
	Leader string
}

// Hold is an interval during which a dispatcher had an owner. Ended is 0 for the current owner.
type Hold struct {
	Dispatcher   uint64
	Began, Ended int64
}

// LeaderBound is how long after the last fault a cluster may be without a leader. An election takes under a second; the rest is for
// a busy machine on which every process has just been started again.
const LeaderBound = 15 * time.Second

// Availability measures the time without a leader and the time that dispatchers had no owner. A leader must be elected
// within [LeaderBound] of the last fault.
func Availability(changes []Reign, holds []Hold, healed int64) *Report {
	r := &Report{Check: "a leader is elected after the last fault", Spreads: map[string]Spread{}, Timely: true}
	without, longest := Spread{}, int64(0)
	back := int64(-1)
	for i, change := range changes {
		r.Looked++
		if change.Leader != "" && back < 0 && (i+1 == len(changes) || changes[i+1].At > healed) {
			back = max(0, change.At-healed)
		}
		if change.Leader == "" && i+1 < len(changes) && changes[i+1].Leader != "" {
			gone := changes[i+1].At - leaderlessSince(changes, i)
			without.Add(gone)
			longest = max(longest, gone)
		}
	}
	switch {
	case back < 0:
		r.Timely = false // machine load can delay an election, but not prevent it
		r.violateAt(healed, "no leader was elected after the last fault")
	case back > int64(LeaderBound):
		r.violateAt(healed, "a leader was elected %v after the last fault; %v is the bound", time.Duration(back), LeaderBound)
	}
	r.Spreads["without a leader ns"] = without
	r.Spreads["dispatcher without an owner ns"] = unowned(holds)
	r.figure("longest without a leader ms", longest/int64(time.Millisecond))
	r.figure("leader after the last fault ms", back/int64(time.Millisecond))
	return r
}

// leaderlessSince returns the start of the leaderless period that contains element i.
func leaderlessSince(changes []Reign, i int) int64 {
	for i > 0 && changes[i-1].Leader == "" {
		i--
	}
	return changes[i].At
}

func unowned(holds []Hold) Spread {
	sorted := slices.Clone(holds)
	slices.SortFunc(sorted, func(a, b Hold) int {
		return cmp.Or(cmp.Compare(a.Dispatcher, b.Dispatcher), cmp.Compare(a.Began, b.Began))
	})
	spread := Spread{}
	for i := 1; i < len(sorted); i++ {
		if before := sorted[i-1]; before.Dispatcher == sorted[i].Dispatcher && before.Ended != 0 && sorted[i].Began != 0 {
			spread.Add(max(0, sorted[i].Began-before.Ended))
		}
	}
	return spread
}
