package oracle

import "github.com/weir-project/weir/fsm"

type server struct {
	level     uint32
	directory string
	removed   bool
}

func (m *model) serverCount() (n int) {
	for _, s := range m.servers {
		if !s.removed {
			n++
		}
	}
	return n
}

func (m *model) announce(id fsm.ServerID, level uint32, directory string) modelVerdict {
	if m.servers[id].removed {
		return reject(fsm.ServerRemoved)
	}
	m.servers[id] = server{level: level, directory: directory}
	return accept()
}

func (m *model) joinServer(c *fsm.JoinServer) modelVerdict {
	if m.level < fsm.Level3 {
		return reject(fsm.FeatureLevel)
	}
	if m.revoked[string(c.Server)+".server.weir"] && !m.servers[c.Server].removed {
		return reject(fsm.CertRevoked)
	}
	if s, ok := m.servers[c.Server]; ok && !s.removed && s.directory != c.Directory && (s.directory != "" || !c.Member) {
		return reject(fsm.ServerExists)
	}
	return m.announce(c.Server, c.HighestLevel, c.Directory)
}

func (m *model) removeServer(c *fsm.RemoveServer) modelVerdict {
	if m.level < fsm.Level3 {
		return reject(fsm.FeatureLevel)
	}
	s, ok := m.servers[c.Server]
	if !ok {
		return reject(fsm.UnknownServer)
	}
	if c.Done {
		s.removed = true
	}
	m.servers[c.Server] = s
	return accept()
}

func (w *world) membershipCommand() fsm.Command {
	if w.m.level >= fsm.Level4 && w.one(2) {
		return w.revocationCommand()
	}
	id := []fsm.ServerID{"s1", "s1", "s2"}[w.pick(3)]
	if w.one(2) && !w.m.servers[id].removed { // a removed server that tries to join would otherwise be too rare
		return &fsm.RemoveServer{Server: id, Done: !w.one(4)}
	}
	return &fsm.JoinServer{
		Server: id, Address: "api", RaftAddress: "raft", Directory: []string{"a", "b"}[w.pick(2)],
		HighestLevel: fsm.HighestLevel, Member: w.one(2),
	}
}
