//go:build nightly

package operations

import (
	"crypto/tls"
	"database/sql"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	serverMetrics, agentMetrics = "192.0.2.1:7441", "127.0.0.1:7442"
	// settledAfter is how long a healthy cluster grows. It remembers requests for an hour, and the workload fills its other buffers sooner.
	settledAfter = time.Hour
	mebibyte     = 1 << 20
)

// allowances are the rises per hour that do not count as a leak, by the kind of measure. A server's history takes about 1 MiB an hour
// until it reaches its limit, and a Go process keeps twice its heap.
var allowances = map[string]float64{"heap MiB": 2, "resident MiB": 4, "goroutines": 5, "threads": 5, "files": 5, "series": 5, "rows": 30}

// soakMeter samples what could grow in the processes that are never restarted, and in Weir's tables.
type soakMeter struct {
	t         *testing.T
	client    *http.Client
	databases map[string]*sql.DB
	samples   map[measure][]sample
}

type measure struct{ subject, kind string }

func newSoakMeter(c *testCluster, databases map[string]*sql.DB) *soakMeter {
	files := c.tls("admin.operator")
	certificate, err := tls.LoadX509KeyPair(files.Cert, files.Key)
	require.NoError(c.t, err)
	// The test's network has no other hosts, so it need not check their names.
	transport := &http.Transport{TLSClientConfig: &tls.Config{Certificates: []tls.Certificate{certificate}, InsecureSkipVerify: true}}
	return &soakMeter{t: c.t, client: &http.Client{Transport: transport, Timeout: 30 * time.Second}, databases: databases, samples: map[measure][]sample{}}
}

func (m *soakMeter) get(url string) string {
	response, err := m.client.Get(url)
	if err != nil { // this is not the test's goroutine, which alone may stop the test
		m.t.Error(err)
		return ""
	}
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(response.Body)
	assert.True(m.t, err == nil && response.StatusCode == http.StatusOK, "%s: %s, %v", url, response.Status, err)
	return string(body)
}

// scrape returns the series of a page in the format of Prometheus.
func (m *soakMeter) scrape(url string) map[string]float64 {
	series := map[string]float64{}
	for line := range strings.Lines(m.get(url)) {
		if at := strings.LastIndexByte(line, ' '); line[0] != '#' && at > 0 {
			series[line[:at]], _ = strconv.ParseFloat(strings.TrimSpace(line[at:]), 64)
		}
	}
	return series
}

func (m *soakMeter) sample(at time.Duration) {
	add := func(subject, kind string, value float64) {
		m.samples[measure{subject, kind}] = append(m.samples[measure{subject, kind}], sample{at, value})
	}
	addProcess := func(subject, runtime, metrics string) {
		series := m.scrape(runtime)
		for name, kind := range map[string]string{"go_memstats_heap_alloc_bytes": "heap MiB", "process_resident_memory_bytes": "resident MiB"} {
			if value, found := series[name]; found {
				add(subject, kind, value/mebibyte)
			}
		}
		for name, kind := range map[string]string{"go_goroutines": "goroutines", "python_threads": "threads", "process_open_fds": "files"} {
			if value, found := series[name]; found {
				add(subject, kind, value)
			}
		}
		add(subject, "series", float64(len(m.scrape(metrics))))
	}
	for subject, address := range map[string]string{"leader": serverMetrics, "agent": agentMetrics} {
		// The request collects the garbage, and "go tool pprof -base" finds a leak in two of the profiles, which a failed run keeps.
		profile := m.get("https://" + address + "/debug/pprof/heap?gc=1")
		if err := os.WriteFile(workPath(fmt.Sprintf("%s-%03.0fm.heap", subject, at.Minutes())), []byte(profile), 0o600); err != nil {
			m.t.Error(err)
		}
		addProcess(subject, "https://"+address+"/metrics", "https://"+address+"/metrics")
	}
	for i, language := range languages {
		addProcess(language+" worker", fmt.Sprint("http://127.0.0.1:", anchorPort(i)+1), fmt.Sprint("http://127.0.0.1:", anchorPort(i), "/metrics"))
	}
	for name, db := range m.databases {
		for _, table := range column(m.t, db, `SELECT tablename FROM pg_tables WHERE tablename LIKE 'weir\_%' AND tablename NOT LIKE 'weir\_copy\_%'`) {
			rows, _ := strconv.ParseFloat(column(m.t, db, "SELECT count(*) FROM "+table)[0], 64)
			add(name+" "+table, "rows", rows)
		}
	}
}

// judge prints the slopes of the run's second half. They count only if the cluster had settled by then.
func (m *soakMeter) judge(duration time.Duration) {
	count(m.t, "measures", len(m.samples), 25)
	for _, of := range slices.SortedFunc(maps.Keys(m.samples), func(a, b measure) int { return strings.Compare(a.subject+a.kind, b.subject+b.kind) }) {
		late := slices.DeleteFunc(m.samples[of], func(s sample) bool { return s.at < duration/2 })
		require.GreaterOrEqual(m.t, len(late), 60, of)
		perHour, steady := growth(late)
		m.t.Logf("%-28s %-13s %9.1f at the end, %+8.1f an hour", of.subject, of.kind, late[len(late)-1].value, perHour)
		if steady && perHour > allowances[of.kind] && duration/2 >= settledAfter {
			m.t.Errorf("the %s of %s keep growing, by more than %v an hour", of.kind, of.subject, allowances[of.kind])
		}
	}
}
