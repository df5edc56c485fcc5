package metrics

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/weir-project/weir/internal/testing/doctest"
	"github.com/weir-project/weir/shards"
)

func TestReferenceOfMetrics(t *testing.T) {
	page := "[Monitoring](../operate/monitoring.md#metrics) says how to collect these metrics, and which values are suspect.\n" +
		"\n## Workers\n\nEach has the labels `group` and `node`, which is the worker's name.\n" + doctest.Heading("metric", "type", "meaning")
	scrape := httptest.NewRecorder()
	shards.DefaultProcess.ServeHTTP(scrape, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", http.NoBody))
	for _, m := range regexp.MustCompile(`# HELP (\S+) (.*)\n# TYPE \S+ (.*)`).FindAllStringSubmatch(scrape.Body.String(), -1) {
		page += doctest.Row("`"+m[1]+"`", m[3], doctest.Prose(m[2]))
	}

	families := allFamilies(t)
	for _, section := range [][2]string{
		{"Groups, at the leader", "weir_group_"},
		{"Changefeeds, at the leader", "weir_changefeed_"},
		{"The leader", "weir_leader_"},
		{"Servers", "weir_server_"},
		{"Agents", "weir_node_"},
		{"Other", ""},
	} {
		page += "\n## " + section[0] + "\n" + doctest.Heading("metric", "type", "meaning")
		for i, f := range families {
			if f == nil || !strings.HasPrefix(f.GetName(), section[1]) {
				continue
			}
			var labels []string
			for _, label := range f.GetMetric()[0].GetLabel() {
				labels = append(labels, label.GetName())
			}
			name := f.GetName()
			if len(labels) > 0 {
				name += "{" + strings.Join(labels, ", ") + "}"
			}
			page += doctest.Row("`"+name+"`", strings.ToLower(f.GetType().String()), doctest.Prose(f.GetHelp()))
			families[i] = nil
		}
	}
	doctest.RequireGenerated(t, "../../docs/reference/metrics.md", "Metrics", page)
}
