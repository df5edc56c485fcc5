//go:build nightly

package replication

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/process"
)

// member is one of two servers that take turns as the primary.
type member struct {
	*db
	dir string
}

// serverPair is a PostgreSQL 18 primary with a synchronized standby.
type serverPair struct {
	tools            *standby
	primary, standby member
}

func newServerPair(t *testing.T) *serverPair {
	first, server := crashableServer(t, postgres18)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	second := first.at
	second.Port = listener.Addr().(*net.TCPAddr).Port
	require.NoError(t, listener.Close())
	p := &serverPair{tools: planStandby(t, server), primary: member{first, filepath.Join(server.Folder, "data")}}
	p.standby = member{open(t, postgres18, second), p.tools.dir}
	first.exec(t, "ALTER SYSTEM SET hot_standby_feedback = on", "ALTER SYSTEM SET sync_replication_slots = on")
	// A connection to a stopped server would fail the first query after its restart.
	p.primary.pool.SetMaxIdleConns(0)
	p.standby.pool.SetMaxIdleConns(0)
	return p
}

// attachStandby builds the standby from a new base backup.
func (p *serverPair) attachStandby(t *testing.T) {
	require.NoError(t, os.RemoveAll(p.standby.dir))
	p.primary.exec(t, "SELECT pg_create_physical_replication_slot('standby', true)",
		"ALTER SYSTEM SET synchronized_standby_slots = 'standby'", "SELECT pg_reload_conf()")
	p.tools.run(t, p.tools.program(t, "pg_basebackup"), "-d", p.primary.uri, "-D", p.standby.dir, "-S", "standby", "-R", "-c", "fast", "--no-sync")
	args := slices.Concat(p.tools.args, []string{"-D", p.standby.dir, "-p", strconv.Itoa(p.standby.at.Port)})
	runInBackground(t, p.tools.command(p.tools.program(t, "postgres"), args...))
	p.standby.await(t, "SELECT status FROM pg_stat_wal_receiver", "streaming")
}

// awaitAnchor waits until the standby could take over. The statements shorten PostgreSQL's own intervals of up to 30 s.
func (p *serverPair) awaitAnchor(t *testing.T) {
	eventually(t, waitLimit, func() error {
		p.primary.exec(t, "SELECT pg_log_standby_snapshot()")
		p.standby.exec(t, "SELECT pg_reload_conf()")
		const query = "SELECT count(*) FROM pg_replication_slots WHERE synced AND NOT temporary AND invalidation_reason IS NULL"
		if n := p.standby.value(t, query); n != "1" {
			return fmt.Errorf("the standby has %s synchronized slots", n)
		}
		return nil
	})
}

// failOver stops the primary in one of pg_ctl's modes, and promotes the standby after the outage.
func (p *serverPair) failOver(t *testing.T, mode string, outage time.Duration) {
	p.tools.run(t, p.tools.program(t, "pg_ctl"), "stop", "-D", p.primary.dir, "-m", mode)
	time.Sleep(outage)
	p.standby.exec(t, "SELECT pg_promote()")
	p.primary, p.standby = p.standby, p.primary
}

// outrunStandby disconnects the standby, and leaves Weir time to write what it then must not.
func (p *serverPair) outrunStandby(t *testing.T) {
	p.standby.exec(t, "ALTER SYSTEM SET primary_conninfo = ''", "SELECT pg_reload_conf()")
	p.primary.await(t, "SELECT active FROM pg_replication_slots WHERE slot_name = 'standby'", "false")
	p.primary.exec(t, "INSERT INTO pgbench_tellers VALUES (99, 1, 0)")
	time.Sleep(time.Second)
}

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
		p.failOver(t, mode, 0)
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

// TestTimeToResumeAfterAFailover prints how long the first row of the new primary takes to reach the sink.
func TestTimeToResumeAfterAFailover(t *testing.T) {
	c, p := ownCluster(t, process.Weir(t), "WEIR_REPLAY_WINDOW=1s"), newServerPair(t)
	c.install(t, p.primary.db).exec(t, orders)
	p.attachStandby(t)
	both := *p.primary.db
	both.uri = fmt.Sprintf("postgres://%s@%s,%s/app?sslmode=disable", both.at.User, p.standby.at.Address(), p.primary.at.Address())
	f := c.create(t, &both, newDB(t, postgres), "--table", "orders")
	f.awaitWatermark(t)
	for round, outage := range []time.Duration{40 * time.Second, 5 * time.Second, 0} {
		p.awaitAnchor(t)
		p.failOver(t, "immediate", outage)
		began := time.Now()
		f.source = p.primary.db
		f.source.exec(t, "SET synchronous_commit = local", fmt.Sprintf("INSERT INTO orders VALUES (%d)", 10+round),
			"ALTER SYSTEM RESET synchronized_standby_slots", "SELECT pg_reload_conf()")
		for f.sink.value(t, "SELECT count(*) FROM orders") != strconv.Itoa(3+round) {
			require.Less(t, time.Since(began), waitLimit)
			time.Sleep(20 * time.Millisecond)
		}
		t.Logf("after an outage of %v, replication resumed in %v", outage, time.Since(began).Round(10*time.Millisecond))
		p.attachStandby(t)
		f.awaitWatermark(t)
	}
	f.requireEqualAfterWait(t)
}

// TestFailoverWithACopiedSlotIsFollowed promotes a standby of PostgreSQL 15 that has the slot and all that is at the sink.
func TestFailoverWithACopiedSlotIsFollowed(t *testing.T) {
	t.Parallel()
	c := sharedCluster(t)
	source, primary := crashableServer(t, postgres15)
	c.install(t, source).exec(t, orders)
	f := c.create(t, source, newDB(t, sqlite), "--table", "orders")
	f.awaitEqual(t, "orders")
	f.pause(t)
	source.exec(t, "INSERT INTO orders VALUES (3, 'before the fork')")
	slot, state := readAnchor(t, source, primary)
	next := takeStandby(t, primary, source.at.User)
	next.addSlot(t, slot, state)
	const slotWAL = "SELECT pg_walfile_name(restart_lsn) FROM pg_replication_slots WHERE NOT temporary" // it precedes the base backup
	next.run(t, "cp", filepath.Join(primary.Folder, "data", "pg_wal", source.value(t, slotWAL)), filepath.Join(next.dir, "pg_wal"))
	require.NoError(t, primary.Stop())
	next.promote(t, source)
	f.removeLater(t) // while the promoted server still runs
	source.exec(t, "INSERT INTO orders VALUES (4, 'after the fork')")
	f.run(t, "changefeed", "resume", f.name)
	f.awaitEqual(t, "orders")
	require.Equal(t, "0", f.sink.value(t, "SELECT count(*) FROM weir_ddl"), "every new copy begins with a barrier")
}
