package server_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	reflectionv1 "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/internal/apitest"
	"github.com/weir-project/weir/api/server"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/identity/grpctls"
	"github.com/weir-project/weir/internal/base/identity/identitytest"
)

type tlsCluster struct {
	*apitest.Cluster

	ca identitytest.CA
}

// newTLSCluster starts three servers. Those listed as foreign have another CA.
func newTLSCluster(t *testing.T, foreign ...fsm.ServerID) tlsCluster {
	ca := identitytest.New(t)
	return tlsCluster{apitest.New(t, 3, func(c *server.Config) {
		issuer := ca
		if slices.Contains(foreign, c.ID) {
			issuer = identitytest.New(t)
		}
		c.Credentials = grpctls.New(issuer.Store(string(c.ID)+".server"), nil)
		c.PeerCredentials = c.Credentials
	}), ca}
}

func (c tlsCluster) connAs(t *testing.T, name string, to fsm.ServerID) *grpc.ClientConn {
	cc, err := grpc.NewClient("passthrough:///"+apitest.Address(to),
		grpc.WithContextDialer(c.Dial), grpc.WithTransportCredentials(grpctls.New(c.ca.Store(name), nil)))
	require.NoError(t, err)
	t.Cleanup(func() { _ = cc.Close() })
	return cc
}

// registeredMethods asks the server, so that a new service is tested without a change here.
func registeredMethods(t *testing.T, cc *grpc.ClientConn) (methods []protoreflect.MethodDescriptor) {
	stream, err := reflectionv1.NewServerReflectionClient(cc).ServerReflectionInfo(t.Context())
	require.NoError(t, err)
	require.NoError(t,
		stream.Send(&reflectionv1.ServerReflectionRequest{MessageRequest: &reflectionv1.ServerReflectionRequest_ListServices{}}))
	resp, err := stream.Recv()
	require.NoError(t, err)
	for _, service := range resp.GetListServicesResponse().GetService() {
		d, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(service.GetName()))
		require.NoError(t, err)
		all := d.(protoreflect.ServiceDescriptor).Methods()
		for i := range all.Len() {
			methods = append(methods, all.Get(i))
		}
	}
	return methods
}

// mayCall states the rules of docs/operate/security.md independently of the server's table.
func mayCall(role string, m protoreflect.MethodDescriptor, ownName bool) bool {
	switch service, name := m.Parent().Name(), m.Name(); {
	case strings.HasPrefix(string(m.FullName()), "grpc."), name == "GetStatus", name == "ListMembers":
		return true
	case role == "worker":
		ofGroup := []protoreflect.Name{
			"CreateGroup", "SetShards", "GetGroup", "ListShards", "GetOwner", "WatchOwners",
			"RequestBarrier", "GetGroupBarrier", "ListGroupBarriers", "CancelBarrier", "GetWatermark",
		}
		return ownName && (service == "NodeSession" || slices.Contains(ofGroup, name))
	case service == "NodeSession", service == "NodeTasks":
		return ownName && (role == "agent" || role == "server")
	case name == "PullHistory":
		return role == "server"
	case name == "Join", name == "AnnounceServer":
		return ownName && role == "server"
	case service == "Sources", service == "Sinks", service == "Backups", name == "CheckChangefeed", name == "VerifyChangefeed",
		m.Input().Fields().ByName("header") != nil:
		return role == "operator"
	default:
		return role != "agent" || name == "ListRevocations"
	}
}

// callNaming calls a unary or streaming method with a request that names a node or server. A name of the form GROUP/WORKER
// names that group too.
func callNaming(ctx context.Context, cc *grpc.ClientConn, m protoreflect.MethodDescriptor, name string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	var req proto.Message = dynamicpb.NewMessage(m.Input())
	fields := map[protoreflect.Name]any{
		"node": name, "server": name, "header": header(string(m.Name())).ProtoReflect(), "hello": (&weirv1.Hello{Node: name}).ProtoReflect(),
	}
	if group, _, isWorker := strings.Cut(name, "/"); isWorker {
		fields["group"], fields["name"] = group, group
	}
	for field, value := range fields {
		if f := m.Input().Fields().ByName(field); f != nil {
			req.ProtoReflect().Set(f, protoreflect.ValueOf(value))
		}
	}
	stream, err := cc.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, fmt.Sprintf("/%s/%s", m.Parent().FullName(), m.Name()))
	if err != nil {
		return err
	}
	_ = stream.SendMsg(req) // RecvMsg returns the status
	return stream.RecvMsg(dynamicpb.NewMessage(m.Output()))
}

func TestEveryRoleAgainstEveryMethod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTLSCluster(t)
		forwarder := c.connAs(t, "s3.server", "s1")
		methods := registeredMethods(t, forwarder)
		counts := map[bool]int{}
		for _, role := range []string{"reader", "operator", "agent", "server", "worker"} {
			suffix := map[string]string{"worker": "/w1"}[role]
			routes := map[string]*grpc.ClientConn{
				"leader": c.connAs(t, "me."+role, "s1"), "follower": c.connAs(t, "me."+role, "s2"), "forwarded": forwarder,
			}
			for route, cc := range routes {
				for _, m := range methods {
					ctx := t.Context()
					if route == "forwarded" { // the leader must not rely on the follower's check
						ctx = metadata.AppendToOutgoingContext(ctx, "weir-forwarded", "s3", "weir-caller", "me."+role+".weir")
					}
					for _, name := range []string{"me", "s3"} {
						err, allowed := callNaming(ctx, cc, m, name+suffix), mayCall(role, m, name == "me")
						require.Equal(t, allowed, status.Code(err) != codes.PermissionDenied, "%s calls %s for %s (%s): %v",
							role, m.FullName(), name, route, err)
						counts[allowed]++
						if !allowed {
							st, info, _, _ := details(t, err)
							require.Equal(t, "PERMISSION_DENIED", info.GetReason())
							require.Regexp(t, "certificate me."+role+".weir .* weir tls issue", st.Message())
						}
					}
				}
			}
		}
		t.Logf("5 roles, %d methods, 3 routes: %d calls allowed, %d denied", len(methods), counts[true], counts[false])
		require.GreaterOrEqual(t, len(methods), 50)
		require.Greater(t, min(counts[true], counts[false]), 400)
	})
}

func TestRequesterIsTheCertificate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTLSCluster(t)
		var by []string
		c.Server("s1").SetHooks(apitest.Hooks{Before: func(_ context.Context, p []fsm.Proposal) error {
			by = append(by, p[0].By)
			return nil
		}})
		req := &weirv1.StartDrainRequest{Header: &weirv1.RequestHeader{RequestId: "r", By: "leader"}, Name: "missing"}
		posing := metadata.AppendToOutgoingContext(t.Context(), "weir-caller", "ann.operator.weir")
		for _, to := range []fsm.ServerID{"s1", "s2"} {
			_, err := weirv1.NewNodesClient(c.connAs(t, "scheduler.operator", to)).StartDrain(t.Context(), req)
			require.Equal(t, codes.NotFound, status.Code(err))
			for _, name := range []string{"x.reader", "x.agent", "x.operator"} {
				_, err := weirv1.NewNodesClient(c.connAs(t, name, to)).StartDrain(posing, req)
				require.Equal(t, codes.PermissionDenied, status.Code(err), name)
			}
		}
		require.Equal(t, []string{"scheduler.operator.weir", "scheduler.operator.weir"}, by)
	})
}

func TestOnlyOperatorsDryRunAgainstASource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTLSCluster(t)
		denied := func(name string, splits uint32) bool {
			_, err := weirv1.NewExplainClient(c.connAs(t, name, "s2")).DryRun(within(t, time.Second), &weirv1.DryRunRequest{
				Request: &weirv1.DryRunRequest_AddTables{AddTables: &weirv1.AddTablesRequest{Tables: []*weirv1.TableSpec{{SplitCount: splits}}}},
			})
			return status.Code(err) == codes.PermissionDenied
		}
		require.False(t, denied("x.reader", 0))
		require.True(t, denied("x.reader", 2))
		require.False(t, denied("x.operator", 2))
	})
}

func TestRemovedServerLosesAccess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTLSCluster(t)
		cc := c.connAs(t, "s3.server", "s1")
		methods := registeredMethods(t, cc)
		c.Log.MustApply(t, &fsm.RemoveServer{Server: "s3", Done: true})
		for _, m := range methods {
			_, info, _, _ := details(t, callNaming(t.Context(), cc, m, "s3"))
			require.Equal(t, "SERVER_REMOVED", info.GetReason(), m.FullName())
		}
		_, err := weirv1.NewNodesClient(c.connAs(t, "x.reader", "s3")).ListNodes(t.Context(), &weirv1.ListNodesRequest{})
		require.Equal(t, codes.Unavailable, status.Code(err), "it cannot forward, and its caller tries another server")
	})
}

func TestBadCertificatesFailCallsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTLSCluster(t)
		c.Down("s1", true)
		addresses := []string{apitest.Address("s1"), apitest.Address("s2"), apitest.Address("s3")}
		with := func(c *apitest.Cluster, files client.TLSFiles) *client.Client {
			return c.ClientWith(client.Config{Addresses: addresses, TLS: files})
		}
		clients := map[string]*client.Client{
			"TLS_REQUIRED":       with(c.Cluster, client.TLSFiles{}),
			"TLS_CERT_EXPIRED":   with(c.Cluster, client.TLSFiles(c.ca.Files("n1.agent", time.Second))),
			"TLS_CERT_UNTRUSTED": with(c.Cluster, client.TLSFiles(identitytest.New(t).Files("n1.agent", time.Hour))),
			"TLS_NOT_ENABLED":    with(apitest.New(t, 3), client.TLSFiles(c.ca.Files("n1.agent", time.Hour))),
		}
		time.Sleep(2 * time.Second)
		began := time.Now()
		for reason, cl := range clients {
			_, open := cl.NodeDialer().Open(t.Context(), session.Hello{Node: "n1"})
			for _, err := range []error{open, pause(t.Context(), cl)} {
				require.Equal(t, reason, client.Reason(err), "%v", err)
				require.Equal(t, client.Rejected, asError(t, err).Class)
			}
		}
		require.Zero(t, time.Since(began), "no backoff")
	})
}

func TestOneBadServerDoesNotFailCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTLSCluster(t, "s3")
		c.Down("s1", true)
		c.Down("s2", true)
		time.AfterFunc(2*time.Second, func() { c.Down("s1", false) })
		resp, err := c.ClientWith(client.Config{
			Addresses: []string{apitest.Address("s3"), apitest.Address("s2"), apitest.Address("s1")},
			TLS:       client.TLSFiles(c.ca.Files("x.reader", time.Hour)),
		}).Status(t.Context(), true, nil)
		require.NoError(t, err)
		require.Contains(t, resp.GetMembers()[2].GetError(), "TLS_CERT_UNTRUSTED")
	})
}
