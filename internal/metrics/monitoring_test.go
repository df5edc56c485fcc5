package metrics

import (
	"encoding/json"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

const (
	monitoringDir = "../../deploy/monitoring/"
	docsDir       = "../../docs/"
)

func readText(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(text)
}

type alertRule struct {
	Alert, Expr string
	Annotations map[string]string
}

func alertRules(t *testing.T) (rules []alertRule) {
	t.Helper()
	var file struct{ Groups []struct{ Rules []alertRule } }
	require.NoError(t, yaml.Unmarshal([]byte(readText(t, monitoringDir+"alerts.yaml")), &file))
	for _, group := range file.Groups {
		rules = append(rules, group.Rules...)
	}
	require.NotEmpty(t, rules)
	return rules
}

// dashboardQueries returns the PromQL of the panels and variables, with Grafana's variables filled in.
func dashboardQueries(t *testing.T) (queries []string) {
	t.Helper()
	var dashboard struct {
		Panels     []struct{ Targets []struct{ Expr string } }
		Templating struct{ List []struct{ Query string } }
	}
	text := strings.NewReplacer("$__rate_interval", "1m", "$job", "weir", "$changefeed", ".*").Replace(readText(t, monitoringDir+"dashboard.json"))
	require.NoError(t, json.Unmarshal([]byte(text), &dashboard))
	for _, panel := range dashboard.Panels {
		for _, target := range panel.Targets {
			queries = append(queries, target.Expr)
		}
	}
	require.NotEmpty(t, queries)
	for _, variable := range dashboard.Templating.List {
		if match := regexp.MustCompile(`^label_values\((.*), (\w+)\)$`).FindStringSubmatch(variable.Query); match != nil {
			queries = append(queries, "count by ("+match[2]+") ("+match[1]+")")
		}
	}
	return queries
}

// A misspelt metric, label or label value is valid PromQL, and would silence its alert or empty its panel.
func TestAlertsAndDashboardUseExistingMetrics(t *testing.T) {
	exported := gathered(t)
	exported["weir_server_disk_write_seconds_bucket"] = exported["weir_server_disk_write_seconds"]
	const since = "weir_changefeed_health_since_timestamp_seconds" // has a sample only for the current state
	require.NotEmpty(t, exported[since])
	exported[since] = append(exported[since], exported["weir_changefeed_health"]...)
	queries := dashboardQueries(t)
	for _, rule := range alertRules(t) {
		queries = append(queries, rule.Expr)
	}
	for _, query := range queries {
		for _, selector := range regexp.MustCompile(`(weir_\w+)(?:\{(.*?)\})?`).FindAllStringSubmatch(query, -1) {
			samples := exported[selector[1]]
			require.NotEmpty(t, samples, "%s does not exist: %s", selector[1], query)
			for _, matcher := range regexp.MustCompile(`(\w+)(=~?|![=~])"(.*?)"`).FindAllStringSubmatch(selector[2], -1) {
				values := []string{".*"}
				if matcher[2][0] == '=' {
					values = strings.Split(matcher[3], "|")
				}
				for _, value := range values {
					found := slices.ContainsFunc(samples, regexp.MustCompile(`\b`+matcher[1]+"="+value+" ").MatchString)
					require.True(t, found || matcher[1] == "job", "%s has no %s=%s: %s", selector[1], matcher[1], value, query)
				}
			}
		}
	}
}

func TestEveryAlertHasARunbookEntryAndATest(t *testing.T) {
	runbook, tests := readText(t, docsDir+"operate/alerts.md"), readText(t, monitoringDir+"alerts_test.yaml")
	rules := alertRules(t)
	for _, rule := range rules {
		require.Equal(t, "https://github.com/weir-project/weir/blob/main/docs/operate/alerts.md#"+strings.ToLower(rule.Alert), rule.Annotations["runbook_url"])
		require.Contains(t, runbook, "\n## "+rule.Alert+"\n")
		require.Contains(t, tests, `alertname="`+rule.Alert+`"`)
	}
	require.Equal(t, len(rules), strings.Count(runbook, "\n## Weir"), "an entry has no alert")
}
