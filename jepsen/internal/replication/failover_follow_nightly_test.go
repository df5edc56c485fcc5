//go:build nightly

package replication

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/process"
)

// TestFailoverIsFollowed alternates crashes and planned switchovers under pgbench. Before every other crash, the primary
// commits transactions that its standby never gets.
func TestFailoverIsFollowed(t *testing.T) {
	t.Parallel()
	// A new standby can synchronize the anchor only once that has passed the base backup.
	c := ownCluster(t, process.Weir(t), "WEIR_REPLAY_WINDOW=1s")
	p := newServerPair(t)
	pgbench := p.tools.program(t, "pgbench")
	p.tools.run(t, pgbench, "-i", p.primary.uri)
	c.install(t, p.primary.db).exec(t, "ALTER TABLE pgbench_history ADD id bigserial PRIMARY KEY",
		"CREATE ROLE reader LOGIN REPLICATION IN ROLE pg_read_all_data")
	p.attachStandby(t)
	both := *p.primary.db
	both.uri = fmt.Sprintf("postgres://reader@%s,%s/app?sslmode=disable", p.standby.at.Address(), p.primary.at.Address())
	f := c.create(t, &both, newDB(t, postgres), tableFlags("pgbench_accounts", "pgbench_branches", "pgbench_history", "pgbench_tellers,at=5")...)
	load := func() (stop func()) {
		return runInBackground(t, p.tools.command(pgbench, "-n", "-c", "2", "-R", "100", "-T", "600", p.primary.uri))
	}
	stop := load()
	f.awaitWatermark(t)
	for round := range 20 {
		p.awaitAnchor(t)
		if round%4 == 0 {
			p.outrunStandby(t)
		}
		if round == 4 {
			f.awaitHealthReason(t, "retrying", "STANDBY_BEHIND")
		}
		mode, began := []string{"immediate", "fast"}[round%2], time.Now()
		p.failOver(t, mode)
		stop()
		stop, f.source = load(), p.primary.db
		p.attachStandby(t)
		f.awaitWatermark(t)
		t.Logf("round %d, %s shutdown: caught up after %v, with %s transactions", round, mode, time.Since(began).Round(time.Millisecond),
			f.sink.value(t, "SELECT count(*) FROM pgbench_history"))
		require.Contains(t, f.run(t, "changefeed", "verify", f.name), "4 equal")
		require.Equal(t, "0", f.sink.value(t, "SELECT count(*) FROM weir_ddl"), "every new copy begins with a barrier")
	}
	stop()
	require.NotEqual(t, "0", f.sink.value(t, "SELECT count(*) FROM pgbench_history"))
	f.awaitEqual(t)
	f.awaitHealthReason(t, "ok", "")
}
