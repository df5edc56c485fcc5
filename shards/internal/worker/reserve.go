package worker

import "time"

// Reserve returns the last part of the lease, in which a handler should save what it holds only in memory. That is half of the lease.
// If an election could then reach into it, as with a short lease or in a large fleet, it shrinks to no less than a quarter.
func (s *Shard) Reserve() time.Duration {
	usable := s.inc.Timing.Lease - s.worker.MaxWrite
	return min(max(usable-s.inc.LongestElection(), usable/4), usable/2)
}

// UntilReserve returns the time until only the reserve is left if the lease is not renewed. It is not positive from then on, also in
// failsafe mode.
func (s *Shard) UntilReserve() time.Duration {
	return s.inc.Gate.Left(s.worker.Node.Now()) - s.worker.MaxWrite - s.Reserve()
}
