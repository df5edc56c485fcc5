//go:build full

package identity

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/testenv"
)

func (p *process) settle() {
	p.poll()
	p.poll()
}

type end struct {
	conn net.Conn
	err  error
}

func (e *end) exchange() {
	if e.err == nil {
		_, e.err = io.WriteString(e.conn, "hello")
	}
	if e.err == nil {
		_, e.err = io.ReadFull(e.conn, make([]byte, 5))
	}
}

type link struct{ client, server end }

// connTo gives a server the same address in each of its connections.
type connTo struct {
	net.Conn

	server *process
}

func (c connTo) RemoteAddr() net.Addr { return &net.UnixAddr{Name: fmt.Sprintf("%p", c.server)} }

// connect shakes hands over TCP and sends a message each way. A nil process uses plaintext.
func connect(t *testing.T, client, server *process) *link {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer func() { _ = listener.Close() }()
	dialed, err := net.Dial("tcp", listener.Addr().String())
	require.NoError(t, err)
	accepted, err := listener.Accept()
	require.NoError(t, err)
	run := func(e *end, p *process, raw net.Conn) {
		t.Cleanup(func() { _ = raw.Close() })
		switch {
		case p == nil:
			e.conn = Plaintext(raw)
		case raw == dialed:
			e.conn, e.err = p.Connect(t.Context(), connTo{raw, server}, "h2")
		default:
			e.conn, e.err = p.Accept(t.Context(), raw, "h2")
		}
		e.exchange()
		if e.err != nil {
			_ = raw.Close()
		}
	}
	var l link
	var wg sync.WaitGroup
	wg.Go(func() { run(&l.server, server, accepted) })
	run(&l.client, client, dialed)
	wg.Wait()
	return &l
}

func (l *link) works() bool {
	var wg sync.WaitGroup
	wg.Go(l.server.exchange)
	l.client.exchange()
	wg.Wait()
	return l.client.err == nil && l.server.err == nil
}

func (l *link) requireOpen(t *testing.T) {
	t.Helper()
	works := l.works()
	require.True(t, works, "client: %v; server: %v", l.client.err, l.server.err)
}

func bundle(t *testing.T, out string, inputs ...string) {
	_, err := WriteBundle(out, inputs...)
	require.NoError(t, err)
}

func TestBadCertificatesAreNamedOnBothSides(t *testing.T) {
	ca := newCA(t)
	at := func(id Identity, skew time.Duration) *process { return start(t, issue(t, ca, id, skew), skew) }
	expired := func(id Identity) *process {
		p := at(id, -20*day)
		p.skew = 0
		return p
	}
	client, server := at(ann, 0), at(s1, 0)
	foreign := func(id Identity) *process {
		f := issue(t, newCA(t), id, 0)
		bundle(t, f.CA, f.CA, server.files.CA)
		return start(t, f, 0)
	}
	cases := map[string]struct {
		client, server            *process
		atClient, atServer, names string
	}{
		"expired client":     {expired(ann), server, ReasonExpired, ReasonExpired, "ann.operator.weir"},
		"expired server":     {client, expired(s1), ReasonExpired, ReasonExpired, "s1.server.weir"},
		"future client":      {at(ann, day), server, ReasonRejected, ReasonNotYetValid, "ann.operator.weir"},
		"future server":      {client, at(s1, day), ReasonNotYetValid, ReasonRejected, "s1.server.weir"},
		"foreign client":     {foreign(ann), server, ReasonUntrusted, ReasonUntrusted, "ann.operator.weir"},
		"foreign server":     {client, foreign(s1), ReasonUntrusted, ReasonRejected, "s1.server.weir"},
		"agent as server":    {client, at(Identity{Name: "n1", Role: Agent}, 0), ReasonWrongRole, ReasonRejected, "n1.agent.weir"},
		"operator as server": {server, client, ReasonWrongRole, ReasonRejected, "ann.operator.weir"},
		"plaintext client":   {nil, server, ReasonRequired, ReasonRequired, "--tls-cert"},
		"plaintext server":   {client, nil, ReasonNotEnabled, ReasonNotEnabled, "--tls-cert"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			l := connect(t, c.client, c.server)
			requireReason(t, l.client.err, c.atClient, c.names)
			requireReason(t, l.server.err, c.atServer, c.names)
			for _, err := range []error{l.client.err, l.server.err} {
				require.Regexp(t, "weir tls issue|check both clocks|start the server with", err.Error())
			}
		})
	}
	t.Logf("%d bad connections rejected and explained on both sides", len(cases))
}

func TestUnusableFilesKeepThePreviousSet(t *testing.T) {
	ca := newCA(t)
	client := start(t, issue(t, ca, ann, 0), 0)
	install := func(from, to Files) {
		write(t, to.Cert, read(t, from.Cert))
		write(t, to.Key, read(t, from.Key))
	}
	renewed := issue(t, ca, s1, 0)
	for name, damage := range map[string]func(Files){
		"half a certificate": func(f Files) { write(t, f.Cert, read(t, f.Cert)[:200]) },
		"half a bundle":      func(f Files) { write(t, f.CA, read(t, f.CA)+read(t, f.CA)[:200]) },
		"only the key":       func(f Files) { write(t, f.Key, read(t, renewed.Key)) },
		"deleted":            func(f Files) { require.NoError(t, os.Remove(f.Key)) },
		"expired":            func(f Files) { install(issue(t, ca, s1, -20*day), f) },
		"foreign":            func(f Files) { install(issue(t, newCA(t), s1, 0), f) },
		"another name":       func(f Files) { install(issue(t, ca, Identity{Name: "s2", Role: Server}, 0), f) },
	} {
		server := start(t, issue(t, ca, s1, -day), 0)
		before := server.Status().Expiry
		damage(server.files)
		server.settle()
		server.settle()
		status := server.Status()
		status.Peers = nil
		require.Equal(t, Status{Expiry: before, ReloadFailed: true}, status, name)
		require.Equal(t, 1, strings.Count(server.logged.String(), "reload failed"), name)
		connect(t, client, server).requireOpen(t)

		install(renewed, server.files)
		write(t, server.files.CA, read(t, renewed.CA))
		server.settle()
		require.False(t, server.Status().ReloadFailed, name)
		require.True(t, server.Status().Expiry.After(before), name)
	}
}

func TestExpiryWarnsAndClosesConnections(t *testing.T) {
	ca := newCA(t)
	client, server := start(t, issue(t, ca, ann, -5*day), 0), start(t, issue(t, ca, s1, 0), 0)
	l := connect(t, client, server)
	require.Empty(t, client.logged.String())

	client.skew, server.skew = 4*day, 4*day
	client.settle()
	server.settle()
	require.Equal(t, 1, strings.Count(client.logged.String(), "expires soon"))
	l.requireOpen(t)

	server.skew = 6 * day
	server.poll()
	require.False(t, l.works())
	require.Contains(t, server.logged.String(), "TLS_CERT_EXPIRED: certificate ann.operator.weir")
	require.Empty(t, server.conns)
}

func TestRemovingACAClosesItsConnections(t *testing.T) {
	ca := newCA(t)
	own, kept, removed := issue(t, ca, s1, 0), issue(t, ca, ann, 0), issue(t, newCA(t), ann, 0)
	bundle(t, own.CA, own.CA, removed.CA)
	bundle(t, removed.CA, own.CA)
	server, former := start(t, own, 0), start(t, removed, 0)
	stays, goes := connect(t, start(t, kept, 0), server), connect(t, former, server)

	bundle(t, own.CA, kept.CA)
	server.poll()
	goes.requireOpen(t) // the file may still be growing
	server.poll()
	require.False(t, goes.works())
	stays.requireOpen(t)
	requireReason(t, connect(t, former, server).server.err, ReasonUntrusted, "ann.operator.weir") // despite its ticket
}

func TestCertificatesFromOpenSSL(t *testing.T) {
	testenv.Program(t, "openssl")
	t.Chdir(t.TempDir())
	out, err := exec.Command("sh", "-ec", `
sign() { # name, key, issuer, days, extensions
	printf "$5\n" > ext
	openssl req -new -key $2.key -subj /CN=$1 | openssl x509 -req -CA $3.crt -CAkey $3.key -CAcreateserial -days $4 -extfile ext -out $1.crt
	cat $3.crt >> $1.crt
}
openssl ecparam -genkey -name secp384r1 -out root.key
openssl ecparam -genkey -name prime256v1 -out ec.key
openssl genpkey -algorithm ed25519 -out mid.key
openssl genrsa -out rsa.key 2048
openssl req -x509 -key root.key -subj /CN=root -out root.crt
sign mid mid root 2 basicConstraints=CA:true
sign server rsa mid 9 subjectAltName=DNS:db.example,DNS:s1.server.weir
sign client ec mid 9 'subjectAltName=DNS:ann.operator.weir\nextendedKeyUsage=clientAuth'
sign web ec mid 9 'subjectAltName=DNS:s1.server.weir\nextendedKeyUsage=serverAuth'
sign s1.server.weir ec mid 9 basicConstraints=CA:false
sign two ec mid 9 subjectAltName=DNS:s1.server.weir,DNS:s2.server.weir
sign wildcard ec mid 9 'subjectAltName=DNS:*.server.weir'
openssl x509 -in client.crt -out alone.crt
openssl pkey -in ec.key -aes128 -passout pass:test -out pkcs8.key
openssl ec -in ec.key -aes128 -passout pass:test -out legacy.key
openssl pkcs12 -export -in client.crt -inkey ec.key -passout pass:test -out p12.crt`).CombinedOutput()
	require.NoError(t, err, "%s", out)
	files := func(cert, key string) Files { return Files{"root.crt", cert + ".crt", key + ".key"} }

	server := start(t, files("server", "rsa"), 0)
	connect(t, start(t, files("client", "ec"), 0), server).requireOpen(t)
	require.WithinDuration(t, time.Now().Add(2*day), server.Status().Expiry, time.Hour, "the intermediate CA expires first")
	server.skew = 3 * day
	server.poll()
	require.Regexp(t, "TLS_CERT_EXPIRED: the CA .*CN=mid", server.logged.String())

	for _, name := range []string{"s1.server.weir", "two", "wildcard"} {
		requireReason(t, loadError(files(name, "ec")), ReasonWrongName, "CN="+name, "NAME.ROLE.weir")
	}
	requireReason(t, loadError(files("web", "ec")), ReasonWrongRole, "clientAuth")
	requireReason(t, loadError(files("alone", "ec")), ReasonUntrusted, "intermediate")
	requireReason(t, loadError(files("client", "pkcs8")), ReasonFileInvalid, "openssl pkey")
	requireReason(t, loadError(files("client", "legacy")), ReasonFileInvalid, "openssl pkey")
	requireReason(t, loadError(files("p12", "ec")), ReasonFileInvalid, "openssl pkcs12")
}

func TestAServerKnowsWhenItsClientsExpireAndWhyItRejectedOne(t *testing.T) {
	ca := newCA(t)
	files := issue(t, ca, ann, -8*day)
	client, server := start(t, files, 0), start(t, issue(t, ca, s1, 0), 0)
	l := connect(t, client, server)
	expiries := server.Expiries()
	require.Equal(t, []Identity{ann, s1}, []Identity{expiries[0].Of, expiries[1].Of})
	require.True(t, expiries[0].WarnFrom.Before(server.now()))
	require.True(t, expiries[1].WarnFrom.After(server.now()))

	server.skew = 3 * day
	rejected := map[Identity]error{}
	server.OnRejection(func(claimed Identity, _ net.Addr, err error) { rejected[claimed] = err })
	connect(t, client, server)
	require.ErrorContains(t, rejected[ann], ReasonExpired)

	renewed := issue(t, ca, ann, 0)
	write(t, files.Cert, read(t, renewed.Cert))
	write(t, files.Key, read(t, renewed.Key))
	client.settle()
	require.False(t, l.works(), "the server would keep warning of the old certificate")
}

func TestSettledFilesAreStillReloaded(t *testing.T) {
	ca := newCA(t)
	server := start(t, issue(t, ca, s1, -day), 0)
	before := server.Status().Expiry
	backdate := func(age time.Duration) {
		for _, path := range []string{server.files.CA, server.files.Cert, server.files.Key} {
			require.NoError(t, os.Chtimes(path, time.Time{}, time.Now().Add(-age)))
		}
		server.settle()
	}
	backdate(2 * time.Hour)
	require.True(t, server.versions.unchanged(server.files))
	renewed := issue(t, ca, s1, 0)
	write(t, server.files.Cert, read(t, renewed.Cert))
	write(t, server.files.Key, read(t, renewed.Key))
	backdate(time.Hour)
	require.True(t, server.Status().Expiry.After(before))
}
