package fsm

import "slices"

// A cluster can live more than once. Bootstrap begins its first life; a restored backup, and what is left after a lost
// quorum, begin another, from a state that knows nothing of what came after it: of numbers that were issued, of nodes
// that registered, of requests that were carried out. So a new life issues numbers above all of those, owes nothing to
// anybody, and waits until every node that it does not know must have stopped.

const (
	// LongestWaitMS is the wait after which a node has stopped for certain that nobody has heard since: for the longest
	// lease that is ever accepted, under the worst clocks.
	LongestWaitMS = 36_667
	// HoldMS is how long nothing is placed after a restore or a recovery. The next tick may carry time from before it,
	// which does not count.
	HoldMS = LongestWaitMS + MaxTickMS

	// requestMSPerGeneration sets the request times of one life apart from those of the earlier ones: a generation stands
	// for a minute, in which a clock of request times, even one that is fast, does not come so far.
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
		s.endEarlierLife(x)
	}
	return accepted(Facts{Detail: m.Cluster, Have: uint64(m.Generation)})
}

func (m *BeginGeneration) check(s *State) Verdict {
	f := Facts{Detail: s.meta.Cluster, Have: uint64(s.meta.Generation), Want: uint64(m.Generation)}
	switch {
	case m.Why < GenerationBootstrap || m.Why > GenerationRecover:
		return malformed("a generation begins by bootstrap, restore or recover")
	case m.Generation == 0 || m.Generation > MaxGeneration:
		return malformed("generation is not within 1 and 2^27-1")
	case m.Cluster == "" || len(m.Cluster) > maxName:
		return malformed("cluster id is empty or longer than 128 bytes")
	case m.Why == GenerationBootstrap && s.meta.Generation != 0:
		return refused(AlreadyBootstrapped, f)
	case m.Why != GenerationBootstrap && s.meta.Generation == 0:
		return refused(NotBootstrapped, f)
	case m.Generation <= s.meta.Generation:
		return refused(GenerationNotNew, f)
	default:
		return accepted(f)
	}
}

// endEarlierLife expires every node, so that nothing is placed anywhere and every operator has ended, and places nothing
// until those that the state does not know of have stopped as well. Changefeeds keep their runs: what sinks have recorded
// under them is true.
func (s *State) endEarlierLife(x entryContext) {
	s.meta.HoldUntilMS = s.meta.TimeMS + HoldMS
	s.meta.LastRun = token(s.meta.Generation, 0)
	s.outdateRequests()
	for _, server := range slices.Collect(s.servers.all()) { // those that are left announce themselves again
		s.servers.drop(&s.hash, server)
	}
	var ending []Node
	for n := range s.Nodes() {
		if !n.ended() {
			ending = append(ending, n)
		}
	}
	for _, n := range ending { // all at once, so that nothing goes from one of them to another
		n.Status, n.EndedAt = NodeStatusExpired, x.index
		s.setNode(n)
	}
	for _, n := range ending {
		s.endIncarnation(n, NodeStatusExpired, s.endOfLife(), x)
	}
}

func (s *State) endOfLife() ending {
	return ending{reason: EndedByGeneration, detail: "the cluster began a new generation by " + s.meta.GenerationWhy.String()}
}

// outdateRequests makes the times of all requests that were built in earlier lives too old. Those whose answers the state
// holds get them still; of the others nobody knows any more whether they were carried out.
func (s *State) outdateRequests() {
	now := max(s.RequestTimeMS(), uint64(s.meta.Generation)*requestMSPerGeneration)
	s.meta.RequestBaseMS = now - s.meta.TimeMS
	s.meta.RequestFloorMS = now
}

// RequestTimeMS is the time that answers tell and that later requests carry: state-machine time, moved in each new life
// above that of the earlier ones.
func (d *data) RequestTimeMS() uint64 { return d.meta.RequestBaseMS + d.meta.TimeMS }

// HoldLeftMS is how much state-machine time must pass before anything is placed, since nodes of earlier generations may
// still write; zero for none.
func (d *data) HoldLeftMS() uint64 {
	return d.meta.HoldUntilMS - min(d.meta.HoldUntilMS, d.meta.TimeMS)
}

func (d *data) holdFacts() Facts {
	return Facts{Detail: d.meta.GenerationWhy.String(), Have: d.HoldLeftMS(), Want: uint64(d.meta.Generation)}
}
