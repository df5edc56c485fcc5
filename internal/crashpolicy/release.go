package crashpolicy

import (
	"slices"

	"github.com/weir-project/weir/fsm"
)

// A release that crashes on every worker leaves none of them idle, and takes some shard with it more often than the others. But its crashes
// come at a fixed time after the start of the worker, and those of a shard at a fixed time after the start of that shard.

// markSameAge dooms each series of consecutive crashes at one age that has a crash for which no shard can be responsible.
func markSameAge(losses []loss) {
	for len(losses) > 0 {
		length := 1
		for length < len(losses) && losses[length].continues(&losses[0]) {
			length++
		}
		series := losses[:length]
		if length >= 2*Repeated && ignoresItsShards(series) { // shards that crash at random times cause shorter series by chance
			for i := range series {
				series[i].doomed = true
			}
		}
		losses = losses[length:]
	}
}

// continues is false after an election, which hides the time of the crash.
func (l *loss) continues(first *loss) bool {
	return !l.Inherited && near(l.lifeMS(), first.lifeMS())
}

// ignoresItsShards reports whether a series has a doomed idle worker, or one with only shards that cannot have caused the series. Such a
// shard has missed one of the crashes, so it is not the only cause. It has also had a clearly longer run, so it is not one of several.
func ignoresItsShards(series []loss) bool {
	longestMS, missed := map[fsm.DispatcherID]uint64{}, map[fsm.DispatcherID]bool{}
	for _, l := range series[1:] { // the runs before the first crash may have begun before any defect
		for _, repeat := range l.Repeats {
			id := repeat.Previous.Shard
			longestMS[id] = max(longestMS[id], minus(repeat.RunningMS, l.SilentMS))
			missed[id] = missed[id] || repeat.Previous.Seq+1 < l.Seq
		}
	}
	return slices.ContainsFunc(series, func(l loss) bool {
		var innocent uint32
		for _, repeat := range l.Repeats {
			if id := repeat.Previous.Shard; missed[id] && minus(repeat.RunningMS, l.SilentMS)+marginMS < longestMS[id] {
				innocent++
			}
		}
		return innocent == l.Shards && (innocent > 0 || l.doomed)
	})
}

func near(aMS, bMS uint64) bool { return max(aMS, bMS)-min(aMS, bMS) <= marginMS }
