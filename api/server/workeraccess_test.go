package server_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

func joinRequest(node, group string) *weirv1.RegisterRequest {
	return &weirv1.RegisterRequest{Header: header(node + group), Node: node, Group: group, LeaseMs: 2000, ClockClass: 1, Protocol: 1}
}

func TestOnlyAGroupsCertificateJoinsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newRevocationCluster(t)
		for _, try := range [][3]string{
			{"g.worker", "g/w", ""}, // as an agent
			{"g.worker", "g", ""},
			{"g.worker", "gg/w", "g"},
			{"g.worker", "h/w", "h"},
			{"g.agent", "g", "g"},
			{"g.agent", "g/w", "g"},
			{"s3.server", "s3", "g"},
		} {
			_, err := weirv1.NewNodeSessionClient(c.connAs(t, try[0], "s2")).Register(t.Context(), joinRequest(try[1], try[2]))
			requireStatusReason(t, "PERMISSION_DENIED", err)
		}
		worker, before := weirv1.NewNodeSessionClient(c.connAs(t, "g.worker", "s2")), c.Log.View().Meta()
		fromTheFuture := joinRequest("g/w", "g")
		fromTheFuture.HighestGeneration = uint64(before.Generation) + 1
		_, err := worker.Register(t.Context(), fromTheFuture)
		requireStatusReason(t, "GENERATION_TOO_OLD", err)
		require.Equal(t, before, c.Log.View().Meta())

		resp, err := worker.Register(t.Context(), joinRequest("g/w", "g"))
		require.NoError(t, err)
		require.Equal(t, "g", resp.GetGroup())
	})
}

func TestAWorkerCannotActAsAnotherNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newRevocationCluster(t)
		agent := c.Log.MustApply(t, &fsm.RegisterNode{Node: "g/agent", LeaseMS: 2000, ClockClass: 1, Protocol: 1}).Facts.Incarnation
		worker, ctx := weirv1.NewNodeSessionClient(c.connAs(t, "g.worker", "s1")), t.Context()
		denied := func(_ any, err error) {
			t.Helper()
			requireStatusReason(t, "PERMISSION_DENIED", err)
		}
		for node, incarnation := range map[string]uint64{"g/agent": 0, "g/w": uint64(agent)} {
			supersede := joinRequest(node, "g")
			supersede.Gone = incarnation
			denied(worker.Register(ctx, supersede))
			denied(worker.Goodbye(ctx, &weirv1.GoodbyeRequest{Header: header("r"), Node: node, Incarnation: incarnation}))
			denied(worker.ReportExit(ctx, &weirv1.ReportExitRequest{Header: header("r"), Node: node, Incarnation: incarnation}))
			stream, err := worker.Session(ctx)
			require.NoError(t, err)
			hello := &weirv1.SessionRequest_Hello{Hello: &weirv1.Hello{Node: node, Incarnation: incarnation}}
			require.NoError(t, stream.Send(&weirv1.SessionRequest{Message: hello}))
			denied(stream.Recv())
		}
	})
}

func TestAWorkersRequestIDsAreItsOwn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newRevocationCluster(t)
		create := func(caller, group string, at fsm.ServerID) (replayed bool) {
			resp, err := weirv1.NewGroupsClient(c.connAs(t, caller, at)).CreateGroup(t.Context(), &weirv1.CreateGroupRequest{
				Header: &weirv1.RequestHeader{RequestId: "deploy", Fingerprint: "same"}, Name: group,
			})
			require.NoError(t, err)
			return resp.GetHeader().GetReplayed()
		}
		require.False(t, create("g.worker", "g", "s1"))
		require.False(t, create("ann.operator", "ann", "s1"), "the worker has not taken the id")
		require.False(t, create("h.worker", "h", "s1"), "a worker gets nobody else's verdict")
		require.True(t, create("g.worker", "g", "s2"), "a retry is recognized through a follower")
	})
}

func TestAWorkersStatusCountsNoWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newRevocationCluster(t)
		c.Log.Seed(t)
		s, err := weirv1.NewClusterClient(c.connAs(t, "g.worker", "s2")).GetStatus(t.Context(), &weirv1.GetStatusRequest{ProbeMembers: true})
		require.NoError(t, err)
		require.Len(t, s.GetMembers(), 3)
		require.Equal(t, []uint64{0, 0, 0}, []uint64{s.GetDispatchers(), uint64(s.GetNodes()), s.GetCommonIndex()})
	})
}

func TestRevokingAGroupsCertificateEndsItsWatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, admin := newRevocationCluster(t)
		c.Log.MustApply(t, &fsm.CreateGroup{Name: "g", Count: 1})
		stream, err := weirv1.NewGroupsClient(c.connAs(t, "g.worker", "s2")).WatchOwners(t.Context(), &weirv1.WatchOwnersRequest{Group: "g"})
		require.NoError(t, err)
		_, err = stream.Recv()
		require.NoError(t, err)
		_, err = admin.Revoke(t.Context(), &weirv1.RevokeRequest{Name: "g.worker"})
		require.NoError(t, err)
		_, err = stream.Recv()
		requireStatusReason(t, "TLS_CERT_REVOKED", err)
		_, err = weirv1.NewNodeSessionClient(c.connAs(t, "g.worker", "s1")).Register(t.Context(), joinRequest("g/w", "g"))
		requireStatusReason(t, "TLS_CERT_REVOKED", err)
	})
}
