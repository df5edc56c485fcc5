//go:build full

package metrics

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/weir-project/weir/internal/testing/testenv"
)

func TestPromtoolAcceptsAlertsAndDashboard(t *testing.T) {
	testenv.Program(t, "promtool")
	// The test cache does not see the files that promtool reads. Listing their directory makes the result depend on them.
	_, err := os.ReadDir(monitoringDir)
	require.NoError(t, err)
	var rules []map[string]string
	for _, query := range dashboardQueries(t) {
		rules = append(rules, map[string]string{"record": "panel", "expr": query})
	}
	text, err := yaml.Marshal(map[string]any{"groups": []any{map[string]any{"name": "dashboard", "rules": rules}}})
	require.NoError(t, err)
	panels := filepath.Join(t.TempDir(), "panels.yaml")
	require.NoError(t, os.WriteFile(panels, text, 0o600))
	for _, args := range [][]string{
		{"check", "config", monitoringDir + "prometheus.yaml"},
		{"test", "rules", monitoringDir + "alerts_test.yaml"},
		{"check", "rules", "--lint=none", panels},
	} {
		out, err := exec.Command("promtool", args...).CombinedOutput()
		require.NoError(t, err, "%s", out)
	}
}
