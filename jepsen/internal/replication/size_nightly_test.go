//go:build nightly

package replication

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

func TestOversizedRowSkipsItsTable(t *testing.T) {
	const huge = " VALUES (1, repeat(repeat('x', 1 << 20), 520))"
	c, source := isolated(t, postgres15, orders, "CREATE TABLE copied (id int PRIMARY KEY, v text)",
		"CREATE TABLE streamed (LIKE copied INCLUDING ALL)", "INSERT INTO copied"+huge)
	for _, agent := range c.Agents {
		require.NoError(t, unix.Prlimit(agent.PID(), unix.RLIMIT_DATA, &unix.Rlimit{Cur: memoryLimit << 20, Max: memoryLimit << 20}, nil))
	}
	f := c.create(t, source, newDB(t, postgres), "--table", "public.*")
	f.awaitWatermark(t)
	source.exec(t, "INSERT INTO streamed"+huge, "INSERT INTO orders VALUES (3, 'later')")
	began := time.Now()
	skips := []skipped{f.awaitSkipped(t, "copied"), f.awaitSkipped(t, "streamed")}
	f.awaitEqual(t, "orders")
	t.Logf("%s after %v; peak agent memory %d MiB", skips[1].Reason, time.Since(began).Round(time.Second), c.notePeak(t))

	source.exec(t, "UPDATE copied SET v = 'short'; UPDATE streamed SET v = 'short'")
	for _, skip := range skips {
		f.follow(t, f.commandFor(t, skip))
	}
	f.awaitEqual(t)
}
