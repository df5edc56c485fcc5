//go:build nightly

package replication

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// tlsFiles is a directory with NAME.crt and NAME.key for ca, server, client and other-ca. The server's certificate names
// 127.0.0.1, but not localhost.
type tlsFiles string

func newTLSFiles(t *testing.T) tlsFiles {
	dir, err := os.MkdirTemp("", "weir-tls-") //nolint:usetesting // a database server's account cannot enter t.TempDir
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(dir)) })
	require.NoError(t, os.Chmod(dir, 0o755))
	files := tlsFiles(dir)
	files.issue(t, "other-ca", nil)
	ca := files.issue(t, "ca", nil)
	files.issue(t, "server", ca)
	files.issue(t, "client", ca)
	return files
}

func (f tlsFiles) path(name string) string { return filepath.Join(string(f), name) }

func (f tlsFiles) write(t *testing.T, name string, content []byte) {
	require.NoError(t, os.WriteFile(f.path(name), content, 0o644))
}

type issuer struct {
	certificate *x509.Certificate
	key         *ecdsa.PrivateKey
}

// issue writes a certificate and its key. Without a parent it creates a CA.
func (f tlsFiles) issue(t *testing.T, name string, parent *issuer) *issuer {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	issued := &issuer{key: key, certificate: &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, BasicConstraintsValid: true, IsCA: parent == nil,
	}}
	if parent == nil {
		parent = issued
	}
	der, err := x509.CreateCertificate(rand.Reader, issued.certificate, parent.certificate, key.Public(), parent.key)
	require.NoError(t, err)
	f.write(t, name+".crt", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	der, err = x509.MarshalPKCS8PrivateKey(key)
	require.NoError(t, err)
	f.write(t, name+".key", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
	return issued
}
