//go:build full

package replication

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/process"
)

func (f *feed) awaitHealthReason(t *testing.T, health, reason string) {
	t.Helper()
	eventually(t, waitLimit, func() error {
		var s struct {
			Health string
			Reason string `json:"health_reason"`
		}
		f.read(t, &s, "changefeed", "get", f.name)
		if s.Health != health || s.Reason != reason {
			return fmt.Errorf("health is %s (%s), want %s (%s)", s.Health, s.Reason, health, reason)
		}
		return nil
	})
}

func TestScheduledVerificationReportsADifferenceUntilItIsRepaired(t *testing.T) {
	t.Parallel()
	c := ownCluster(t, process.Weir(t))
	source, sink := c.install(t, newDB(t, postgres15)), newDB(t, sqlite)
	source.exec(t, "CREATE TABLE a (id int PRIMARY KEY, v text)", "INSERT INTO a VALUES (1, 'x'), (2, 'y')")
	f := c.create(t, source, sink, "--table", "a", "--verify-every", "1s")
	f.wait(t)
	f.awaitHealthReason(t, "ok", "")
	sink.exec(t, "DELETE FROM a WHERE id = 1") // not the last row, which Weir would repair by itself
	f.awaitHealthReason(t, "degraded", "REPLICA_DIFFERS")
	require.Contains(t, c.run(t, "cluster", "concerns"), "weir changefeed verify "+f.name+" --table public.a")

	// No further verification runs, so the new leader can know of the difference only from the log. A rename keeps it too.
	c.run(t, "changefeed", "update", f.name, "--verify-every", "24h")
	_, err := c.Servers[0].Kill()
	require.NoError(t, err)
	require.NoError(t, c.Servers[0].Start())
	source.exec(t, "ALTER TABLE a RENAME TO b")
	f.wait(t)
	f.awaitHealthReason(t, "degraded", "REPLICA_DIFFERS")
	require.Contains(t, c.run(t, "changefeed", "get", f.name), "24h")

	f.requireVerified(t, "--repair")
	f.awaitHealthReason(t, "ok", "")
	require.NoError(t, compare(source, sink))
}
