//go:build nightly

package replication

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func pgbench(ctx context.Context, t *testing.T, source *db, args ...string) *exec.Cmd {
	program, err := kinds[source.product].Program("pgbench")
	require.NoError(t, err)
	return exec.CommandContext(ctx, program, append(args, source.uri)...)
}

// repeat runs the queries in a cycle until the context ends, and then completes the cycle without pauses.
func repeat(ctx context.Context, t *testing.T, source *db, pause time.Duration, queries ...string) {
	for i := 0; ctx.Err() == nil || i%len(queries) != 0; i++ {
		if _, err := source.pool.Exec(queries[i%len(queries)]); !assert.NoError(t, err, queries[i%len(queries)]) {
			return
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
}

// Besides pgbench, whose one branch changes in every transaction, a key is inserted and deleted all the time, and the tables are
// altered, truncated, rewritten and renamed. A verification gives up if it cannot finish between two renames, so the test needs
// the machine to itself.
func TestVerifyUnderLoad(t *testing.T) {
	c, source := isolated(t, postgres15, "CREATE TABLE jobs (id int PRIMARY KEY)", "CREATE TABLE side (id int PRIMARY KEY, v int)",
		"INSERT INTO side SELECT n, n FROM generate_series(1, 500) n")
	out, err := pgbench(t.Context(), t, source, "-i", "-q").CombinedOutput()
	require.NoError(t, err, "%s", out)
	source.exec(t, "ALTER TABLE pgbench_history ADD id bigserial PRIMARY KEY")
	// One changefeed at a time, because on a small machine four of them cannot keep up with the schema changes.
	for _, p := range allSinks {
		f := c.create(t, source, newDB(t, p), "--table", "public.*")
		f.wait(t)
		runs := 5
		if p == postgres {
			runs = 20
		}
		verifyUnderLoad(t, f, runs)
		t.Logf("%s: %d verifications found no difference", p, runs)
		c.run(t, "changefeed", "remove", f.name)
	}
}

func verifyUnderLoad(t *testing.T, f *feed, runs int) {
	source := f.source
	ctx, stop := context.WithCancel(t.Context())
	var load sync.WaitGroup
	defer load.Wait()
	defer stop()
	load.Go(func() {
		var output bytes.Buffer
		bench := pgbench(ctx, t, source, "-n", "-c", "2", "-R", "200", "-T", "3600")
		bench.Stdout, bench.Stderr = &output, &output
		err := bench.Run()
		assert.Error(t, ctx.Err(), "pgbench ended early: %v: %s", err, &output)
	})
	load.Go(func() { repeat(ctx, t, source, 10*time.Millisecond, "INSERT INTO jobs VALUES (1)", "DELETE FROM jobs") })
	load.Go(func() {
		repeat(ctx, t, source, 2*time.Second,
			"ALTER TABLE pgbench_accounts ADD note text DEFAULT 'new'", "ALTER TABLE side ALTER v TYPE bigint USING v + 0",
			"TRUNCATE pgbench_history",
			"ALTER TABLE pgbench_accounts RENAME note TO remark", "ALTER TABLE side RENAME TO aside",
			"ALTER TABLE pgbench_branches ADD n int DEFAULT 1",
			"ALTER TABLE pgbench_accounts DROP remark", "ALTER TABLE aside RENAME TO side", "ALTER TABLE side ALTER v TYPE int USING v + 1",
			"ALTER TABLE pgbench_branches DROP n")
	})
	for range runs {
		require.Len(t, f.requireVerified(t).Tables, 6)
	}

	// The load does not hide a difference either.
	f.sink.exec(t, "DELETE FROM pgbench_accounts WHERE aid BETWEEN 5000 AND 5009")
	repaired := f.requireVerified(t, "--repair", "--table", "pgbench_accounts")
	require.Positive(t, repaired.table(t, "pgbench_accounts").RepairedRows)
	stop()
	load.Wait()
	f.wait(t)
	require.NoError(t, compare(source, f.sink))
}

// TestVerifySpeed prints how long a verification takes in relation to a new copy of the same tables.
func TestVerifySpeed(t *testing.T) {
	const rows = 400_000
	c, source := isolated(t, postgres15, "CREATE EXTENSION citext",
		"CREATE TABLE by_number (id int PRIMARY KEY, at timestamptz, amount numeric(10,2), note text)",
		fmt.Sprintf("INSERT INTO by_number SELECT n, now() + n * interval '1 s', n / 100.0, md5(n::text) FROM generate_series(1, %d) n", rows),
		// No sink stores this key in the source's order.
		"CREATE TABLE by_word (word citext PRIMARY KEY, at timestamptz, amount numeric(10,2), note text)",
		"INSERT INTO by_word SELECT translate(note, 'ace', 'ACE'), at, amount, note FROM by_number WHERE id % 4 = 0", "VACUUM ANALYZE")
	for _, p := range allSinks {
		f := c.create(t, source, newDB(t, p), "--table", "public.*")
		f.wait(t)
		var copying, verifying time.Duration
		for _, table := range []string{"by_number", "by_word"} {
			start := time.Now()
			c.run(t, "table", "copy", f.name, "--table", table)
			f.wait(t)
			copied := time.Since(start)
			compared := f.requireVerified(t, "--table", table).Rows
			verified := time.Since(start) - copied
			t.Logf("%s, %d rows of %s: copy %.1f s, verify %.1f s, ratio %.2f", p, compared, table, copied.Seconds(), verified.Seconds(),
				verified.Seconds()/copied.Seconds())
			copying, verifying = copying+copied, verifying+verified
		}
		t.Logf("%s, both tables: ratio %.2f; peak agent memory %d MiB", p, verifying.Seconds()/copying.Seconds(), c.notePeak(t))
		require.Less(t, c.peak, memoryLimit)
		c.run(t, "changefeed", "remove", f.name)
	}
}
