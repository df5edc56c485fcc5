package cli

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/serve"
	"github.com/weir-project/weir/dispatcher/agent/allowlist"
	"github.com/weir-project/weir/internal/base/identity"
)

const serverFile = "id: s1\ndata: /data\npeer: s1=127.0.0.1:1=127.0.0.1:2\nplaintext: true\n"

func writeConfig(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "weir.yaml")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// runConfigured runs a command line in an environment. A supervisor calls beforeChild, and then runs its child once.
func runConfigured(t *testing.T, variables map[string]string, line string, beforeChild ...func()) (r result) {
	t.Helper()
	var stdout, stderr bytes.Buffer
	env := call.Env{
		Stdout: &stdout, Stderr: &stderr, Getenv: func(name string) string { return variables[name] },
		Server: func(_ context.Context, c serve.ServerConfig) error {
			r.server = &c
			return nil
		},
		Agent: func(_ context.Context, c serve.AgentConfig) error {
			r.agent = &c
			_, err := allowlist.New(nil, c.AllowHosts)
			return err
		},
	}
	env.Supervise = func(c serve.SuperviseConfig) (int, error) {
		for _, f := range beforeChild {
			f()
		}
		return Run(t.Context(), env, append(c.Args, "--supervise=false")), nil
	}
	r.code = Run(t.Context(), env, strings.Fields(line))
	r.stdout, r.stderr = stdout.String(), stderr.String()
	return r
}

func TestFlagsOverrideEnvironmentOverridesFile(t *testing.T) {
	path := writeConfig(t, serverFile+"log-level: warn\ntrailing-logs: 100\nsnapshot-interval: 1m\njoin: [a:1, b:1]\n")
	r := runConfigured(t, map[string]string{
		"WEIR_CONFIG": path, "WEIR_LOG_LEVEL": "error", "WEIR_TRAILING_LOGS": "200", "WEIR_SNAPSHOT_INTERVAL": "", "WEIR_JOIN": "c:1, d:1",
	}, "server --log-level debug --data /data")
	require.Equal(t, ExitOK, r.code, r.stderr)
	require.Equal(t, "debug", r.server.Log.Level())
	require.Equal(t, 200, r.server.TrailingLogs)
	require.Equal(t, time.Minute, r.server.SnapshotInterval, "an empty variable is unset")
	require.Equal(t, []string{"c:1", "d:1"}, r.server.Join, "lists are replaced")
	require.Equal(t, "normal", r.server.Profile)
	require.Contains(t, r.stderr, "--log-level overrides log-level in "+path+":5\n")
	require.Contains(t, r.stderr, "WEIR_TRAILING_LOGS overrides trailing-logs in "+path+":6\n")
	require.NotContains(t, r.stderr, "overrides data", "the values are equal")
}

func TestFixedChoicesMayHaveAnyLetterCase(t *testing.T) {
	path := writeConfig(t, serverFile+"log-level: DEBUG\n")
	r := runConfigured(t, map[string]string{"WEIR_CONFIG": path, "WEIR_PROFILE": "Fast"}, "server --log-format JSON --data /Data")
	require.Equal(t, ExitOK, r.code, r.stderr)
	require.Equal(t, "debug", r.server.Log.Level())
	require.Equal(t, "fast", r.server.Profile)
	require.Equal(t, "/Data", r.server.DataDir)
}

func TestAgentFromEnvironmentAlone(t *testing.T) {
	r := runConfigured(t, map[string]string{
		"WEIR_NODE": "n1", "WEIR_DATA": "/data", "WEIR_SERVERS": "a:1,b:1", "WEIR_ALLOW_DIR": "/a,b:/c", "WEIR_PRINT_CONFIG": "true",
	}, "agent")
	require.Equal(t, ExitOK, r.code, r.stderr)
	require.Equal(t, []string{"a:1", "b:1"}, r.agent.Servers)
	require.Equal(t, []string{"/a,b", "/c"}, r.agent.AllowDirs)
}

func TestPathsAreRelativeToTheFile(t *testing.T) {
	path := writeConfig(t, "node: n1\nservers: a:1\ndata: data\ntls-ca: ca.crt\nallow-dir: [in, /out]\n")
	r := runConfigured(t, map[string]string{"WEIR_CONFIG": "/missing"}, "agent --config "+path)
	require.Equal(t, ExitOK, r.code, r.stderr)
	dir := filepath.Dir(path)
	require.Equal(t, dir+"/data", r.agent.DataDir)
	require.Equal(t, dir+"/ca.crt", r.agent.TLS.CA)
	require.Equal(t, []string{dir + "/in", "/out"}, r.agent.AllowDirs)
}

func TestSupervisedAgentDoesNotReadTheFileAgain(t *testing.T) {
	path := writeConfig(t, "node: n1\nservers: a:1\ndata: /data\nsupervise: true\n")
	r := runConfigured(t, map[string]string{"WEIR_CONFIG": path}, "agent", func() { require.NoError(t, os.Remove(path)) })
	require.Equal(t, ExitOK, r.code, r.stderr)
	require.NoFileExists(t, path)
	require.Equal(t, []string{"a:1"}, r.agent.Servers)
}

func TestSupervisedAgentNamesTheLine(t *testing.T) {
	path := writeConfig(t, "node: n1\nservers: a:1\ndata: /data\nallow-host: '*'\n")
	r := runConfigured(t, nil, "agent --supervise --config "+path)
	require.Equal(t, ExitFailed, r.code)
	require.Contains(t, r.stderr, "allow-host is set in "+path+":4\n")
}

func TestInvalidSettingsNameTheirOrigin(t *testing.T) {
	for line, want := range map[string]string{
		"log-levl: info":          `CONFIG_INVALID.*yaml:5: unknown setting "log-levl"\n  Next step: .*weir server --help`,
		"config: other.yaml":      `yaml:5: unknown setting "config"`,
		"stop-on-stdin-eof: true": `yaml:5: unknown setting`,
		"log-level: loud":         `yaml:5: log-level: "loud" is not one of trace, debug`,
		"timing-multiplier: 010":  `yaml:5: timing-multiplier: "010" is not a decimal integer`,
		"stop-timeout: 10":        `(?s)yaml:5: stop-timeout: .*missing unit`,
		"trailing-logs: 10,000":   `(?s)yaml:5: trailing-logs: .*"10,000"`,
		"disk-reserve: lots":      `yaml:5: disk-reserve: "lots" is not a size`,
		"agent: maybe":            `(?s)yaml:5: agent: .*"maybe"`,
		"cluster: [a, b]":         `yaml:5: cluster is a list\n  Next step: Give one value`,
		"id: s2":                  `CONFIG_INVALID.*yaml:5: id is already set in line 1`,
		"join: nowhere":           `--join "nowhere" is invalid\n  Next step: .*\n  join is set in .*yaml:5\n$`,
	} {
		r := runConfigured(t, nil, "server --config "+writeConfig(t, serverFile+line))
		require.Equal(t, ExitUsage, r.code, line)
		require.Regexp(t, want, r.stderr)
	}
	variables := map[string]string{"WEIR_CONFIG": writeConfig(t, serverFile), "WEIR_PROFILE": "slow"}
	r := runConfigured(t, variables, "server")
	require.Equal(t, ExitUsage, r.code)
	require.Contains(t, r.stderr, `WEIR_PROFILE: profile: "slow" is not one of normal, fast`)
	require.Equal(t, ExitOK, runConfigured(t, variables, "server --help").code)
}

func TestPrintedConfigurationCanBeReadBack(t *testing.T) {
	path := writeConfig(t, serverFile+"disk-reserve: 0\nmin-free-space: 1GB\nagent: yes\nallow-dir: '/a \"b\" #c'\n")
	variables := map[string]string{"WEIR_CONFIG": path, "WEIR_STOP_TIMEOUT": "90s"}
	printed := runConfigured(t, variables, "server --profile fast --print-config")
	require.Nil(t, printed.server)
	require.Contains(t, printed.stdout, "profile: \"fast\" # --profile\nstop-timeout: \"1m30s\" # WEIR_STOP_TIMEOUT\n")
	require.Contains(t, printed.stdout, "id: \"s1\" # "+path+":1\n")

	want := runConfigured(t, variables, "server --profile fast").server
	got := runConfigured(t, nil, "server --config "+writeConfig(t, printed.stdout)).server
	require.NotNil(t, got, printed.stdout)
	got.Log, got.Agent.Log = want.Log, want.Log
	require.Equal(t, want, got)
}

func TestDevClearsTheConfigurationOfItsChildren(t *testing.T) {
	names := []string{"WEIR_CONFIG", "WEIR_TLS_CA", "WEIR_JOIN", "WEIR_SUPERVISE"}
	for _, name := range names {
		t.Setenv(name, "x")
	}
	require.NotNil(t, runIn(t.Context(), shop(), "dev").dev)
	for _, name := range names {
		require.Empty(t, os.Getenv(name), name)
	}
}

func TestPackagedConfigurationFitsTogether(t *testing.T) {
	server := runConfigured(t, nil, "server --config ../../../../deploy/config/server.yaml")
	require.Equal(t, ExitOK, server.code, server.stderr)
	agent := runConfigured(t, nil, "agent --config ../../../../deploy/config/agent.yaml")
	require.Equal(t, ExitOK, agent.code, agent.stderr)
	require.Equal(t, []string{server.server.GRPCAddress}, agent.agent.Servers)
	require.Equal(t, identity.Identity{Name: server.server.ID, Role: identity.Server}.FilesIn(call.PackagedCertificates), server.server.TLS)
	require.Equal(t, identity.Identity{Name: agent.agent.Node, Role: identity.Agent}.FilesIn(call.PackagedCertificates), agent.agent.TLS)
}

func TestAServerWithoutCertificatesNeedsPlaintext(t *testing.T) {
	path := writeConfig(t, strings.TrimSuffix(serverFile, "plaintext: true\n"))
	refused := runConfigured(t, nil, "server --config "+path)
	require.Equal(t, ExitUsage, refused.code)
	require.Nil(t, refused.server)
	require.Regexp(t, "(?s)TLS_REQUIRED.*`plaintext: true` to "+path, refused.stderr)
	require.NotNil(t, runConfigured(t, map[string]string{"WEIR_PLAINTEXT": "true"}, "server --config "+path).server)
}
