package plane_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/cluster"
	"github.com/weir-project/weir/raftnode"
)

// A single server has no successor, so it keeps its term however slow its disk is. Renewals need no disk.
func TestAStalledDiskEndsNoSessionAndNoLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var stalledUntil atomic.Int64
		c := cluster.Start(t, cluster.Config{Servers: 1, Configure: func(_ *cluster.Server, cfg *raftnode.Config) {
			cfg.Faults.StoreLogs = func(uint64, uint64) error {
				time.Sleep(time.Until(time.Unix(0, stalledUntil.Load())))
				return nil
			}
		}})
		server := c.Servers[0]
		w, err := newProtocolWorker("java", server.Address(), c.Net.Dialer("java"))
		require.NoError(t, err)
		defer func() { require.NoError(t, w.conn.Close()) }()
		require.NoError(t, w.register(t.Context()))
		session, leave := context.WithCancel(t.Context())
		left := make(chan error, 1)
		go func() {
			left <- w.session(session)
			close(left)
		}()
		defer func() {
			leave()
			t.Log("the session has returned", <-left)
			time.Sleep(time.Until(time.Unix(0, stalledUntil.Load()))) // a server cannot stop in the middle of a write
		}()
		c.Await("the worker has a lease", w.writable)

		stalledUntil.Store(time.Now().Add(4 * time.Second).UnixNano())
		c.Await("an entry has waited for so long that the server is out of contact", func() bool { return !server.Plane().InContact() })
		for range 80 {
			time.Sleep(100 * time.Millisecond)
			select {
			case err := <-left:
				require.FailNow(t, "the session has ended", "%v", err)
			default:
			}
			require.True(t, w.writable())
		}
		require.True(t, server.Plane().InContact())
		require.Zero(t, server.Plane().Leader.Counters().Expiries)
	})
}
