package oracle

import (
	"slices"

	"github.com/weir-project/weir/fsm"
)

func (m *model) revoke(c *fsm.RevokeNames) modelVerdict {
	if m.level < fsm.Level4 {
		return reject(fsm.FeatureLevel)
	}
	if m.revoked[c.Caller] {
		return reject(fsm.CertRevoked)
	}
	protected := []string{c.Caller}
	for id, s := range m.servers {
		if !s.removed {
			protected = append(protected, string(id)+".server.weir")
		}
	}
	if slices.Contains(protected, c.Names[0]) {
		return reject(fsm.RevocationUnsafe)
	}
	m.revoked[c.Names[0]] = true
	return accept()
}

func (m *model) unrevoke(c *fsm.UnrevokeNames) modelVerdict {
	switch {
	case m.level < fsm.Level4:
		return reject(fsm.FeatureLevel)
	case m.revoked[c.Caller]:
		return reject(fsm.CertRevoked)
	case !m.revoked[c.Names[0]]:
		return reject(fsm.NotRevoked)
	}
	delete(m.revoked, c.Names[0])
	return accept()
}

// revocationCommand returns a command with one name.
func (w *world) revocationCommand() fsm.Command {
	names := []string{"ann.operator.weir", "bob.operator.weir", "s2.server.weir"}
	name, caller := names[w.pick(3)], names[w.pick(2)]
	if i := slices.IndexFunc(names, func(n string) bool { return w.m.revoked[n] }); i >= 0 && w.one(2) {
		caller = names[i] // a revoked caller would otherwise be too rare
	}
	if w.one(3) {
		return &fsm.UnrevokeNames{Names: []string{name}, Caller: caller}
	}
	return &fsm.RevokeNames{Names: []string{name}, Caller: caller}
}
