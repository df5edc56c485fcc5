package fsm

import (
	"iter"
	"slices"
	"strings"

	"github.com/weir-project/weir/fsm/internal/wire"
)

// A revocation denies access to every certificate with a given name, whenever it was issued. The state machine stores the list,
// and the servers enforce it. Two rules are checked in Apply instead of the API, because concurrent requests could otherwise
// break them: at least one administrator keeps access, and no member of the cluster is revoked.

const (
	// maxNamesPerCommand bounds the names of one command.
	maxNamesPerCommand = 256
	// maxCertificateName is the longest DNS name.
	maxCertificateName = 253
	// serverCertificateSuffix follows a server's id in the name of its certificate.
	serverCertificateSuffix = ".server.weir"
	// workerCertificateSuffix follows a group's name in that of its workers.
	workerCertificateSuffix = ".worker.weir"
)

// Revocation is a certificate name that has lost its access.
type Revocation struct {
	// Name is the full DNS name, NAME.ROLE.weir.
	Name string
	// Why and By are the requester's explanation and name.
	Why, By string
	// At is the log index of the revocation, and WallMS its proposer's wall clock.
	At     uint64
	WallMS int64
}

// RevokeNames revokes all the names or none. A name that is already revoked keeps its row.
type RevokeNames struct {
	Names []string
	Why   string
	// Caller is the full name in the requester's certificate, or empty without TLS. [Proposal.By] may be truncated.
	Caller string
}

func (m *RevokeNames) apply(s *State, x entryContext) Verdict {
	if v := m.check(s); !v.OK() {
		return v
	}
	for _, name := range m.Names {
		if !s.Revoked(name) {
			s.revocations.put(&s.hash, Revocation{Name: name, Why: m.Why, By: x.by, At: x.index, WallMS: x.wallMS})
		}
	}
	return accepted(Facts{})
}

func (m *RevokeNames) check(s *State) Verdict {
	if v := s.checkRevocationCommand(m.Names, m.Caller); !v.OK() {
		return v
	}
	if len(m.Why) > maxDetail {
		return malformed("the reason for a revocation is longer than 1024 bytes")
	}
	if slices.Contains(m.Names, m.Caller) {
		return rejected(RevocationUnsafe, Facts{Detail: m.Caller})
	}
	for _, name := range m.Names {
		id, isServer := strings.CutSuffix(name, serverCertificateSuffix)
		if row, known := s.servers.get(ServerID(id)); isServer && known && !row.Removed {
			return rejected(RevocationUnsafe, Facts{Detail: name, Server: row.ID})
		}
	}
	return accepted(Facts{})
}

// checkRevocationCommand runs the checks that both commands share. The API has already authorized the caller, but a revocation
// may have been committed since. Without this check, two administrators could revoke each other, or one could undo their own
// revocation.
func (s *State) checkRevocationCommand(names []string, caller string) Verdict {
	invalid := func(name string) bool { return name == "" || len(name) > maxCertificateName }
	if len(names) == 0 || len(names) > maxNamesPerCommand || slices.ContainsFunc(names, invalid) {
		return malformed("give 1 to 256 certificate names of 1 to 253 bytes")
	}
	return s.CheckNotRevoked(caller)
}

// UnrevokeNames ends the revocations of the names. It is rejected if none of them is revoked, which exposes a misspelling.
type UnrevokeNames struct {
	Names []string
	// Caller is as in [RevokeNames].
	Caller string
}

func (m *UnrevokeNames) apply(s *State, _ entryContext) Verdict {
	if v := s.checkRevocationCommand(m.Names, m.Caller); !v.OK() {
		return v
	}
	if !slices.ContainsFunc(m.Names, s.Revoked) {
		return rejected(NotRevoked, Facts{Detail: truncateUTF8(strings.Join(m.Names, ", "))})
	}
	for _, name := range m.Names {
		s.revocations.drop(&s.hash, name)
	}
	return accepted(Facts{})
}

// Revoked reports whether a full certificate name is revoked.
func (d *data) Revoked(name string) bool {
	_, revoked := d.revocations.get(name)
	return revoked
}

// CheckNotRevoked returns a TLS_CERT_REVOKED rejection if a full certificate name is revoked.
func (d *data) CheckNotRevoked(name string) Verdict {
	if d.Revoked(name) {
		return rejected(CertRevoked, Facts{Detail: name})
	}
	return accepted(Facts{})
}

// CheckServerNotRevoked is CheckNotRevoked for the certificate of a server.
func (d *data) CheckServerNotRevoked(id ServerID) Verdict {
	return d.CheckNotRevoked(string(id) + serverCertificateSuffix)
}

// Revocations yields the revocations by name.
func (d *data) Revocations() iter.Seq[Revocation] { return d.revocations.all() }

func revocationSentences() map[Reason]func(Facts) explanation {
	return map[Reason]func(Facts) explanation{
		CertRevoked: func(f Facts) explanation {
			revoked := says("certificate %s is revoked", f.Detail)
			if strings.HasSuffix(f.Detail, workerCertificateSuffix) { // no certificate with another name can join the group
				return revoked.next("have an administrator rotate the CA if the key has leaked, and then run: weir tls unrevoke %s", f.Detail)
			}
			return revoked.next("use a certificate with another name, or have an administrator run: weir tls unrevoke %s", f.Detail)
		},
		NotRevoked: func(f Facts) explanation {
			return says("no such name is revoked").
				because("%s", f.Detail).
				next("list the revoked names with: weir tls revocations")
		},
		RevocationUnsafe: func(f Facts) explanation {
			if f.Server != "" {
				return says("certificate %s belongs to a member, whose vote the cluster may need", f.Detail).
					next("first run: weir cluster remove %s; or, to revoke only another role of that name, give NAME.ROLE",
						string(f.Server))
			}
			return says("certificate %s made this request, and may be the last that can undo it", f.Detail).
				next("repeat the command with another administrator's certificate, from: weir tls issue operator NAME")
		},
	}
}

// Kind implements [Command].
func (*RevokeNames) Kind() CommandKind { return KindRevokeNames }

// Kind implements [Command].
func (*UnrevokeNames) Kind() CommandKind { return KindUnrevokeNames }

// Code implements [Command].
func (m *RevokeNames) Code(c *wire.Coder) {
	wire.Slice(c, &m.Names, wire.Str[string])
	wire.Str(c, &m.Why)
	wire.Str(c, &m.Caller)
}

// Code implements [Command].
func (m *UnrevokeNames) Code(c *wire.Coder) {
	wire.Slice(c, &m.Names, wire.Str[string])
	wire.Str(c, &m.Caller)
}

func (r *Revocation) code(c *wire.Coder) {
	wire.Str(c, &r.Name)
	wire.Str(c, &r.Why)
	wire.Str(c, &r.By)
	c.Uint64(&r.At)
	wire.Int(c, &r.WallMS)
}
