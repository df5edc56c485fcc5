package main

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/weir-project/weir/internal/base/identity"
)

// issueCertificates writes those of the servers, of the benchmark and of the fleet's groups. Both systems use the same kind.
func (c *cluster) issueCertificates() error {
	ca, err := identity.CreateAuthority(c.dir, time.Now())
	if err != nil {
		return err
	}
	ids := []identity.Identity{{Name: "bench", Role: identity.Operator}}
	var hosts []string // etcd's client verifies the host that it has dialed
	for i := range servers {
		host, _, _ := strings.Cut(c.addresses[i], ":")
		hosts = append(hosts, host)
		ids = append(ids, identity.Identity{Name: fmt.Sprint("s", i), Role: identity.Server})
	}
	for group := range c.shape.groups() {
		ids = append(ids, identity.Identity{Name: fmt.Sprint("g", group), Role: identity.Worker})
	}
	ca, err = ca.WithHosts(hosts...)
	if err != nil {
		return err
	}
	return ca.Issue(c.dir, time.Now(), 24*time.Hour, false, ids...)
}

// certificate returns the zero value if the cluster has no TLS.
func (c *cluster) certificate(name string, role identity.Role) identity.Files {
	if !c.shape.tls {
		return identity.Files{}
	}
	return identity.Identity{Name: name, Role: role}.FilesIn(c.dir)
}

// secure turns on mutual TLS for clients and peers.
func (e *etcdCluster) secure() error {
	for i := range e.commands {
		own := e.certificate(fmt.Sprint("s", i), identity.Server)
		e.commands[i] = append(e.commands[i], "--peer-auto-tls", "--client-cert-auth",
			"--trusted-ca-file", own.CA, "--cert-file", own.Cert, "--key-file", own.Key,
			// With HTTP on the same port, etcd would serve gRPC through net/http, which is slower.
			"--listen-client-http-urls", "https://"+e.address(i, 2), "--enable-grpc-gateway=false")
	}
	files := e.certificate("bench", identity.Operator)
	pair, err := tls.LoadX509KeyPair(files.Cert, files.Key)
	if err != nil {
		return err
	}
	ca, err := os.ReadFile(files.CA)
	if err != nil {
		return err
	}
	e.tls = &tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{pair}, RootCAs: x509.NewCertPool(),
	}
	e.tls.RootCAs.AppendCertsFromPEM(ca)
	return nil
}
