package cli

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/serve"
	"github.com/weir-project/weir/internal/base/identity"
)

func TestTLSCommands(t *testing.T) {
	t.Chdir(t.TempDir())
	const server = "server --id s1 --data d --peer s1=192.0.2.1:1=192.0.2.1:2"
	for _, step := range []struct {
		line string
		code int
		want string
	}{
		{"server --id s1 --data d --peer s1=127.0.0.1:1=127.0.0.1:2", ExitUsage, "TLS_REQUIRED: server s1 has no certificates"},
		{server + " --plaintext", ExitFailed, "run `weir tls ca` once and `weir tls issue server s1`"},
		{"tls issue server s1", ExitFailed, "weir tls ca"},
		{"tls ca", ExitOK, "tls/ca.key"},
		{"tls ca", ExitFailed, "TLS_FILE_EXISTS"},
		{"tls issue server s1 s2 s1", ExitOK, "tls/s2.server.key"},
		{"tls issue server s1", ExitFailed, "--force"},
		{"tls issue server s1 --force --valid-for 9999d", ExitOK, "the CA expires before"},
		{"tls issue reader r --valid-for 1y", ExitUsage, "90d"},
		{"tls issue admin r", ExitUsage, "operator"},
		{"tls issue server s3 --host s3.example:7441", ExitFailed, "without scheme, brackets or port"},
		{"tls issue reader r --host s3.example", ExitUsage, "only to a server's"},
		{"tls issue server s3 --pkcs12", ExitUsage, "only to an operator's or reader's"},
		{"tls issue operator ann --pkcs12", ExitOK, "tls/ann.operator.p12; import it"},
		{
			"server --plaintext --id s1 --data d --peer s1=127.0.0.1:1=127.0.0.1:2 --http 192.0.2.1:3",
			ExitFailed, "HTTP address is 192.0.2.1:3: only loopback",
		},
		{server + " --http-rate-limit 0", ExitUsage, "Use 1 to"},
		{"tls ca --out tls2", ExitOK, "tls2/ca.crt"},
		{"tls issue reader r --ca tls2 --out tls", ExitOK, "does not contain the issuing CA"},
		{"tls bundle --out both.crt tls/ca.crt tls2/ca.crt tls/ca.crt", ExitOK, "trusted CAs: 2"},
		{server + " --tls-ca both.crt --tls-cert tls/s2.server.crt --tls-key tls/s2.server.key", ExitFailed, "TLS_CERT_WRONG_NAME"},
		{server + " --allow-dir x", ExitUsage, "--agent"},
		{
			"node list -o json --tls-ca tls/ca.crt --tls-cert tls/r.reader.crt --tls-key tls/r.reader.key",
			ExitFailed, `"reason":"TLS_CERT_UNTRUSTED"`,
		},
	} {
		var out strings.Builder
		code := Run(t.Context(), call.Env{Stdout: &out, Stderr: &out, Server: serve.Server, Connect: client.New}, strings.Fields(step.line))
		require.Contains(t, out.String(), step.want, step.line)
		require.Equal(t, step.code, code, step.line)
	}
}

func runTLS(t *testing.T, line string, code int) string {
	t.Helper()
	var out strings.Builder
	require.Equal(t, code, Run(t.Context(), call.Env{Stdout: &out, Stderr: &out}, strings.Fields("tls "+line)), "%s: %s", line, &out)
	return out.String()
}

func TestARotationKeepsTheLimitsOfCertificates(t *testing.T) {
	t.Chdir(t.TempDir())
	worker, reader := identity.Identity{Name: "orders", Role: identity.Worker}, identity.Identity{Name: "bob", Role: identity.Reader}
	trusted := func(id identity.Identity) bool {
		store, err := identity.Open(id.FilesIn("tls"), nil)
		store.Close()
		return err == nil
	}
	for _, line := range []string{"ca", "issue operator ann --group orders", "issue worker orders --team orders,mail", "issue reader bob", "ca --rotate"} {
		runTLS(t, line, ExitOK)
	}
	require.True(t, trusted(reader))
	require.Contains(t, runTLS(t, "issue operator ann --force", ExitUsage), "would cover the whole cluster")
	runTLS(t, "issue operator ann --force --group orders", ExitOK)
	runTLS(t, "issue worker orders --force", ExitOK)
	require.Equal(t, identity.NewGroups("mail", "orders"), worker.IssuedGroups("tls"))

	require.Contains(t, runTLS(t, "ca --drop-old", ExitOK), "no longer trusted: tls/bob.reader.crt\n")
	require.True(t, trusted(worker))
	require.False(t, trusted(reader))
}
