//go:build nightly

package main

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/internal/testing/doctest"
	"github.com/weir-project/weir/internal/testing/process"
)

// reasonFor sends a request while it reads the response, as curl does, and returns the reason code.
func reasonFor(t *testing.T, address, method string, body io.Reader) string {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Error(err)
		return ""
	}
	defer func() { _ = conn.Close() }()
	r, _ := http.NewRequest(http.MethodPost, "http://"+address+"/weir.v1."+method, body)
	r.Header.Set("Content-Type", "application/json")
	go func() { _ = r.Write(conn) }()
	resp, err := http.ReadResponse(bufio.NewReader(conn), r)
	if err != nil {
		t.Error(err)
		return ""
	}
	return resp.Header.Get("Weir-Reason")
}

type endless struct{}

func (endless) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}

// Without the limits, each kind of request here would take the server past the cap.
func TestHTTPLimitsUnderAMemoryCap(t *testing.T) {
	const memoryCap, clients = 512 << 20, 64
	t.Setenv("GOGC", "100") // the server inherits it, and the cap assumes the default
	address, server := startHTTPServer(t, identity.Files{}, "--http-rate-limit", "1000")
	require.NoError(t, unix.Prlimit(server.PID(), unix.RLIMIT_DATA, &unix.Rlimit{Cur: memoryCap, Max: memoryCap}, nil))
	text := func(s string) func() io.Reader { return func() io.Reader { return strings.NewReader(s) } }
	operators := func(n int) string { return `{"operators":[` + strings.Repeat("{},", n) + "{}]}" }
	for _, c := range []struct {
		name, reason string
		body         func() io.Reader
	}{
		{"endless", "REQUEST_TOO_LARGE", func() io.Reader { return endless{} }},
		{"nested", "REQUEST_TOO_LARGE", text(strings.Repeat("[", 8<<20))},
		{"too many values", "REQUEST_TOO_LARGE", text(operators(2_500_000))},
		// These two pass the limits of HTTP and are parsed. The limits of their fields, which gRPC shares, then reject them.
		{"most values allowed", "COMMAND_TOO_LARGE", text(operators(124_000))},
		{"longest string allowed", "COMMAND_TOO_LARGE", text(`{"header":{"by":"` + strings.Repeat("x", 8<<20-30) + `"}}`)},
		{"longest list allowed", "MALFORMED", text(operators(19_999))}, // it lacks a request id
	} {
		start := time.Now()
		require.Equal(t, c.reason, reasonFor(t, address, "Operators/AdmitBatch", c.body()), c.name)
		t.Logf("%s: %s after %s", c.name, c.reason, time.Since(start).Round(time.Millisecond))
		var wg sync.WaitGroup
		for range clients {
			wg.Go(func() {
				assert.Contains(t, []string{c.reason, "OVERLOADED"}, reasonFor(t, address, "Operators/AdmitBatch", c.body()), c.name)
			})
		}
		wg.Wait()
		require.False(t, t.Failed(), "%.3000s", server.Output())
	}
	require.Empty(t, reasonFor(t, address, "Cluster/GetServerStatus", nil))
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", server.PID()))
	require.NoError(t, err)
	peak, err := strconv.Atoi(regexp.MustCompile(`VmHWM:\s*(\d+)`).FindStringSubmatch(string(status))[1])
	require.NoError(t, err)
	t.Logf("peak resident memory: %d MiB", peak>>10)
	require.Less(t, peak<<10, memoryCap)
}

// selectCertificate is a Chromium profile that presents its client certificate without asking.
const selectCertificate = `{"profile": {"content_settings": {"exceptions": {"auto_select_certificate":
	{"*,*": {"setting": {"filters": [{}]}}}}}}}`

// The commands are those of docs/operate/certificates.md, in a new home directory.
func TestChromiumAuthenticatesWithTLS(t *testing.T) {
	needPrograms(t, "bash", "chromium", "certutil", "pk12util")
	home := t.TempDir()
	run := func(script string, env ...string) string {
		return runBash(t, home, `weir() { "$WEIR" "$@"; }; `+script, append(env, "HOME="+home, "WEIR="+process.Weir(t))...)
	}
	examples := doctest.Read(t, "../../docs/operate/certificates.md")
	issued := run("weir tls ca\n" + substitute(t, examples[0].Commands, "192.0.2.1", "127.0.0.1"))
	run(examples[1].Commands, "PASSWORD="+regexp.MustCompile(`password (\S+)`).FindStringSubmatch(issued)[1])
	s1 := identity.Identity{Name: "s1", Role: identity.Server}
	address, server := startHTTPServer(t, s1.FilesIn(filepath.Join(home, "tls")), "--log-level", "debug")
	_, port, _ := net.SplitHostPort(address)

	require.NoError(t, os.MkdirAll(filepath.Join(home, "profile", "Default"), 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(home, "profile", "Default", "Preferences"), []byte(selectCertificate), 0o600))
	open := func(url string) string {
		flags := "--headless --disable-gpu --disable-quic --no-first-run --disable-background-networking --disable-component-update " +
			"--disable-sync --no-proxy-server --user-data-dir=profile --virtual-time-budget=5000 --dump-dom"
		if os.Geteuid() == 0 {
			flags += " --no-sandbox"
		}
		return run(`timeout 120 chromium `+flags+` --host-resolver-rules="$RULES" "$URL"`,
			"URL="+url, "RULES=MAP *.example.com 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1")
	}
	require.Contains(t, open("https://s1.example.com:"+port+"/openapi.json"), "weir.v1.Nodes/GetNode")
	require.Contains(t, open("https://other.example.com:"+port+"/"), "ERR_CERT_COMMON_NAME_INVALID")

	run("weir tls issue server s1 --out stolen --host bank.example.com")
	impostor, _ := startHTTPServer(t, s1.FilesIn(filepath.Join(home, "stolen")))
	require.Contains(t, open("https://"+strings.Replace(impostor, "127.0.0.1", "bank.example.com", 1)+"/"), "ERR_CERT_")

	// The browser presents alice's certificate for another site's page too. This also shows that it accepts the IP address.
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprintf(w, `<!doctype html><form method=post enctype=text/plain action="https://%s/weir.v1.Nodes/StartDrain"></form>
			<script>document.forms[0].submit()</script>`, address)
	}))
	defer site.Close()
	open(site.URL)
	server.AwaitOutput(t, "reason=ORIGIN_NOT_ALLOWED")
}
