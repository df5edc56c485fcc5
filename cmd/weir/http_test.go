//go:build full

package main

import (
	"net"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/doctest"
	"github.com/weir-project/weir/internal/identity"
	"github.com/weir-project/weir/internal/identity/identitytest"
	"github.com/weir-project/weir/internal/testenv"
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

func unusedAddress(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer func() { _ = l.Close() }()
	return l.Addr().String()
}

// startHTTPServer starts a cluster of one server, and returns its HTTP address.
func startHTTPServer(t *testing.T, files identity.Files, flags ...string) (address string, cmd *exec.Cmd, log *output) {
	log = newOutput()
	cmd = program(t, log, append([]string{
		"server", "--id", "s1", "--data", t.TempDir(), "--peer", "s1=" + unusedAddress(t) + "=127.0.0.1:0", "--http", "127.0.0.1:0",
		"--disk-reserve", "0", "--tls-ca=" + files.CA, "--tls-cert=" + files.Cert, "--tls-key=" + files.Key,
	}, flags...)...)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test kills it
	log.waitFor(t, "serving:")
	return regexp.MustCompile(`HTTP API: address=https?://([^/]+)/`).FindStringSubmatch(log.String())[1], cmd, log
}

// Each example of docs/http.md must print the block that follows it.
func TestCurlExamples(t *testing.T) {
	needPrograms(t, "bash", "curl")
	ca := identitytest.New(t)
	operator := ca.Files("ann.operator", time.Hour)
	secure, _, _ := startHTTPServer(t, ca.Files("s1.server", time.Hour))
	dev, out, _ := startDev(t)
	defer func() {
		_ = dev.Process.Signal(syscall.SIGTERM)
		_ = dev.Wait()
	}()
	console := regexp.MustCompile(`console at (http://\S+)/\n`).FindStringSubmatch(out.String())
	require.NotNil(t, console, out)
	require.Contains(t, runBash(t, "", "curl -sSf "+console[1]), "<title>")

	examples := doctest.Read(t, "../../docs/http.md")
	script := substitute(t, examples.Script(), "http://127.0.0.1:7441", console[1])
	script = substitute(t, script, "192.0.2.1:7441", secure)
	printed := runBash(t, t.TempDir(), script, "WEIR_TLS_CA="+operator.CA, "WEIR_TLS_CERT="+operator.Cert, "WEIR_TLS_KEY="+operator.Key)
	examples.Check(t, printed)
}
