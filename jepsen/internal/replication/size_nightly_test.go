//go:build nightly

package replication

import (
	"fmt"
	"strconv"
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

func TestLargeValue(t *testing.T) {
	const megabytes = 200
	insert := func(id int) string {
		return fmt.Sprintf("INSERT INTO files VALUES (%d, convert_to(repeat(md5('%[1]d'), %d), 'UTF8'))", id, megabytes*1_000_000/32)
	}
	c, source := isolated(t, postgres15, orders, "CREATE TABLE files (id int PRIMARY KEY, body bytea)", insert(1))
	f := c.create(t, source, newDB(t, postgres), "--table", "files", "--table", "orders")
	const digest = "SELECT string_agg(id || ' ' || md5(body), ', ' ORDER BY id) FROM files"
	f.awaitWatermark(t)
	source.exec(t, insert(2), "INSERT INTO orders VALUES (3, 'later')")
	f.awaitWatermark(t)
	source.exec(t, insert(3))
	c.crash(t, f.owner(t, "files").Node)
	f.awaitWatermark(t)
	require.Equal(t, source.value(t, digest), f.sink.value(t, digest))
	f.awaitEqual(t, "orders")
	t.Logf("values of %d MB; peak agent memory %d MiB", megabytes, c.notePeak(t))
}

func TestLargeTransaction(t *testing.T) {
	const rows = 10_000_000
	c, source := isolated(t, postgres18, "CREATE TABLE narrow (id int PRIMARY KEY, v int)")
	sink := newDB(t, postgres)
	f := c.create(t, source, sink, "--table", fmt.Sprintf("narrow,at=%d", rows/2+1))
	f.awaitWatermark(t) // a copy, unlike the stream, may split a transaction
	release := obstacle(t, sink, "narrow", rows/10)
	source.exec(t, fmt.Sprintf("INSERT INTO narrow SELECT n, -n FROM generate_series(1, %d) n", rows))
	began, crashed := time.Now(), false
	eventually(t, 10*waitLimit, func() error {
		if !crashed && sink.value(t, blockedWriters) == "1" { // the first span is in the middle of the transaction
			c.crash(t, f.owner(t, "narrow").Node)
			release()
			crashed = true
		}
		count := sink.value(t, "SELECT count(*) FROM narrow")
		require.Contains(t, []string{"0", strconv.Itoa(rows / 2), strconv.Itoa(rows)}, count, "a span's rows appear at once")
		if s := f.status(t); count != strconv.Itoa(rows) {
			require.Equal(t, "running", s.Status, s.Detail)
			require.Empty(t, s.Skipped)
			return fmt.Errorf("the sink has %s rows", count)
		}
		return nil
	})
	require.Equal(t, "0", sink.value(t, "SELECT count(*) FROM narrow WHERE v IS DISTINCT FROM -id"))
	t.Logf("%d rows in %v, with one crash; peak agent memory %d MiB", rows, time.Since(began).Round(time.Second), c.notePeak(t))
	require.Less(t, c.peak, memoryLimit)
}
