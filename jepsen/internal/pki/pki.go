// Package pki issues and installs the certificates of a test cluster with `weir tls`, as an operator would.
package pki

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"google.golang.org/grpc/credentials"
)

// serverName is the DNS name that every server certificate carries.
const serverName = "server.weir"

// Authority is a certificate authority.
type Authority struct{ binary, dir string }

// NewAuthority creates a CA in a new subdirectory of parent.
func NewAuthority(ctx context.Context, binary, parent string) (*Authority, error) {
	dir, err := os.MkdirTemp(parent, "ca-")
	if err != nil {
		return nil, err
	}
	a := &Authority{binary: binary, dir: dir}
	return a, a.run(ctx, "tls", "ca", "--out", dir)
}

func (a *Authority) run(ctx context.Context, args ...string) error {
	if out, err := exec.CommandContext(ctx, a.binary, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("weir %s: %w: %s", strings.Join(args, " "), err, out)
	}
	return nil
}

// Issue installs a new certificate and key. A validity of zero means the default.
func (a *Authority) Issue(ctx context.Context, to Identity, role, name string, validity time.Duration) error {
	args := []string{"tls", "issue", role, name, "--ca", a.dir, "--out", a.dir}
	if validity != 0 {
		args = append(args, "--valid-for", validity.String())
	}
	if err := a.run(ctx, args...); err != nil {
		return err
	}
	issued := filepath.Join(a.dir, name+"."+role)
	return errors.Join(os.Rename(issued+".key", to.key()), os.Rename(issued+".crt", to.cert()))
}

// Identity is the common path prefix of the CA bundle, certificate and key of one process.
type Identity string

func (i Identity) bundle() string { return string(i) + ".ca.crt" }
func (i Identity) cert() string   { return string(i) + ".crt" }
func (i Identity) key() string    { return string(i) + ".key" }

// Flags returns the flags that make weir use the identity.
func (i Identity) Flags() []string {
	return []string{"--tls-ca", i.bundle(), "--tls-cert", i.cert(), "--tls-key", i.key()}
}

// Environment returns the variables that have the same effect as Flags.
func (i Identity) Environment() []string {
	return []string{"WEIR_TLS_CA=" + i.bundle(), "WEIR_TLS_CERT=" + i.cert(), "WEIR_TLS_KEY=" + i.key()}
}

// Trust replaces the CA bundle atomically.
func (i Identity) Trust(authorities ...*Authority) error {
	var bundle bytes.Buffer
	for _, a := range authorities {
		pem, err := os.ReadFile(filepath.Join(a.dir, "ca.crt"))
		if err != nil {
			return err
		}
		bundle.Write(pem)
	}
	if err := os.WriteFile(i.bundle()+".new", bundle.Bytes(), 0o600); err != nil {
		return err
	}
	return os.Rename(i.bundle()+".new", i.bundle())
}

// Certificate returns the installed certificate.
func (i Identity) Certificate() (*x509.Certificate, error) {
	pair, err := tls.LoadX509KeyPair(i.cert(), i.key())
	return pair.Leaf, err
}

// ClientConfig returns an ordinary TLS client configuration from the current files.
func (i Identity) ClientConfig() (*tls.Config, error) {
	pair, err := tls.LoadX509KeyPair(i.cert(), i.key())
	if err != nil {
		return nil, err
	}
	bundle, err := os.ReadFile(i.bundle())
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(bundle)
	return &tls.Config{
		RootCAs: roots, ServerName: serverName, MinVersion: tls.VersionTLS13,
		// By default, Go withholds a certificate whose issuer the server does not list. The tests want the server to see it and
		// reject it.
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil },
	}, nil
}

// Credentials returns gRPC client credentials that read the files at each handshake.
func (i Identity) Credentials() credentials.TransportCredentials {
	return reloading{TransportCredentials: credentials.NewTLS(nil), identity: i}
}

type reloading struct {
	credentials.TransportCredentials
	identity Identity
}

func (r reloading) Clone() credentials.TransportCredentials { return r }

func (r reloading) ClientHandshake(ctx context.Context, _ string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	config, err := r.identity.ClientConfig()
	if err != nil {
		return nil, nil, err
	}
	return credentials.NewTLS(config).ClientHandshake(ctx, serverName, conn)
}
