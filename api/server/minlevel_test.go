package server_test

import (
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/internal/apitest"
	"github.com/weir-project/weir/api/server"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/capability"
)

// sessionClose returns the reason for which the leader closes a new session.
func sessionClose(t *testing.T, c *apitest.Cluster, hello *weirv1.Hello) string {
	t.Helper()
	stream, err := weirv1.NewNodeSessionClient(c.Conn("s1")).Session(within(t, time.Second))
	require.NoError(t, err)
	require.NoError(t, stream.Send(&weirv1.SessionRequest{Message: &weirv1.SessionRequest_Hello{Hello: hello}}))
	first, _ := stream.Recv() // an accepted session may stay silent
	return first.GetClose().GetReason()
}

func TestBelowTheMinimumLevelAServerOnlyHelpsToRaiseIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := apitest.NewAt(t, fsm.MinLevel-1, 3)
		c.Log.Seed(t)
		conn, cl := c.Conn("s2"), c.Client("s2")
		announce := func(id fsm.ServerID) {
			_, err := weirv1.NewClusterClient(conn).AnnounceServer(t.Context(), &weirv1.AnnounceServerRequest{
				Header: header(string(id)), Server: string(id), Address: apitest.Address(id), HighestLevel: fsm.HighestLevel,
			})
			require.NoError(t, err)
		}
		announce("s1")
		announce("s2")
		before := newest(c)

		_, err := weirv1.NewNodesClient(conn).StartDrain(t.Context(), &weirv1.StartDrainRequest{Header: header("drain"), Name: "n1"})
		requireStatusReason(t, "FEATURE_LEVEL_TOO_LOW", err)
		require.ErrorContains(t, err, "run an earlier release: s3")
		// Below level 8, a changefeed that names its tables would take every later table too.
		_, err = weirv1.NewChangefeedsClient(conn).CreateChangefeed(t.Context(), &weirv1.CreateChangefeedRequest{
			Header: header("create"), Name: "named", Source: "wal2json:/log", Sink: "sqlite:/db", Tables: []*weirv1.TableSpec{{Name: "t"}},
		})
		requireStatusReason(t, "FEATURE_LEVEL_TOO_LOW", err)
		_, err = cl.Nodes(within(t, time.Second), &weirv1.ReadOptions{Consistency: weirv1.Consistency_CONSISTENCY_STALE})
		require.Equal(t, "FEATURE_LEVEL_TOO_LOW", client.Reason(err))
		watch, err := weirv1.NewChangesClient(conn).Watch(t.Context(), &weirv1.WatchRequest{})
		require.NoError(t, err)
		_, err = watch.Recv()
		require.Error(t, err)
		n1, _ := c.Log.View().Node("n1")
		require.Equal(t, "FEATURE_LEVEL_TOO_LOW", sessionClose(t, c, &weirv1.Hello{Node: "n1", Incarnation: uint64(n1.Incarnation)}))
		require.Equal(t, before, newest(c))
		_, err = cl.Members(t.Context(), nil)
		require.NoError(t, err, "a rolling upgrade waits for each server with this call")

		announce("s3")
		raise := time.AfterFunc(time.Second, func() { c.Log.Do(&fsm.SetFeatureLevel{Level: fsm.MinLevel}) })
		defer raise.Stop()
		_, err = cl.StartDrain(within(t, 5*time.Second), "n1")
		require.NoError(t, err, "a client waits for the level")
	})
}

func TestAnAgentThatIsTooOldIsRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := apitest.New(t, 1)
		agent := uint64(c.Log.MustApply(t, &fsm.RegisterNode{Node: "n1", LeaseMS: 2000, ClockClass: 1, Protocol: 1}).Facts.Incarnation)
		open := func(source, version string) string {
			return sessionClose(t, c, &weirv1.Hello{Node: "n1", Incarnation: agent, SourceSchemes: []string{source}, Version: version})
		}
		require.Equal(t, "NODE_TOO_OLD", open("postgres", ""))
		require.Empty(t, open("postgres", "v1"))
		require.Empty(t, open("own", ""), "a worker with its own source needs no version")

		poll := func(capabilities []string) error {
			_, err := weirv1.NewNodeTasksClient(c.Conn("s1")).PollTasks(t.Context(), &weirv1.PollTasksRequest{
				Node: "n1", Incarnation: agent, Capabilities: capabilities,
			})
			return err
		}
		requireStatusReason(t, "NODE_TOO_OLD", poll(capability.OfAgent()[1:]))
		require.False(t, c.Server("s1").API.ChecksAccess(fsm.Incarnation(agent)))
		require.NoError(t, poll(capability.OfAgent()))
		node, err := c.Client().Node(t.Context(), "n1", nil)
		require.NoError(t, err)
		require.Equal(t, capability.OfAgent(), node.GetCapabilities())
	})
}

// unfounded is a server that has applied no entry.
type unfounded struct{ server.Backend }

func (unfounded) Local() (*fsm.View, time.Duration, bool) { return fsm.New().View(), 0, true }

func (unfounded) AppliedView() (*fsm.View, bool) { return fsm.New().View(), true }

// replaying is a server that has restarted, and has not yet reached the entries that raised the level.
type replaying struct{ server.Backend }

func (r replaying) Local() (*fsm.View, time.Duration, bool) {
	view, _, ok := r.Backend.Local()
	return view, math.MaxInt64, ok
}

func TestAServerThatIsCatchingUpBlamesNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := apitest.NewAt(t, fsm.MinLevel-1, 3, func(cfg *server.Config) { cfg.Backend = replaying{cfg.Backend} })
		c.Log.Seed(t)
		_, err := weirv1.NewNodesClient(c.Conn("s2")).ListNodes(t.Context(), &weirv1.ListNodesRequest{
			Read: &weirv1.ReadOptions{Consistency: weirv1.Consistency_CONSISTENCY_STALE},
		})
		requireStatusReason(t, "NOT_READY", err)
		require.ErrorContains(t, err, "has not caught up")
		require.NotContains(t, err.Error(), "restore")
	})
}

func TestAServerWithoutAClusterStillShowsItsStatus(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := apitest.New(t, 1, func(cfg *server.Config) { cfg.Backend = unfounded{cfg.Backend} })
		status, err := c.Client().Status(within(t, time.Second), false, &weirv1.ReadOptions{Consistency: weirv1.Consistency_CONSISTENCY_STALE})
		require.NoError(t, err)
		require.Zero(t, status.GetGeneration())
		_, err = c.Client().Status(within(t, time.Second), false, nil)
		require.Equal(t, "FEATURE_LEVEL_TOO_LOW", client.Reason(err))
	})
}
