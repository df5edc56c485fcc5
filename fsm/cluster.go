package fsm

func (m *BeginTerm) apply(s *State, x entryContext) Verdict {
	s.carryLeases(x.index)
	s.separateTerms(x)
	s.meta.Term, s.meta.Leader, s.meta.BeganAt = x.term, m.Server, x.index
	return accepted(Facts{Term: x.term, Server: m.Server})
}

func (m *AnnounceServer) apply(s *State, x entryContext) Verdict {
	if m.Server == "" || len(m.Server) > maxName || len(m.Address) > maxName || m.HighestLevel == 0 {
		return malformed("a server announces its id, its gRPC address and its highest feature level")
	}
	row, _ := s.servers.get(m.Server)
	if row.Removed {
		return rejected(ServerRemoved, Facts{Server: m.Server})
	}
	row.ID, row.Address, row.HighestLevel, row.AnnouncedAt = m.Server, m.Address, m.HighestLevel, x.index
	s.servers.put(&s.hash, row)
	return accepted(Facts{Server: m.Server})
}

// nextEpoch advances the sequence shared by epochs and operator ids.
func (s *State) nextEpoch() Epoch {
	s.meta.LastEpoch++
	return s.meta.LastEpoch
}
