//go:build nightly

package replication

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/process"
)

// serverCPU returns the CPU time of a PostgreSQL server, including the backends that have exited.
func serverCPU(t *testing.T, dataDir string) (total time.Duration) {
	text, err := os.ReadFile(filepath.Join(dataDir, "postmaster.pid"))
	require.NoError(t, err)
	postmaster, _, _ := strings.Cut(string(text), "\n")
	files, err := filepath.Glob("/proc/[0-9]*/stat")
	require.NoError(t, err)
	for _, file := range files {
		stat, err := os.ReadFile(file)
		if err != nil { // the process has exited
			continue
		}
		fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
		if fields[1] != postmaster && file != "/proc/"+postmaster+"/stat" {
			continue
		}
		for _, field := range fields[11:15] { // utime, stime, cutime and cstime, in hundredths of a second
			ticks, err := strconv.Atoi(field)
			require.NoError(t, err)
			total += time.Duration(ticks) * 10 * time.Millisecond
		}
	}
	return total
}

// The figure covers all that the source's server does: reconciliations, inspections, and the stream.
func TestIdleTablesCostTheSourceLittle(t *testing.T) {
	const tables, period = 3000, 90 * time.Second
	c := ownCluster(t, process.Weir(t))
	source, server := ownServer(t, postgres15)
	for first := 0; first < tables; first += 100 {
		source.exec(t, fmt.Sprintf(`DO $$ BEGIN FOR i IN %d..%d LOOP
			EXECUTE format('CREATE TABLE t%%s (id int PRIMARY KEY, a text, b int, c timestamptz, d numeric)', i); END LOOP; END $$`, first, first+99))
	}
	f := c.create(t, c.install(t, source), newDB(t, postgres), "--table", "public.*")
	f.wait(t)
	source.exec(t, "VACUUM ANALYZE", "CHECKPOINT")
	dataDir := filepath.Join(server.Folder, "data")
	before := serverCPU(t, dataDir)
	time.Sleep(period)
	share := 100 * float64(serverCPU(t, dataDir)-before) / float64(period)
	t.Logf("%d idle tables cost the source %.2f %% of a core", tables, share)
	require.Less(t, share, 1.0)
	require.Equal(t, "ok", f.status(t).Health)
}
