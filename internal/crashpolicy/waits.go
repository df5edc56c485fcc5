package crashpolicy

// Destination is the kind of worker on which an isolated shard would be retried.
type Destination uint8

// The destinations, by what a crash there costs.
const (
	EmptyWorker  Destination = iota
	BusyWorker               // its shards have to move first, and miss the worker afterwards
	WantedWorker             // it is empty, but other isolated shards wait for it too
	OnlyWorker               // the healthy shards have no other
)

// BackoffMS returns how long an isolated shard waits after a crash. Unrelated losses can isolate a healthy shard, so the waits are short
// at first. They still let the crashed worker return, which is then empty.
func (s Shard) BackoffMS(to Destination) uint64 {
	switch {
	case to == OnlyWorker && s.isolations > 1 && !s.doubted:
		return min(max(s.isolatedMS, costlyMS), memoryMS)
	case to == WantedWorker && !s.confirmed(): // its turn must be over before theirs, or they would keep crashing together
		return 0
	case s.doubted && (to == EmptyWorker || to == WantedWorker): // its wait would spare no other shard, and it may be healthy
		return 0
	case !s.confirmed() || s.unusual:
		return HoldMS - vacateMS
	case to == BusyWorker:
		return min(max(s.isolatedMS/busyShare, backoffMS), memoryMS)
	default:
		return backoffMS
	}
}

// PatienceMS returns how much longer it waits for its worker to become empty. Pins or a limit of shards can keep healthy shards there for
// ever. Other isolated shards get only a head start, because after a repair they would otherwise recover one at a time.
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

// TurnMS returns how much longer it waits while another isolated shard runs on its worker. A head start is too short for slow crashes, so
// a healthy shard would keep dying with a poison shard. But a bad release gets many shards isolated, and turns would starve those.
func (s Shard) TurnMS() uint64 {
	if s.slow && !s.doubted {
		return horizonMS
	}
	return 0
}

// Wave returns how many of a suspect's rivals may run on one worker at a time. The next ones start when those are cleared, in as many
// waves as fit into [HoldMS], so even a single worker tells them apart.
func (s Shard) Wave(workers int) int {
	parts := workers * (1 + max(1, int(HoldMS/max(s.ClearMS, 1))))
	return (s.Rivals + parts - 1) / parts
}
