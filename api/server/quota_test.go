package server_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/internal/apitest"
	"github.com/weir-project/weir/api/internal/quota"
	"github.com/weir-project/weir/api/server"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/identity/grpctls"
	"github.com/weir-project/weir/internal/rpc/outcome"
)

// reportsTo makes a server pass on the first report of each session.
func reportsTo(received chan<- fsm.PlacementReport) apitest.Hooks {
	return apitest.Hooks{Serve: func(_ context.Context, stream session.LeaderStream, _ session.Hello) error {
		m, err := stream.Recv()
		if err == nil {
			received <- m.Report.Reports[0]
		}
		return err
	}}
}

func TestAWorkersOpenCallsLeaveRoomForOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newRevocationCluster(t)
		const calls = 1000
		worker, ended := weirv1.NewGroupsClient(c.connAs(t, "g.worker", "s2")), make(chan error, calls)
		for range calls {
			go func() {
				_, err := worker.GetGroup(within(t, time.Hour), &weirv1.GetGroupRequest{Name: "g", Read: &weirv1.ReadOptions{MinIndex: 1e9}})
				ended <- err
			}()
		}
		time.Sleep(time.Second)
		require.Len(t, ended, calls-quota.WorkerCalls)
		err := <-ended
		requireStatusReason(t, "OVERLOADED", err)
		require.ErrorContains(t, err, "certificate g.worker.weir has reached its limit of 512 open calls")
		for _, other := range []string{"ann.operator", "h.worker"} {
			_, err = weirv1.NewClusterClient(c.connAs(t, other, "s2")).GetStatus(within(t, time.Second), &weirv1.GetStatusRequest{})
			require.NoError(t, err)
		}
		time.Sleep(11 * time.Second)
		require.Len(t, ended, calls-1)
	})
}

func TestAFollowerRelaysMoreSessionsThanFitOneConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const streams = 8
		c := apitest.New(t, 2, func(c *server.Config) { c.Limits.Streams = streams })
		c.Server("s1").SetHooks(reportsTo(nil))
		ctx := metadata.AppendToOutgoingContext(within(t, time.Minute), outcome.MetaUnreachable, apitest.Address("s1"))
		for range 5 * streams {
			stream, err := weirv1.NewNodeSessionClient(c.Conn("s2")).Session(ctx)
			require.NoError(t, err)
			require.NoError(t, stream.Send(&weirv1.SessionRequest{Message: &weirv1.SessionRequest_Hello{Hello: &weirv1.Hello{Node: "n"}}}))
			header, err := stream.Header()
			require.NoError(t, err)
			require.NotEmpty(t, header.Get(outcome.MetaSession))
		}
		_, err := weirv1.NewClusterClient(c.Conn("s2")).GetPolicy(within(t, time.Second), &weirv1.GetPolicyRequest{})
		require.NoError(t, err)
	})
}

func TestAnUnfinishedRequestIsDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newRevocationCluster(t)
		for _, method := range []string{weirv1.Groups_GetGroup_FullMethodName, weirv1.Groups_WatchOwners_FullMethodName} {
			began := time.Now()
			stream, err := c.connAs(t, "g.worker", "s1").NewStream(within(t, time.Hour), &grpc.StreamDesc{ClientStreams: true}, method)
			require.NoError(t, err)
			require.Equal(t, codes.Canceled, status.Code(stream.RecvMsg(&weirv1.GetGroupResponse{})))
			require.Equal(t, 10*time.Second, time.Since(began))
		}
	})
}

func TestAWorkersGroupIsBoundedAndItsUnreadWatchIsDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newRevocationCluster(t)
		groups := weirv1.NewGroupsClient(c.connAs(t, "g.worker", "s1"))
		_, err := groups.CreateGroup(t.Context(), &weirv1.CreateGroupRequest{Header: header("a"), Name: "g", Count: fsm.MaxShardsPerCommand + 1})
		require.ErrorContains(t, err, "10000")
		var names []string
		for i := range 5000 {
			names = append(names, fmt.Sprintf("%0100d", i))
		}
		c.Log.MustApply(t, &fsm.CreateGroup{Name: "g", Shards: names})

		// The small, fixed window makes the server's send block before the snapshot is complete.
		cc, err := grpc.NewClient("passthrough:///"+apitest.Address("s1"), grpc.WithContextDialer(c.Dial),
			grpc.WithTransportCredentials(grpctls.New(c.ca.Store("g.worker"), nil)), grpc.WithStaticStreamWindowSize(64<<10))
		require.NoError(t, err)
		defer func() { _ = cc.Close() }()
		watch, err := weirv1.NewGroupsClient(cc).WatchOwners(within(t, time.Hour), &weirv1.WatchOwnersRequest{Group: "g"})
		require.NoError(t, err)
		time.Sleep(31 * time.Second)
		began := time.Now()
		for err == nil {
			_, err = watch.Recv()
		}
		require.Less(t, time.Since(began), time.Minute, "the watch has lasted until its deadline: %v", err)
	})
}

func TestARegistrationStormIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newRevocationCluster(t)
		policy := c.Log.View().Meta().Policy
		policy.KeepRequests = 1000
		c.Log.MustApply(t, &fsm.SetPolicy{Policy: policy})
		before := c.Log.View().Meta().LastRequest
		storm := weirv1.NewNodeSessionClient(c.connAs(t, "g.worker", "s1"))
		for i := range quota.ChangeBurst {
			_, err := storm.Register(t.Context(), joinRequest(fmt.Sprint("g/", i), "g"))
			require.NoError(t, err)
		}
		require.EqualValues(t, 1000/quota.CacheShare, c.Log.View().Meta().LastRequest-before)
		_, err := storm.Register(t.Context(), joinRequest("g/more", "g"))
		requireStatusReason(t, "OVERLOADED", err)
		require.ErrorContains(t, err, "limit of 100 registrations")

		first, _ := c.Log.View().Node("g/0")
		_, err = storm.Goodbye(t.Context(), &weirv1.GoodbyeRequest{Header: header("bye"), Node: "g/0", Incarnation: uint64(first.Incarnation)})
		require.NoError(t, err, "a worker can always leave")
		_, err = weirv1.NewNodeSessionClient(c.connAs(t, "h.worker", "s1")).Register(t.Context(), joinRequest("h/w", "h"))
		require.NoError(t, err)
	})
}

func TestARejectedWorkerIsToldItsCertificateAndExplainsItsGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newRevocationCluster(t)
		c.Log.MustApply(t, &fsm.CreateGroup{Name: "g", Count: 1})
		for _, caller := range []string{"ann.operator", "g.reader", "g.agent"} {
			_, err := weirv1.NewNodeSessionClient(c.connAs(t, caller, "s1")).Register(t.Context(), joinRequest("g/w", "g"))
			require.ErrorContains(t, err, "weir tls issue worker")
		}
		resp, err := weirv1.NewGroupsClient(c.connAs(t, "ann.operator", "s1")).GetGroup(t.Context(), &weirv1.GetGroupRequest{Name: "g"})
		require.NoError(t, err)
		concern := resp.GetGroup().GetConcerns()[0]
		require.Equal(t, "NO_WORKER", concern.GetReason())
		require.Contains(t, concern.GetCause(), "certificate g.agent.weir cannot join a group")
	})
}

func TestACertificateThatExpiresSoonIsAConcern(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newRevocationCluster(t)
		expiring := func() (subjects []string) {
			resp, err := weirv1.NewOverviewClient(c.connAs(t, "ann.operator", "s1")).ListConcerns(t.Context(), &weirv1.ListConcernsRequest{})
			require.NoError(t, err)
			for _, x := range resp.GetConcerns() {
				if x.GetReason() == "TLS_CERT_EXPIRING" {
					subjects = append(subjects, x.GetSubject())
				}
			}
			return subjects
		}
		require.Empty(t, expiring())
		worker := c.ClientWith(client.Config{Addresses: []string{apitest.Address("s1")}, TLS: client.TLSFiles(c.ca.Files("g.worker", time.Minute))})
		_, err := worker.Status(t.Context(), false, nil)
		require.NoError(t, err)
		require.Equal(t, []string{"certificate g.worker.weir"}, expiring())
	})
}
