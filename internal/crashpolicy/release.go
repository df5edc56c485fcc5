package crashpolicy

import "github.com/weir-project/weir/fsm"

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
		if length > Repeated && ignoresItsShards(series) {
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
// shard has missed one of the crashes, so it is not the only cause, and its last two runs differ, so it is not one of several.
func ignoresItsShards(series []loss) bool {
	type past struct {
		runMS  uint64
		missed bool
	}
	shards := map[fsm.DispatcherID]past{}
	for i := range series {
		l := &series[i]
		var innocent uint32
		for _, repeat := range l.Repeats {
			before, known := shards[repeat.Previous.Shard]
			now := past{runMS: minus(repeat.RunningMS, l.SilentMS), missed: before.missed || (i > 0 && repeat.Previous.Seq+1 < l.Seq)}
			if known && now.missed && !near(before.runMS, now.runMS) {
				innocent++
			}
			shards[repeat.Previous.Shard] = now
		}
		if innocent == l.Shards && (innocent > 0 || l.doomed) {
			return true
		}
	}
	return false
}

func near(aMS, bMS uint64) bool { return max(aMS, bMS)-min(aMS, bMS) <= marginMS }
