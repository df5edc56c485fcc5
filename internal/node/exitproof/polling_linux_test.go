package exitproof

import (
	"context"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// Under fake time, two witnesses with equal periods stay in step, and the second would always find the record locked by the first.
// The test is not parallel, because a process that another test starts would inherit the dead worker's lock.
func TestAWitnessThatCannotReachTheClusterDoesNotKeepOthersFromReporting(t *testing.T) {
	dirs := []string{t.TempDir()}
	synctest.Test(t, func(t *testing.T) {
		join := func(report func(context.Context, Worker) bool) *Member {
			m, err := new(Process).Join(Config{Dirs: dirs, Scope: "group", Report: report})
			require.NoError(t, err)
			return m
		}
		dead := join(nil)
		require.NoError(t, dead.Record(Worker{Node: "dead"}))
		dead.Leave(false)
		lock := dead.host.locks[0]
		for _, fd := range lock.fds { // as the exit would
			require.NoError(t, syscall.Close(fd))
		}
		// The file system's clock is real, so a witness would take its own mark for an old one, and remove the record.
		exited := filepath.Join(lock.dir, exitedName)
		require.NoError(t, os.WriteFile(exited, nil, 0o600))
		require.NoError(t, os.Chtimes(exited, time.Now(), time.Now()))

		defer join(func(context.Context, Worker) bool { return false }).Leave(true)
		time.Sleep(settleTime / 2)
		reported := make(chan Worker, 1)
		defer join(func(_ context.Context, w Worker) bool {
			reported <- w
			return true
		}).Leave(true)
		select {
		case w := <-reported:
			require.EqualValues(t, "dead", w.Node)
		case <-time.After(30 * time.Second):
			require.Fail(t, "no exit was reported")
		}
	})
}
