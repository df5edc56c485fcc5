package crashpolicy

// Nothing tells Weir that an isolated shard has been repaired, so it has to try the shard again and again. Each retry may kill a worker.
// The wait before it therefore depends on two things: how sure Weir is of the shard, and what that worker means to the other shards.

// Destination is the kind of worker on which an isolated shard would be retried.
type Destination uint8

// The destinations.
const (
	EmptyWorker  Destination = iota // no healthy shard is on it, so a crash harms none
	BusyWorker                      // its shards have to move first, and miss the worker afterwards
	WantedWorker                    // it is empty, but other isolated shards wait for it too
	OnlyWorker                      // the healthy shards have no other, and would die with it
)

// BackoffMS returns how long an isolated shard waits after a crash.
func (s Shard) BackoffMS(to Destination) uint64 {
	switch {
	case to == OnlyWorker && s.isolations > 1: // only the first retry is worth the risk at once
		return min(max(s.isolatedMS, costlyMS), memoryMS)
	case !s.confirmed():
		return unconfirmedBackoffMS(to)
	case to == BusyWorker:
		return min(max(s.isolatedMS/busyShare, backoffMS), memoryMS)
	default:
		return backoffMS
	}
}

// unconfirmedBackoffMS is the wait of a shard that may be healthy, because unrelated losses can isolate one too. It is short, but lets the
// crashed worker return, which is then empty.
//
// If several isolated shards waited equally long for one worker, they would start together and keep crashing together. The first one
// therefore starts as soon as the worker is empty, and has had its turn when the wait of the others ends.
func unconfirmedBackoffMS(to Destination) uint64 {
	if to == WantedWorker {
		return 0
	}
	return HoldMS - vacateMS
}

// PatienceMS returns how much longer the shard waits, after its backoff, for its worker to become empty. Without a limit it might never
// start: pins or a limit of shards can keep healthy shards there. Other isolated shards get only a head start, because after a repair they
// would otherwise recover one at a time.
func (s Shard) PatienceMS(to Destination) uint64 {
	switch {
	case !s.confirmed():
		return vacateMS
	case to == BusyWorker:
		return costlyMS
	default:
		return HoldMS
	}
}

// Wave returns how many of a suspect's rivals may run on one worker at a time. The next ones start when those are cleared, in as many
// waves as fit into [HoldMS], so even a single worker tells them apart.
func (s Shard) Wave(workers int) int {
	parts := workers * (1 + max(1, int(HoldMS/max(s.ClearMS, 1))))
	return (s.Rivals + parts - 1) / parts
}
