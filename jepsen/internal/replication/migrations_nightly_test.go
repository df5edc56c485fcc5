//go:build nightly

package replication

import (
	"fmt"
	"os/exec"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/testenv"
)

// pg_repack cannot be recorded: it swaps files through its extension.
func TestRepack(t *testing.T) {
	parallelWide(t)
	program, err := kinds[postgres15].Program("pg_repack")
	if err != nil {
		testenv.Missing(t, "pg_repack is not installed; `make databases` installs it")
	}
	source := sharedCluster(t).install(t, newDB(t, postgres15))
	source.exec(t, "CREATE TABLE bloated (id int PRIMARY KEY, hits int, v text)",
		"INSERT INTO bloated SELECT n, 0, md5(n::text) FROM generate_series(-5000, 50) n", "DELETE FROM bloated WHERE id % 3 = 0")
	feeds := fanOut(t, source, allSinks, "--table", "bloated")
	source.exec(t, "CREATE EXTENSION pg_repack")
	for _, mode := range []string{"--no-order", "--order-by=v", "--only-indexes"} {
		const storage = "SELECT pg_relation_filenode('bloated_pkey')"
		before := source.value(t, storage)
		done := make(chan error, 1)
		go func() {
			out, err := exec.Command(program, "-h", "127.0.0.1", "-p", strconv.Itoa(source.at.Port), "-U", source.at.User,
				"--no-kill-backend", "--table", "bloated", mode, source.at.Name).CombinedOutput()
			if err != nil {
				err = fmt.Errorf("%w: %s", err, out)
			}
			done <- err
		}()
		for len(done) == 0 {
			churn(t, source)
		}
		require.NoError(t, <-done)
		require.NotEqual(t, before, source.value(t, storage))
		churn(t, source)
		for _, f := range feeds {
			f.awaitWatermark(t)
			f.awaitEqual(t)
		}
	}
}
