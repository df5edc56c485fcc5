//go:build full && unix

package main

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardpgx"
	"github.com/weir-project/weir/shards/shardstest"
)

// The handler runs against a real database and a cluster in memory, whose test moves the clock of the schedules.
func TestEachTenantIsBilledAtItsOwnMidnightForAYear(t *testing.T) {
	r := newDatabase(t)
	db, err := shardpgx.Open(r.url)
	require.NoError(t, err)
	t.Cleanup(func() { _ = db.Close() })
	r.exec(`INSERT INTO tenants (name, zone, signed_up) VALUES
		('kolkata', 'Asia/Kolkata', '2024-01-15Z'), ('santiago', 'America/Santiago', '2024-01-15Z'), ('kiritimati', 'Pacific/Kiritimati', '2024-01-15Z')`)
	// At 20:00 UTC on the last day of a month, the next month has begun in Kolkata and Kiritimati.
	r.exec(`INSERT INTO events (tenant, payload, created) SELECT name, 'x', month AT TIME ZONE 'UTC' - interval '4 h'
		FROM tenants, generate_series(timestamp '2024-02-01', '2025-01-01', '1 month') month`)
	webhooks := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(webhooks.Close)

	names, now := []string{"kolkata", "santiago", "kiritimati"}, time.Date(2024, time.January, 15, 0, 0, 0, 0, time.UTC)
	cluster := shardstest.New(t)
	cluster.CreateGroup(group, names...)
	cluster.SetTime(now)
	cluster.Start(shards.Config{Group: group}, (&service{db: db, webhooks: webhooks.URL}).handle)
	r.await("all events are delivered", func() bool { return r.number("SELECT count(*) FROM events WHERE NOT delivered") == 0 })
	for month := 1; month <= 12; month++ {
		cluster.SetTime(now.AddDate(0, month, 0))
		for _, name := range names {
			cluster.AwaitSchedule(group, name, "invoices")
		}
		require.Equal(t, 3*month, r.number("SELECT count(*) FROM invoices"))
	}

	const invoices = "SELECT count(DISTINCT (tenant, period_end)) FROM invoices JOIN tenants ON name = tenant WHERE "
	require.Equal(t, 36, r.number(invoices+"period_end = date_trunc('month', period_end, zone)"))
	require.Equal(t, 12, r.number(invoices+"name = 'santiago' AND events = 1"))
	require.Equal(t, 22, r.number(invoices+"name <> 'santiago' AND events = 1 AND period_start > signed_up"))
}
