//go:build full

package main

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/internal/base/identity/identitytest"
	"github.com/weir-project/weir/internal/testing/doctest"
	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/internal/testing/testenv"
)

func needPrograms(t *testing.T, names ...string) {
	for _, name := range names {
		testenv.Program(t, name)
	}
}

// substitute points an example at the test's own server.
func substitute(t *testing.T, script, example, actual string) string {
	require.Equal(t, 1, strings.Count(script, example), example)
	return strings.Replace(script, example, actual, 1)
}

func runBash(t *testing.T, dir, script string, env ...string) string {
	cmd := exec.CommandContext(t.Context(), "bash", "-euc", script)
	cmd.Dir, cmd.Env = dir, append(append(os.Environ(), "no_proxy=*"), env...)
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return string(out)
}

// startHTTPServer starts a cluster of one server, and returns its HTTP address.
func startHTTPServer(t *testing.T, files identity.Files, flags ...string) (address string, server *process.Process) {
	raft := process.FreeAddresses(t, 1)[0]
	server = startWeir(t, append([]string{
		"server", "--plaintext", "--id", "s1", "--data", t.TempDir(), "--peer", "s1=" + raft + "=127.0.0.1:0", "--http", "127.0.0.1:0",
		"--disk-reserve", "0", "--tls-ca=" + files.CA, "--tls-cert=" + files.Cert, "--tls-key=" + files.Key,
	}, flags...)...)
	server.AwaitOutput(t, "serving:")
	return regexp.MustCompile(`HTTP API: address=https?://([^/]+)/`).FindStringSubmatch(server.Output())[1], server
}

// Each example of docs/reference/http.md must print the block that follows it.
func TestCurlExamples(t *testing.T) {
	t.Parallel()
	needPrograms(t, "bash", "curl")
	ca := identitytest.New(t)
	operator := ca.Files("ann.operator", time.Hour)
	secure, _ := startHTTPServer(t, ca.Files("s1.server", time.Hour))
	cluster, _ := startSmallestDev(t)
	console := regexp.MustCompile(`console at (http://\S+)/\n`).FindStringSubmatch(cluster.Output())
	require.NotNil(t, console)
	require.Contains(t, runBash(t, "", "curl -sSf "+console[1]), "<title>")

	examples := doctest.Read(t, "../../docs/reference/http.md")
	script := substitute(t, examples.Script(), "http://127.0.0.1:7441", console[1])
	script = substitute(t, script, "192.0.2.1:7441", secure)
	printed := runBash(t, t.TempDir(), script, "WEIR_TLS_CA="+operator.CA, "WEIR_TLS_CERT="+operator.Cert, "WEIR_TLS_KEY="+operator.Key)
	examples.Check(t, printed)
}
