//go:build nightly

package replication

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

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
