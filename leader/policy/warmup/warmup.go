package warmup

import "github.com/weir-project/weir/fsm"

const (
	// firstDelayMS lets a brief outage pass, and a crashed worker return.
	firstDelayMS = 10_000
	// delayFactor is above 2 for the sake of the shards that are lost with a crashing warm-up. A shard is cleared of a crash once it has
	// run for twice as long as before, so they are never taken for the cause.
	delayFactor = 3
	maxDelayMS  = 600_000
	// lingerMS is how long a failure still matters after its retry was due, besides the time that the retry takes. The move may no
	// longer be needed, and then no success ever clears the record.
	lingerMS = 60_000
)

// RetryAtMS returns the state-machine time from which the subject may be tried again. A shard's first failure delays nothing, because
// another worker may well be able to load it.
func RetryAtMS(f *fsm.WarmUpFailure) uint64 {
	attempts := int(f.Attempts)
	if f.Shard != 0 && f.Reason != fsm.WarmUpCrashed {
		attempts--
	}
	if attempts <= 0 {
		return f.AtMS
	}
	delayMS := uint64(firstDelayMS)
	for ; attempts > 1 && delayMS < maxDelayMS; attempts-- {
		delayMS *= delayFactor
	}
	return f.AtMS + min(delayMS, maxDelayMS)
}

// Recent reports whether a record still describes its subject.
func Recent(view *fsm.View, f *fsm.WarmUpFailure) bool {
	if f.Attempts == 0 {
		return false
	}
	worker, _ := view.Node(f.Node)
	return view.Meta().TimeMS < RetryAtMS(f)+uint64(worker.WarmUpMS)+lingerMS
}
