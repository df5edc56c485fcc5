package server_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	reflectionv1 "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/status"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/internal/apitest"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// newRevocationCluster returns a cluster and a client of the operator ann.
func newRevocationCluster(t *testing.T) (tlsCluster, weirv1.RevocationsClient) {
	c := newTLSCluster(t)
	return c, weirv1.NewRevocationsClient(c.ClientWith(client.Config{
		Addresses: []string{apitest.Address("s2")}, TLS: client.TLSFiles(c.ca.Files("ann.operator", time.Hour)),
	}))
}

func requireStatusReason(t *testing.T, want string, err error) {
	t.Helper()
	_, info, _, _ := details(t, err)
	require.Equal(t, want, info.GetReason(), "%v", err)
}

func TestARevokedNameCanCallNothingUntilItIsUnrevoked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, admin := newRevocationCluster(t)
		methods := registeredMethods(t, c.connAs(t, "ann.operator", "s1"))
		resp, err := admin.Revoke(t.Context(), &weirv1.RevokeRequest{Name: "bob", Why: "left"})
		require.NoError(t, err)
		require.Equal(t, []string{"bob.agent.weir", "bob.operator.weir", "bob.reader.weir", "bob.server.weir", "bob.worker.weir"}, resp.GetNames())
		relayed := metadata.AppendToOutgoingContext(t.Context(), "weir-forwarded", "s3", "weir-caller", "bob.operator.weir")
		leader, follower, relay := c.connAs(t, "bob.agent", "s1"), c.connAs(t, "bob.operator", "s2"), c.connAs(t, "s3.server", "s1")
		for _, m := range methods {
			requireStatusReason(t, "TLS_CERT_REVOKED", callNaming(t.Context(), leader, m, "bob"))
			requireStatusReason(t, "TLS_CERT_REVOKED", callNaming(t.Context(), follower, m, "bob"))
			requireStatusReason(t, "TLS_CERT_REVOKED", callNaming(relayed, relay, m, "bob"))
		}

		_, err = admin.Unrevoke(t.Context(), &weirv1.UnrevokeRequest{Name: "bob.operator"})
		require.NoError(t, err)
		bob := weirv1.NewRevocationsClient(follower)
		first, err := bob.ListRevocations(t.Context(), &weirv1.ListRevocationsRequest{PageSize: 2})
		require.NoError(t, err)
		require.Len(t, first.GetRevocations(), 2)
		last, err := bob.ListRevocations(t.Context(), &weirv1.ListRevocationsRequest{PageToken: first.GetNextPageToken()})
		require.NoError(t, err)
		require.Len(t, last.GetRevocations(), 2)
		row := last.GetRevocations()[0]
		require.Equal(t, []string{"bob.server.weir", "ann.operator.weir", "left"}, []string{row.GetName(), row.GetBy(), row.GetWhy()})
	})
}

func TestEveryNameThatRevokesATeamsCertificateRestoresIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, admin := newRevocationCluster(t)
		for _, role := range []string{"operator", "reader"} {
			full, limited := "bob."+role, "bob.group-"+role
			forms := []string{"bob", full, full + ".weir", limited}
			for _, revoked := range forms {
				for _, restored := range forms {
					_, err := admin.Revoke(t.Context(), &weirv1.RevokeRequest{Name: revoked})
					require.NoError(t, err)
					_, err = admin.Unrevoke(t.Context(), &weirv1.UnrevokeRequest{Name: restored})
					if restored == limited && revoked != limited {
						require.ErrorContains(t, err, "weir tls unrevoke "+full, "it must not readmit the unlimited certificate")
						_, err = admin.Unrevoke(t.Context(), &weirv1.UnrevokeRequest{Name: full})
					}
					require.NoError(t, err, "%s, then %s", revoked, restored)
					require.False(t, c.Log.View().Revoked(full+".weir") || c.Log.View().Revoked(limited+".weir"))
				}
			}
		}
	})
}

func TestRevocationsThatWouldLockOutAreRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, admin := newRevocationCluster(t)
		for name, want := range map[string]string{
			"ann": "REVOCATION_UNSAFE", "ann.operator.weir": "REVOCATION_UNSAFE", "s3": "REVOCATION_UNSAFE", "s3.server": "REVOCATION_UNSAFE",
			"": "MALFORMED", "a b": "MALFORMED", "n1.agnet.weir": "MALFORMED", "s3.agent": "", "ann.reader": "",
		} {
			_, err := admin.Revoke(t.Context(), &weirv1.RevokeRequest{Name: name})
			require.Equal(t, want, client.Reason(err), "%q: %v", name, err)
		}
	})
}

// readToEnd returns the error that ends a stream, and counts the messages before it.
func readToEnd[M any](stream interface{ Recv() (*M, error) }) (messages int, err error) {
	for ; ; messages++ {
		if _, err := stream.Recv(); err != nil {
			return messages, err
		}
	}
}

func TestLosingAccessEndsOpenStreamsAndConnections(t *testing.T) {
	for reason, command := range map[string]fsm.Command{
		"SERVER_REMOVED":   &fsm.RemoveServer{Server: "s3", Done: true},
		"TLS_CERT_REVOKED": &fsm.RevokeNames{Names: []string{"bob.reader.weir"}},
	} {
		t.Run(reason, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, _ := newRevocationCluster(t)
				ctx := within(t, time.Minute)
				cc := c.connAs(t, map[string]string{"SERVER_REMOVED": "s3.server", "TLS_CERT_REVOKED": "bob.reader"}[reason], "s2")
				bystander := c.connAs(t, "eve.reader", "s2")
				watch, idle, other := openChangeWatch(ctx, t, cc), openHealthWatch(ctx, t, cc), openChangeWatch(ctx, t, bystander)
				blocked, err := reflectionv1.NewServerReflectionClient(cc).ServerReflectionInfo(ctx)
				require.NoError(t, err)
				synctest.Wait()

				began := time.Now()
				c.Log.MustApply(t, command)
				c.Log.MustApply(t, &fsm.RegisterNode{Node: "secret", LeaseMS: 2000, ClockClass: 1, Protocol: 1})
				messages, err := readToEnd(watch)
				require.Zero(t, messages, "nothing is sent after the entry")
				requireStatusReason(t, reason, err)
				_, err = readToEnd(idle)
				requireStatusReason(t, reason, err)
				_, err = readToEnd(blocked)
				require.Equal(t, codes.Unavailable, status.Code(err), "a handler that waits for the client ends with its connection")
				require.LessOrEqual(t, time.Since(began), time.Second)

				_, err = other.Recv()
				require.NoError(t, err)
				require.Equal(t, connectivity.Ready, bystander.GetState())
			})
		})
	}
}

func openChangeWatch(ctx context.Context, t *testing.T, cc *grpc.ClientConn) grpc.ServerStreamingClient[weirv1.WatchResponse] {
	stream, err := weirv1.NewChangesClient(cc).Watch(ctx, &weirv1.WatchRequest{})
	require.NoError(t, err)
	_, err = stream.Recv()
	require.NoError(t, err)
	return stream
}

func openHealthWatch(ctx context.Context, t *testing.T, cc *grpc.ClientConn) healthv1.Health_WatchClient {
	stream, err := healthv1.NewHealthClient(cc).Watch(ctx, &healthv1.HealthCheckRequest{})
	require.NoError(t, err)
	_, err = stream.Recv()
	require.NoError(t, err)
	return stream
}

// The connection of a relayed session belongs to the relay, so closing the revoked agent's connections would not end it.
func TestARelayedSessionEndsWhenItsAgentOrItsRelayLosesAccess(t *testing.T) {
	for reason, command := range map[string]fsm.Command{
		"LEADER_UNREACHABLE": &fsm.RemoveServer{Server: "s3", Done: true},
		"TLS_CERT_REVOKED":   &fsm.RevokeNames{Names: []string{"n1.agent.weir"}},
	} {
		t.Run(reason, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, _ := newRevocationCluster(t)
				c.Server("s1").SetHooks(apitest.Hooks{Serve: func(ctx context.Context, _ session.LeaderStream, _ session.Hello) error {
					<-ctx.Done()
					return ctx.Err()
				}})
				ctx := metadata.AppendToOutgoingContext(within(t, time.Minute), "weir-forwarded", "s3", "weir-caller", "n1.agent.weir")
				stream, err := weirv1.NewNodeSessionClient(c.connAs(t, "s3.server", "s1")).Session(ctx)
				require.NoError(t, err)
				require.NoError(t, stream.Send(&weirv1.SessionRequest{Message: &weirv1.SessionRequest_Hello{Hello: &weirv1.Hello{Node: "n1"}}}))
				accepted, err := stream.Header()
				require.NoError(t, err)
				require.NotEmpty(t, accepted.Get("weir-session"))

				c.Log.MustApply(t, command)
				_, err = readToEnd(stream)
				requireStatusReason(t, reason, err)
			})
		})
	}
}

func TestOnlyMembersMayForwardACaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newRevocationCluster(t)
		outsider := c.connAs(t, "s9.server", "s1")
		methods := registeredMethods(t, outsider)
		c.Log.MustApply(t, &fsm.AnnounceServer{Server: "s9", Address: "s9:1", HighestLevel: fsm.HighestLevel})
		ctx := metadata.AppendToOutgoingContext(t.Context(), "weir-forwarded", "s9", "weir-caller", "ann.operator.weir")
		for _, m := range methods {
			err := callNaming(ctx, outsider, m, "ann")
			requireStatusReason(t, "LEADER_UNREACHABLE", err) // not final for the original caller, who can try a member
			require.ErrorContains(t, err, "s9 is not a member")
		}
	})
}

func TestDrainedAndFencedAgentsGetNoTasks(t *testing.T) {
	withSlotFixture(t, func(t *testing.T, w *slotFixture) {
		w.agent("drained", nil)
		w.agent("fenced", nil)
		w.Log.MustApply(t, &fsm.StartDrain{Node: "drained"})
		w.Log.MustApply(t, &fsm.FenceNode{Node: "fenced"})
		list := func() error {
			_, err := weirv1.NewSourcesClient(w.api).ListSlots(t.Context(), &weirv1.ListSlotsRequest{Source: sourceA})
			return err
		}
		err := list()
		require.Equal(t, "NO_CAPABLE_NODE", client.Reason(err))
		require.ErrorContains(t, err, "node drained is drained")
		require.ErrorContains(t, err, "weir node clear drained")
		require.Zero(t, w.runs)

		w.Log.MustApply(t, &fsm.ClearDrain{Node: "drained"})
		require.NoError(t, list())
	})
}
