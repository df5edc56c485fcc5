package fsm

// Every change to the state takes this path. A log entry holds a batch of proposals, and each proposal goes through four steps:
//
//  1. If it is a retry of a request that was already decided, it gets the stored verdict (request.go).
//  2. precheck rejects it if its proposer is no longer the leader, or if the cluster is not ready for the command.
//  3. Unless it was decided on an outdated state (stale.go), the command validates itself and updates the state. Barriers that it has
//     unblocked then advance (barrier.go).
//  4. The verdict is stored for retries.
//
// A rejection is an ordinary result, not an error: every server reaches the same one, and continues with the next proposal.

// entryContext describes the log entry and the proposal that carry the command being applied.
type entryContext struct {
	index, term uint64
	wallMS      int64
	by          string
}

// Apply applies one log entry and returns a verdict for each of its proposals, in order. The caller must pass each entry
// exactly once, in log order.
func (s *State) Apply(e Entry) []Verdict {
	verdicts := make([]Verdict, len(e.Proposals))
	s.meta.Index, s.meta.RaftTerm = e.Index, e.Term
	previousMS := s.meta.TimeMS
	for i := range e.Proposals {
		verdicts[i] = s.applyProposal(e, &e.Proposals[i])
	}
	if s.meta.TimeMS != previousMS {
		s.readWallClock(e)
	}
	s.sealMeta()
	return verdicts
}

// applyProposal deduplicates the request, runs the checks common to all commands, and applies the command. A rejection by
// precheck is not stored, so the client can retry with the same request id.
func (s *State) applyProposal(e Entry, p *Proposal) Verdict {
	body := s.bodyDigest(p)
	if v, decided := s.deduplicate(p, body); decided {
		return v
	}
	v := s.precheck(e, p)
	if v.Reason != Accepted {
		v.Index = e.Index
		return v
	}
	x := entryContext{index: e.Index, term: e.Term, wallMS: p.WallMS, by: p.By}
	v = s.applyUnlessStale(p, x)
	if v.OK() && p.Request != "" && s.recordsRequests() {
		s.noteRequest(p.Command, x)
	}
	s.settleBarriers(x)
	v.Index = e.Index
	if !p.MayReplan(v) {
		s.storeVerdict(p, body, v)
	}
	return v
}

// applyCommand rejects a command that a later feature level introduces. Unlike a rejection by precheck, this one is stored.
func (s *State) applyCommand(c Command, x entryContext) Verdict {
	if level := c.Kind().guardLevel(); !s.atLevel(level) {
		return s.RequireLevel(level)
	}
	return c.apply(s, x)
}

// precheck runs the checks that apply to every command. A leader builds commands from what it has observed during its term, such
// as heartbeats, so a command counts only if it was appended in that term, and after the term's BeginTerm.
func (s *State) precheck(e Entry, p *Proposal) Verdict {
	_, begins := p.Command.(*BeginTerm)
	termHasBegun := begins || p.Term == s.meta.Term
	if p.Term != e.Term || !termHasBegun {
		return Verdict{Reason: StaleTerm, Facts: Facts{Term: s.meta.Term, Server: s.meta.Leader}}
	}
	if p.Level > s.meta.Level {
		return Verdict{Reason: FeatureLevel, Facts: FeatureLevelFacts(s.meta.Level, p.Level)}
	}
	if s.meta.Generation == 0 && !beforeBootstrap(p.Command) {
		return Verdict{Reason: NotBootstrapped}
	}
	return Verdict{Reason: Accepted}
}

// beforeBootstrap reports whether the command is allowed before the first generation.
func beforeBootstrap(c Command) bool {
	k := c.Kind()
	return k == KindBeginTerm || k == KindBeginGeneration || k == KindAnnounceServer || k == KindTick
}
