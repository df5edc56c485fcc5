package identity_test

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"software.sslmate.com/src/go-pkcs12"

	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/internal/base/identity/identitytest"
)

func leafOf(t *testing.T, files identity.Files) *x509.Certificate {
	pair, err := tls.LoadX509KeyPair(files.Cert, files.Key)
	require.NoError(t, err)
	return pair.Leaf
}

func TestRenewalKeepsHostsUnlessOthersAreGiven(t *testing.T) {
	ca, dir, id := identitytest.New(t), t.TempDir(), identity.Identity{Name: "s1", Role: identity.Server}
	issue := func(hosts ...string) *x509.Certificate {
		with, err := ca.WithHosts(hosts...)
		require.NoError(t, err)
		require.NoError(t, with.Issue(dir, time.Now(), time.Hour, true, id))
		store, err := identity.Open(id.FilesIn(dir), nil)
		require.NoError(t, err)
		defer store.Close()
		require.NoError(t, store.Require("s1", identity.Server))
		return leafOf(t, id.FilesIn(dir))
	}
	for _, cert := range []*x509.Certificate{issue("S1.Example.com", "192.0.2.1", "2001:db8::1"), issue()} {
		require.Equal(t, []string{"s1.server.weir", "server.weir", "s1.example.com"}, cert.DNSNames)
		require.NoError(t, cert.VerifyHostname("192.0.2.1"))
		require.NoError(t, cert.VerifyHostname("2001:db8::1"))
	}
	replaced := issue("localhost")
	require.Equal(t, []string{"s1.server.weir", "server.weir", "localhost"}, replaced.DNSNames)
	require.Empty(t, replaced.IPAddresses)
}

func TestInvalidHostsAreRejected(t *testing.T) {
	ca := identitytest.New(t)
	for _, host := range []string{"", "a:7441", "https://a", "[::1]", "0.0.0.0", "*.example.com", "a..b", "é.example", "Admin.Operator.weir"} {
		_, err := ca.WithHosts(host)
		require.ErrorContains(t, err, "cannot be a certificate's host", host)
	}
}

func TestPKCS12HoldsTheCertificateUnderAPassword(t *testing.T) {
	files := identitytest.New(t).Files("ann.operator", time.Hour)
	path, password, err := files.WritePKCS12(pkcs12.Modern2023)
	require.NoError(t, err)
	info, err := os.Stat(path)
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), info.Mode().Perm())
	data, err := os.ReadFile(path)
	require.NoError(t, err)
	_, _, err = pkcs12.Decode(data, "")
	require.ErrorIs(t, err, pkcs12.ErrIncorrectPassword)
	key, cert, err := pkcs12.Decode(data, password)
	require.NoError(t, err)
	require.NotNil(t, key)
	require.True(t, cert.Equal(leafOf(t, files)))
}

func TestTheBrowsersCAIsValidOnlyForTheServersHosts(t *testing.T) {
	ca, id := identitytest.New(t), identity.Identity{Name: "s1", Role: identity.Server}
	issue := func(dir string, hosts ...string) *x509.Certificate {
		with, err := ca.WithHosts(hosts...)
		require.NoError(t, err)
		require.NoError(t, with.Issue(dir, time.Now(), time.Hour, true, id))
		return leafOf(t, id.FilesIn(dir))
	}
	for _, hosts := range [][]string{{"s1.example.com"}, {"192.0.2.1"}, {"localhost", "127.0.0.1", "::1"}} {
		dir := t.TempDir()
		server := issue(dir, hosts...)
		path, _, err := ca.WriteBrowserCA(dir)
		require.NoError(t, err)
		bundle, err := os.ReadFile(path)
		require.NoError(t, err)
		options := x509.VerifyOptions{Roots: x509.NewCertPool(), DNSName: hosts[0]}
		require.True(t, options.Roots.AppendCertsFromPEM(bundle))
		_, err = server.Verify(options)
		require.NoError(t, err)

		for _, options.DNSName = range []string{"bank.example.com", "192.0.2.2", "2001:db8::2"} {
			_, err := issue(t.TempDir(), options.DNSName).Verify(options)
			require.ErrorContains(t, err, "not authorized to sign for this name", "%s beside %v", options.DNSName, hosts)
		}
	}
}
