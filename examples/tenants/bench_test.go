//go:build full && unix

package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var (
	tenantCount = flag.Int("tenants", 2000, "the number of tenants in the benchmark, of which one in forty has a webhook that hangs")
	idleFor     = flag.Duration("idle", pollEvery, "for how long the benchmark counts the transactions of idle tenants")
)

const (
	// An invoice takes this much longer than it would, so that midnight lasts for most of a phase.
	slowInvoices = `CREATE FUNCTION linger() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(0.05); RETURN NULL; END';
		CREATE TRIGGER linger AFTER INSERT ON invoices FOR EACH ROW EXECUTE FUNCTION linger()`
	transactions = "SELECT xact_commit + xact_rollback FROM pg_stat_database WHERE datname = current_database()"
	// A phase has eventsPerPhase events, which are eventGap apart.
	eventsPerPhase, eventGap = 1500, 10 * time.Millisecond
)

// receiver records how long each event has waited since the time in its payload. It never responds to the payload "hang".
type receiver struct {
	mu      sync.Mutex
	waits   map[int64]float64
	hanging int
}

func (h *receiver) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	var events []event
	_ = json.NewDecoder(r.Body).Decode(&events) // the benchmark notices missing events
	h.mu.Lock()
	if len(events) > 0 && events[0].Payload == "hang" {
		h.hanging++
		h.mu.Unlock()
		<-r.Context().Done()
		return
	}
	defer h.mu.Unlock()
	for _, e := range events {
		sent, _ := strconv.ParseInt(e.Payload, 10, 64)
		h.waits[e.ID] = 1000 * time.Since(time.Unix(0, sent)).Seconds()
	}
}

func (h *receiver) counts() (events, hanging int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.waits), h.hanging
}

// phase gives events to random tenants from the first healthy one on, and returns their waits in milliseconds, sorted.
func (h *receiver) phase(r *rig, firstHealthy, events int, gap time.Duration) (waits []float64) {
	var producers sync.WaitGroup
	for i, tick := 0, time.Tick(gap); i < events; i++ {
		<-tick
		name, now := fmt.Sprint("t", firstHealthy+rand.N(*tenantCount-firstHealthy)), strconv.FormatInt(time.Now().UnixNano(), 10)
		producers.Go(func() { // a slow database must not slow the producer
			if _, err := r.db.Exec("INSERT INTO events (tenant, payload) VALUES ($1, $2)", name, now); err != nil {
				r.t.Error(err)
			}
		})
	}
	producers.Wait()
	r.await("all events arrive", func() bool {
		arrived, _ := h.counts()
		return arrived == events
	})
	h.mu.Lock()
	defer h.mu.Unlock()
	waits = slices.Sorted(maps.Values(h.waits))
	clear(h.waits)
	return waits
}

// BenchmarkTenants runs one worker. Its tenants are idle at first, then have events, and then have those beside hanging webhooks and a midnight.
func BenchmarkTenants(b *testing.B) {
	r, hooks, hanging := newRig(b), &receiver{waits: map[int64]float64{}}, *tenantCount/40
	defer func() {
		require.NoError(b, r.cluster.Signal(os.Interrupt))
		r.cluster.RequireExit(b, 0)
	}()
	r.db.SetMaxOpenConns(8)
	r.db.SetMaxIdleConns(8)
	server := httptest.NewServer(hooks)
	defer server.Close()
	r.exec(slowInvoices)
	r.exec("INSERT INTO tenants (name) SELECT 't' || i FROM generate_series(0, $1 - 1) i", *tenantCount)

	// Periods end at the multiples of their length since 1970, so this one ends just once.
	midnight := time.Now().Add(time.Duration(*tenantCount)*10*time.Millisecond + *idleFor + 35*time.Second).Truncate(time.Second)
	w := r.start("-period", midnight.Sub(time.Unix(0, 0)).String(), "-lease", "10s", "-webhooks", server.URL)
	defer func() { _ = w.Kill() }()
	r.await("all schedules begin", func() bool {
		var n int
		err := r.db.QueryRow("SELECT count(*) FROM weir_shard_cursor WHERE cursor_name = 'job:invoices' AND last_id > 0 AND shard LIKE 't%'").Scan(&n)
		return err == nil && n == *tenantCount
	})
	time.Sleep(3 * time.Second) // the statistics lag

	before := r.number(transactions)
	time.Sleep(*idleFor)
	b.ReportMetric(float64(r.number(transactions)-before)/idleFor.Seconds(), "idle-tx/s")
	idle := hooks.phase(r, hanging, 100, 50*time.Millisecond)
	calm := hooks.phase(r, hanging, eventsPerPhase, eventGap)

	r.exec("INSERT INTO events (tenant, payload) SELECT 't' || i, 'hang' FROM generate_series(0, $1 - 1) i", hanging)
	r.await("the webhooks hang", func() bool {
		_, n := hooks.counts()
		return n >= hanging
	})
	require.Positive(b, time.Until(midnight), "the machine is too busy: midnight has come during an earlier phase")
	time.Sleep(time.Until(midnight))
	troubled := hooks.phase(r, hanging, eventsPerPhase, eventGap)
	r.await("all invoices are written", func() bool { return r.number("SELECT count(*) FROM invoices") == *tenantCount })

	p99 := func(sorted []float64) float64 { return sorted[len(sorted)*99/100] }
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(idle[len(idle)/2], "idle-median-ms")
	b.ReportMetric(idle[len(idle)-1], "idle-max-ms")
	b.ReportMetric(p99(calm), "calm-p99-ms")
	b.ReportMetric(p99(troubled), "troubled-p99-ms")
	b.ReportMetric(p99(troubled)/p99(calm), "p99-ratio")
}
