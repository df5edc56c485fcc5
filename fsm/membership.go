package fsm

// The state records which servers should be members. The leader changes the Raft configuration to match, so a join or a
// removal survives a leader change.

// Membership is the part of a server's row that exists from [Level3].
type Membership struct {
	RaftAddress string
	// Directory is the random id of the server's data directory, which holds its votes.
	Directory string
	// Leaving is set when removal is requested. The server keeps voting until it is out of the Raft configuration.
	Leaving bool
	// Removed makes the row a tombstone, which keeps the id from being reused. Below [Level4] a restore deletes it.
	Removed bool
}

// JoinServer adds a server or updates a member's addresses. It is idempotent.
type JoinServer struct {
	Server       ServerID
	Address      string // gRPC
	RaftAddress  string
	Directory    string
	HighestLevel uint32
	// Member is set by a server that is already a member of the Raft cluster, and is only updating its row.
	Member bool
}

func (m *JoinServer) apply(s *State, x entryContext) Verdict {
	for _, field := range []string{string(m.Server), m.Address, m.RaftAddress, m.Directory} {
		if field == "" || len(field) > maxName {
			return malformed("a server's id, addresses and directory id must have 1 to 128 bytes")
		}
	}
	if v := s.CheckServerNotRevoked(m.Server); !v.OK() && !s.ServerRemoved(m.Server) {
		return v
	}
	f := Facts{Server: m.Server}
	row, exists := s.servers.get(m.Server)
	// A server that founded the cluster below level 3 has a row without a directory id. It records its directory with its first
	// JoinServer, which has Member set.
	sameDirectory := row.Directory == m.Directory || (m.Member && row.Directory == "")
	switch {
	case row.Removed:
		return rejected(ServerRemoved, f)
	case exists && !sameDirectory:
		return rejected(ServerExists, f)
	case m.HighestLevel < s.meta.Level:
		return rejected(FeatureLevel, levelFacts("highest level", m.Server, m.HighestLevel, s.meta.Level))
	}
	row.ID, row.Address, row.HighestLevel, row.AnnouncedAt = m.Server, m.Address, m.HighestLevel, x.index
	row.RaftAddress, row.Directory = m.RaftAddress, m.Directory
	s.servers.put(&s.hash, row)
	return accepted(f)
}

// RemoveServer starts or completes a server's removal. It is idempotent.
type RemoveServer struct {
	Server ServerID
	// Done is set by the leader once the server is out of the Raft configuration.
	Done bool
}

func (m *RemoveServer) apply(s *State, _ entryContext) Verdict {
	row, exists := s.servers.get(m.Server)
	if !exists {
		return rejected(UnknownServer, Facts{Server: m.Server})
	}
	row.Leaving, row.Removed = true, row.Removed || m.Done
	s.servers.put(&s.hash, row)
	return accepted(Facts{Server: m.Server})
}

// ServerRemoved reports whether the server has been removed from the cluster.
func (d *data) ServerRemoved(id ServerID) bool {
	row, _ := d.servers.get(id)
	return row.Removed
}
