package results

import (
	"encoding/json"
	"encoding/xml"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func record(r *Report, spec Spec, side Side, values ...float64) {
	for _, v := range values {
		r.Record(spec, side, v)
	}
}

func TestTableComparesMediansWithTargets(t *testing.T) {
	r := New("speed", "etcd")
	rate, cost := Spec{Name: "rate", Unit: "1/s", Target: 2}, Spec{Name: "cost", Unit: "ms", LowerIsBetter: true, Target: 0.5}
	record(r, rate, Weir, 9000, 1000, 3000)
	record(r, rate, Baseline, 1000, 2000)
	record(r, cost, Weir, 3)
	record(r, cost, Baseline, 4)
	record(r, Spec{Name: "idle", Unit: "%", LowerIsBetter: true, Target: 2}, Weir, 1.234)
	assert.Equal(t, `| figure | Weir | etcd | ratio | target |
| --- | --- | --- | --- | --- |
| rate, 1/s | 3,000 (1,000–9,000) | 1,500 (1,000–2,000) | 2 | ≥ 2× |
| cost, ms | 3 (3–3) | 4 (4–4) | 0.75 | ≤ 0.5×, **missed** |
| idle, % | 1.23 (1.23–1.23) |  |  | ≤ 2 |
`, r.Table())
}

func TestPublishReplacesOnlyWhatWasMeasured(t *testing.T) {
	docs := t.TempDir()
	page := filepath.Join(docs, "performance.md")
	require.NoError(t, os.WriteFile(page, []byte("before\n<!-- speed -->\nstale\n<!-- /speed -->\nafter\n"), 0o600))
	first, second := New("speed", "etcd"), New("speed", "etcd")
	record(first, Spec{Name: "kept"}, Weir, 11)
	record(first, Spec{Name: "a < b"}, Weir, 22)
	record(second, Spec{Name: "a < b"}, Weir, 33)
	record(second, Spec{Name: "a < b"}, Baseline, 3)
	require.NoError(t, first.Publish(docs))
	require.NoError(t, second.Publish(docs))

	text, err := os.ReadFile(page)
	require.NoError(t, err)
	assert.Regexp(t, `(?s)^before\n<!-- speed -->.*\| 11 .*\| 33 .*<!-- /speed -->\nafter\n$`, string(text))
	assert.NotRegexp(t, `stale|target|\| 22 `, string(text))
	plot, err := os.ReadFile(filepath.Join(docs, "performance", "speed.svg"))
	require.NoError(t, err)
	var svg struct {
		Text []string `xml:"text"`
	}
	require.NoError(t, xml.Unmarshal(plot, &svg))
	assert.Contains(t, svg.Text, "a < b")

	require.ErrorContains(t, New("rows", "PostgreSQL").Publish(docs), "<!-- rows -->")
}

// Other pages quote these tables, so an edit by hand would spread.
func TestTheManualShowsTheStoredRounds(t *testing.T) {
	const docs = "../../../docs/internals/"
	page, err := os.ReadFile(docs + "performance.md")
	require.NoError(t, err)
	for _, name := range []string{"speed", "rows"} {
		data, err := os.ReadFile(docs + "performance/" + name + ".json")
		require.NoError(t, err)
		var stored Report
		require.NoError(t, json.Unmarshal(data, &stored))
		assert.Contains(t, string(page), stored.table(false))
	}
}
