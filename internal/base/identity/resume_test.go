//go:build full

package identity

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
)

func (l *link) resumed(t *testing.T) bool {
	t.Helper()
	l.requireOpen(t)
	return l.server.conn.(*Conn).ConnectionState().DidResume
}

func TestATicketExtendsNobodysAccess(t *testing.T) {
	ca := newCA(t)
	renew := func(p *process, id Identity) {
		renewed := issue(t, ca, id, 0)
		write(t, p.files.Cert, read(t, renewed.Cert))
		write(t, p.files.Key, read(t, renewed.Key))
		p.settle()
	}
	for name, check := range map[string]func(t *testing.T, client, server *process){
		"expired client": func(t *testing.T, client, server *process) {
			server.skew = 3 * day
			requireReason(t, connect(t, client, server).server.err, ReasonExpired, "ann.operator.weir")
		},
		"expired server": func(t *testing.T, client, server *process) {
			client.skew = 3 * day
			requireReason(t, connect(t, client, server).client.err, ReasonExpired, "s1.server.weir")
		},
		"renewed client": func(t *testing.T, client, server *process) {
			renew(client, ann)
			require.False(t, connect(t, client, server).resumed(t))
		},
		"renewed server": func(t *testing.T, client, server *process) {
			renew(server, s1)
			require.False(t, connect(t, client, server).resumed(t))
		},
		"revoked client": func(t *testing.T, client, server *process) {
			server.Deny(func(id Identity) error { return map[Identity]error{ann: errors.New("revoked")}[id] })
			l := connect(t, client, server)
			require.True(t, l.resumed(t))
			server.settle()
			require.False(t, l.works())
		},
		"another server": func(t *testing.T, client, server *process) {
			require.False(t, connect(t, client, start(t, issue(t, ca, Identity{Name: "s2", Role: Server}, 0), 0)).resumed(t))
			require.True(t, connect(t, client, server).resumed(t))
		},
	} {
		t.Run(name, func(t *testing.T) {
			client, server := start(t, issue(t, ca, ann, -8*day), 0), start(t, issue(t, ca, s1, -8*day), 0)
			require.False(t, connect(t, client, server).resumed(t))
			require.True(t, connect(t, client, server).resumed(t))
			check(t, client, server)
		})
	}
}
