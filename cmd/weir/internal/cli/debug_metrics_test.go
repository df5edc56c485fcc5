//go:build full

package cli

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/fsm"
)

func TestBundleHoldsNoSecrets(t *testing.T) {
	r, dir := newScriptedRig(t), t.TempDir()
	// The API rejects passwords today, but the log of an earlier release may hold one.
	r.apply(&fsm.CreateChangefeed{Name: "app", Source: "x://u:hunter2@db1/app", Sink: "x://db2/app?password=hunter2", SinkFenced: true})
	process := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "weir_server_leading 1\nweir_x{uri=\"mysql://u:hunter2@db/app\"} 1\n")
	}))
	defer process.Close()
	args := []string{"debug", "bundle", filepath.Join(dir, "b.tar.gz"), "--metrics", process.Listener.Addr().String(), "--log", "-"}
	for _, file := range [][3]string{
		{"--config", "a.yaml", "# it is hunter2\nnode: n1 # hunter2\ndb: hunter2\nallow-host: ['postgres://u:hunter2@db/app']\n"},
		{"--config", "a.env", "# hunter2\nPGPASSWORD=hunter2\nDB=hunter2\nWEIR_LOG_LEVEL=debug\nWEIR_FLAGS=--x a://u:hunter2@h/d\n"},
		{"--config", "pgpass", "db:5432:app:weir:hunter2\n"},
		{"--config", "broken.yaml", "node: [hunter2\n"},
		{"--log", "n1.key", "-----BEGIN PRIVATE KEY-----\nhunter2\n-----END PRIVATE KEY-----\n"},
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, file[1]), []byte(file[2]), 0o600))
		args = append(args, file[0], filepath.Join(dir, file[1]))
	}
	variables := map[string]string{"PGPASSWORD": "hunter2", "WEIR_NODE": "n1", "WEIR_JOIN": "postgres://u:hunter2@db/app", "WEIR_X": "hunter2"}
	var output bytes.Buffer
	code := Run(t.Context(), call.Env{
		Stdin: strings.NewReader("[INFO] agent: running\n[WARN] failed: uri=postgres://u:hunter2@db/app\n"), Stdout: &output, Stderr: &output,
		Getenv:  func(name string) string { return variables[name] },
		Connect: r.connect,
	}, args)
	require.Equal(t, ExitOK, code, output.String())

	files := readBundle(t, args[2])
	for name, text := range files {
		require.NotContains(t, text, "hunter2", name)
	}
	for name, kept := range map[string]string{
		"cluster/status.json": `"leader": "s1"`, "cluster/changefeed-1.json": `"name": "app"`, "process-1/metrics.txt": "weir_server_leading 1",
		"config/1-a.yaml": `node: "n1"`, "config/2-a.env": "WEIR_LOG_LEVEL=debug", "environment.txt": `WEIR_NODE="n1"`,
		"logs/1-stdin.log": "agent: running\n[WARN] failed: uri=postgres://u:[redacted]@db/app\n", "errors.txt": "broken.yaml",
	} {
		require.Contains(t, files[name], kept, "%s; %s", name, files["errors.txt"])
	}
	require.NotContains(t, files["errors.txt"], "exit code 2", "the bundle runs a command with invalid arguments")
	info, err := os.Stat(args[2])
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), info.Mode())
	require.Equal(t, ExitUsage, r.run("debug bundle "+args[2]).code, "an existing file is kept")
}
