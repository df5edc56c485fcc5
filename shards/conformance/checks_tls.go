package conformance

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"time"

	"google.golang.org/grpc/credentials"

	"github.com/weir-project/weir/internal/base/identity"
)

// A certificate that is issued for this long is in the last third of its life, because it is backdated. Servers warn of it.
const expiring = 20 * time.Minute

var (
	workerIdentity = identity.Identity{Name: Group, Role: identity.Worker}
	serverIdentity = identity.Identity{Name: "s1", Role: identity.Server}
	// An agent's certificate comes from the same CA and is valid for serving, so only its name gives it away.
	agentIdentity = identity.Identity{Name: "n1", Role: identity.Agent}
)

func tlsChecks() []check {
	return []check{
		{"tls", "The worker presents its certificate.", serveAs(serverIdentity), func(t *trial) { t.own("0") }},
		{"tls-name", "A server without the name server.weir gets no request.", serveAs(agentIdentity), checkServerName},
		{"tls-renewal", "A renewed certificate replaces an expiring one, and work continues.", serveAs(serverIdentity), checkRenewal},
		{"tls-bad-renewal", "Invalid files do not replace a valid certificate.", serveAs(serverIdentity), checkBadRenewal},
	}
}

func serveAs(id identity.Identity) func(*trial) {
	return func(t *trial) {
		_, err := identity.CreateAuthority(t.dir, time.Now())
		t.must(err)
		own, files := t.issue(id, expiring), t.issue(workerIdentity, expiring)
		t.env = []string{"WEIR_TLS_CA=" + files.CA, "WEIR_TLS_CERT=" + files.Cert, "WEIR_TLS_KEY=" + files.Key}
		pair, err := tls.LoadX509KeyPair(own.Cert, own.Key)
		t.must(err)
		bundle, err := os.ReadFile(filepath.Join(t.dir, identity.CACert))
		t.must(err)
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(bundle)
		t.credentials = credentials.NewTLS(&tls.Config{
			MinVersion: tls.VersionTLS13, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: roots,
			GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
				t.do(func() { t.handshakes++ })
				return &pair, nil
			},
		})
	}
}

func (t *trial) issue(id identity.Identity, validFor time.Duration) identity.Files {
	authority, err := identity.LoadAuthority(t.dir)
	t.must(err)
	t.must(authority.Issue(t.dir, time.Now(), validFor, true, id))
	return id.FilesIn(t.dir)
}

func checkServerName(t *trial) {
	t.await("begin a TLS handshake", func() bool { return t.handshakes > 0 })
	t.forbid("sent a request to a server with an agent's certificate", func() bool { return t.servers[0].visits > 0 })
}

func checkRenewal(t *trial) {
	token := t.own("0")
	var old string
	t.do(func() { old = t.route.certificate })
	t.issue(workerIdentity, 24*time.Hour)
	t.await("open a session with the renewed certificate", func() bool { return t.route.certificate != old })
	t.awaitWork(token)
}

func checkBadRenewal(t *trial) {
	t.awaitLease()
	t.must(os.Rename(t.issue(agentIdentity, expiring).Key, workerIdentity.FilesIn(t.dir).Key))
	t.observe(2 * observeFor)
	t.leaveServer(follower) // which needs a new connection
}
