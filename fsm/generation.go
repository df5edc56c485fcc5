package fsm

import "slices"

// A restore from a backup, or a recovery from a lost quorum, continues from an old state. Since that state was saved, the lost
// cluster may have issued tokens, registered nodes and applied requests that the state does not contain, and those nodes may
// still be writing.
//
// Each restore or recovery therefore begins a new generation, as the bootstrap of a cluster does. BeginGeneration makes up for
// what may be missing:
//
//   - Epochs, operator ids, incarnations and runs continue from the new generation's range (ids.go), so they exceed every token
//     of the lost cluster, and sinks reject that cluster's writers.
//   - Every known node is expired, which ends all placements and operators.
//   - Nothing is placed until the longest possible lease has passed, so that unknown nodes have stopped too. This period is
//     called the hold.
//   - Requests from before the restore are rejected unless their verdict is in the state, since they may have been applied.

const (
	// LongestWaitMS is the time after which a node without lease renewals has certainly stopped, given the longest allowed
	// lease and the worst clock drift.
	LongestWaitMS = 36_667
	// HoldMS is how long placements are blocked after a restore or recovery. It includes one extra tick, because the next
	// tick may carry time that elapsed before the generation began.
	HoldMS = LongestWaitMS + MaxTickMS

	// requestMSPerGeneration is the range of request times that each generation number is given. Generation numbers are minutes
	// of the wall clock. Request time advances by less than this in a minute, even on a leader with a fast clock, so a new
	// generation's first request time exceeds all that earlier generations have issued.
	requestMSPerGeneration = 3 * 60_000
)

func (m *BeginGeneration) apply(s *State, x entryContext) Verdict {
	if v := m.check(s); !v.OK() {
		return v
	}
	s.meta.Generation, s.meta.Cluster = m.Generation, m.Cluster
	s.meta.GenerationWhy, s.meta.GenerationAt = m.Why, x.index
	s.meta.LastEpoch = Epoch(token(m.Generation, 0))
	s.meta.LastIncarnation = Incarnation(token(m.Generation, 0))
	if m.Why != GenerationBootstrap {
		s.endPreviousGeneration(x)
	}
	return accepted(generationFacts(m.Cluster, m.Generation, 0))
}

func (m *BeginGeneration) check(s *State) Verdict {
	f := generationFacts(s.meta.Cluster, s.meta.Generation, m.Generation)
	switch {
	case m.Why < GenerationBootstrap || m.Why > GenerationRecover:
		return malformed("a generation begins by bootstrap, restore or recover")
	case m.Generation == 0 || m.Generation > MaxGeneration:
		return malformed("generation is not within 1 and 2^27-1")
	case m.Cluster == "" || len(m.Cluster) > maxName:
		return malformed("cluster id is empty or longer than 128 bytes")
	case m.Why == GenerationBootstrap && s.meta.Generation != 0:
		return rejected(AlreadyBootstrapped, f)
	case m.Why != GenerationBootstrap && s.meta.Generation == 0:
		return rejected(NotBootstrapped, f)
	case m.Generation <= s.meta.Generation:
		return rejected(GenerationNotNew, f)
	default:
		return accepted(f)
	}
}

// endPreviousGeneration expires every node, which ends all placements and operators, and starts the hold. Changefeeds keep
// their runs, since the progress recorded at sinks is still valid.
func (s *State) endPreviousGeneration(x entryContext) {
	s.meta.HoldUntilMS = s.meta.TimeMS + HoldMS
	s.meta.LastRun = token(s.meta.Generation, 0)
	s.expireRequestTimes()
	s.voidGroupBarriers(x)
	for _, server := range slices.Collect(s.servers.all()) { // surviving servers announce themselves again
		// The certificate of a removed server is still valid after a restore, and only the server's tombstone denies it access.
		// Tombstones are therefore kept.
		if !server.Removed || !s.keepsTombstones() {
			s.servers.drop(&s.hash, server.ID)
		}
	}
	var live []Node
	for n := range s.Nodes() {
		if !n.ended() {
			live = append(live, n)
		}
	}
	for _, n := range live { // expire all first, so that no Move starts on one of them
		n.Status, n.EndedAt = NodeStatusExpired, x.index
		s.setNode(n)
	}
	for _, n := range live {
		s.endIncarnation(n, NodeStatusExpired, s.generationCause(), x)
	}
}

func (s *State) generationCause() endCause {
	return endCause{reason: EndedByGeneration, detail: "the cluster began a new generation by " + s.meta.GenerationWhy.String()}
}

// expireRequestTimes raises the request floor above all requests of earlier generations. A retry gets its stored verdict if
// there is one, and is otherwise rejected, since it may already have been applied.
func (s *State) expireRequestTimes() {
	now := max(s.RequestTimeMS(), uint64(s.meta.Generation)*requestMSPerGeneration)
	s.meta.RequestBaseMS = now - s.meta.TimeMS
	s.meta.RequestFloorMS = now
}

// RequestTimeMS returns the time that responses carry and clients put in new requests: state-machine time, offset to exceed
// that of earlier generations.
func (d *data) RequestTimeMS() uint64 { return d.meta.RequestBaseMS + d.meta.TimeMS }

// HoldLeftMS returns the remaining state-machine time for which placements are blocked because nodes of earlier generations
// may still write.
func (d *data) HoldLeftMS() uint64 {
	return d.meta.HoldUntilMS - min(d.meta.HoldUntilMS, d.meta.TimeMS)
}
