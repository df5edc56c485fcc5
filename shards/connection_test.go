package shards

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/fence/clock"
)

func TestWorkersShareAConnectionUpToItsLimit(t *testing.T) {
	var pool connections
	var releases []func()
	users := map[*connection]int{}
	acquire := func(address string) {
		c, release, err := pool.acquire(client.Config{Addresses: []string{address}})
		require.NoError(t, err)
		releases = append(releases, release)
		users[c]++
	}
	for range usersPerConnection {
		acquire("127.0.0.1:1")
	}
	require.Len(t, users, 1)
	acquire("127.0.0.1:1")
	require.Len(t, users, 2)
	acquire("127.0.0.1:2")
	require.Len(t, users, 3)
	for _, release := range releases {
		release()
	}
	require.Empty(t, pool.open)
}

func TestLockDirs(t *testing.T) {
	env := func(dir string) func(string) string { return func(string) string { return dir } }
	require.Subset(t, Config{}.lockDirs(env("")), []string{"/dev/shm", os.TempDir()})
	require.Equal(t, []string{"/locks"}, Config{}.lockDirs(env("/locks")))
	require.Equal(t, []string{"/own"}, Config{LockDir: "/own"}.lockDirs(env("off")))
	require.Empty(t, Config{}.lockDirs(env("off")))
	require.Empty(t, Config{Clock: clock.System()}.lockDirs(env("/locks")))
}

func TestOnlyALongLeaseLetsTheLeaderSpaceHeartbeats(t *testing.T) {
	const second = time.Second
	require.Equal(t, 10*second/3, Config{Lease: 10 * second}.maxHeartbeat())
	require.Equal(t, 2*second, Config{Lease: 10 * second, MaxWrite: 3 * second}.maxHeartbeat())
	require.Zero(t, Config{Lease: 5 * second}.maxHeartbeat())
}
