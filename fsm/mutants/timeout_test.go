//go:build full

package mutants

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The script stands for a test that passes without the bug. With the bug, it reports a failure and then never ends.
func TestATestThatNeverEndsIsKilledAndDetectsNothing(t *testing.T) {
	l := newRunner(t)
	l.runTimeout = 10 * time.Second
	script := filepath.Join(l.dir, "test")
	l.binaries[replicas] = script
	require.NoError(t, os.WriteFile(script, []byte(`#!/bin/sh
echo '=== RUN   TestLoop'
if [ "$`+mutantEnv+`" = 0 ]; then
	echo '--- PASS: TestLoop (0.00s)'
	echo PASS
	exit
fi
echo '    loop_test.go:1: two owners'
echo '--- FAIL: TestLoop (0.00s)'
echo FAIL
echo $$ >"$0.pid"
exec sleep 600
`), 0o700))

	found := l.find(&seededBug{number: 1, show: byCluster(replicas, "TestLoop", "two owners")})
	require.Equal(t, "the tests of ./raftnode have not ended after 10s", found.Why)
	text, err := os.ReadFile(script + ".pid")
	require.NoError(t, err)
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	require.NoError(t, err)
	require.ErrorIs(t, syscall.Kill(pid, 0), syscall.ESRCH, "the test's process is still running")
}
