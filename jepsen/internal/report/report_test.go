package report_test

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/report"
)

// written renders a run. Set WEIR_PAGES to a directory to keep the pages.
func written(t testing.TB, r *report.Run) string {
	t.Helper()
	var page bytes.Buffer
	require.NoError(t, report.Write(&page, r))
	if dir := os.Getenv("WEIR_PAGES"); dir != "" {
		require.NoError(t, os.WriteFile(filepath.Join(dir, t.Name()+".html"), page.Bytes(), 0o600))
	}
	return page.String()
}

// drawn is the timeline data embedded in a page.
type drawn struct {
	From, To int64
	Marks    []struct {
		At     int64
		Broken bool
	}
	Faults      []struct{ Kind, Text string }
	Dispatchers []struct {
		ID       uint64
		Calls    []int64
		Overlaps []int64
	}
}

func dataOf(t testing.TB, page string) (d drawn) {
	t.Helper()
	found := regexp.MustCompile(`(?s)<script type="application/json">(.*?)</script>`).FindStringSubmatch(page)
	require.Len(t, found, 2)
	require.NoError(t, json.Unmarshal([]byte(found[1]), &d))
	return d
}

func TestAPageOfTenMinutesStaysSmall(t *testing.T) {
	r := longRun()
	require.Greater(t, len(r.Agents.Calls), 300_000)
	page := written(t, r)
	require.Less(t, len(page), 10<<20)
	require.Contains(t, page, "No violations")
	calls := int64(0)
	for _, d := range dataOf(t, page).Dispatchers {
		for i := 3; i < len(d.Calls); i += 4 {
			calls += d.Calls[i]
		}
	}
	require.EqualValues(t, len(r.Agents.Calls), calls, "calls are aggregated, never dropped")
}

func TestAFailedRunOpensAtItsFirstViolation(t *testing.T) {
	m := twentySeconds()
	m.overlapping = true
	page := written(t, m.build())
	require.Contains(t, page, "3 violations")
	require.Contains(t, page, "Events around the violation")
	require.Contains(t, page, "REJECTED")
	d := dataOf(t, page)
	require.True(t, d.Marks[0].Broken)
	require.Less(t, d.From, d.Marks[0].At)
	require.Greater(t, d.To, d.Marks[0].At)
	require.Less(t, d.To-d.From, int64(5*time.Second/time.Microsecond))
	require.EqualValues(t, 5, d.Dispatchers[0].ID, "the dispatcher with two writers comes first")
	require.NotEmpty(t, d.Dispatchers[0].Overlaps)
}

func TestAViolationIsLocatedByItsRequest(t *testing.T) {
	r := twentySeconds().build()
	r.Summary.Reports = append(r.Summary.Reports, &checker.Report{
		Check: "each request takes effect once", Looked: 1, Count: 1, Violations: []string{"request r-2000 got two verdicts: ok, and rejected"},
	})
	page := written(t, r)
	d := dataOf(t, page)
	require.Len(t, d.Marks, 1)
	require.InDelta(t, 10e6, d.Marks[0].At, 1e5, "request 2,000 of 4,000 in 20 seconds")
	require.Contains(t, page, "(request r-2000)")
}

func TestASavedRunRendersTheSamePage(t *testing.T) {
	m := twentySeconds()
	m.overlapping = true
	r := m.build()
	dir := save(t, r)
	path, err := report.Page(dir)
	require.NoError(t, err)
	read, err := report.Read(dir)
	require.NoError(t, err)
	r.Begin, r.End = read.Begin, read.End
	page, err := os.ReadFile(path)
	require.NoError(t, err)
	require.True(t, written(t, r) == string(page), //nolint:testifylint // the difference of two pages cannot be printed
		"the page of the saved run differs from that of the original")
}

func TestRunTextIsEscaped(t *testing.T) {
	r := twentySeconds().build()
	evil := `</script><script>alert("x")</script>`
	r.Faults[0].Detail = evil
	r.Summary.Violations = []string{evil}
	page := written(t, r)
	require.NotContains(t, page, evil)
	require.Contains(t, dataOf(t, page).Faults[0].Text, evil)
}

func TestPagesNeedNoNetwork(t *testing.T) {
	page := written(t, twentySeconds().build())
	require.NotRegexp(t, `(?i)(src|href)\s*=\s*"(https?:)?//|@import|url\(`, page)
}

func TestEveryCheckerHasAProperty(t *testing.T) {
	sources, err := filepath.Glob("../checker/*.go")
	require.NoError(t, err)
	names := regexp.MustCompile(`Report\{Check: "([^"]+)"`)
	found := 0
	for _, path := range sources {
		source, err := os.ReadFile(path)
		require.NoError(t, err)
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		for _, m := range names.FindAllSubmatch(source, -1) {
			found++
			require.Contains(t, report.Properties(), string(m[1]), "properties.go must describe this checker of %s", path)
		}
	}
	require.Greater(t, found, 10)
}
