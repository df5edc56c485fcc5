package shards

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/semaphore"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/node/noderuntime"
)

type bubbleClock struct{ origin time.Time }

func (c bubbleClock) Now() clock.Reading { return clock.Reading{}.Add(time.Since(c.origin)) }

func TestPermanentErrorsEndTheWorker(t *testing.T) {
	rejection := func(reason string) error {
		info := &errdetails.ErrorInfo{Domain: "weir", Reason: reason, Metadata: map[string]string{"class": "rejected"}}
		s, err := status.New(codes.FailedPrecondition, "no").WithDetails(info)
		require.NoError(t, err)
		return s.Err()
	}
	const get, register = weirv1.Groups_GetGroup_FullMethodName, weirv1.NodeSession_Register_FullMethodName
	for want, failures := range map[string]map[string]error{
		"PERMISSION_DENIED": {get: rejection("PERMISSION_DENIED")},
		"FEATURE_LEVEL: no": {register: rejection("FEATURE_LEVEL")},
	} {
		synctest.Test(t, func(t *testing.T) {
			server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
				method, _ := grpc.MethodFromServerStream(stream)
				if method == weirv1.NodeSession_Session_FullMethodName {
					t.Error("the worker has opened a session")
				}
				if err := failures[method]; err != nil {
					return err
				}
				return stream.SendMsg(&emptypb.Empty{})
			}))
			listener := bufconn.Listen(1 << 16)
			go func() { _ = server.Serve(listener) }()
			defer server.Stop()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			began := time.Now()
			config := Config{Group: "g", Servers: []string{"fake:1"}, Clock: bubbleClock{began}, Logger: hclog.NewNullLogger()}
			config.Dial = func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }
			err := Run(ctx, config, func(context.Context, *Shard) error { return nil })
			require.ErrorContains(t, err, want)
			require.Equal(t, client.Reason(err) == reasonFeatureLevel, time.Since(began) >= waitForLevel, want)
		})
	}
}

// restorable is a cluster whose generation and group the test sets.
type restorable struct {
	noderuntime.Dialer
	weirv1.GroupsClient

	generation uint64
	hasGroup   bool
}

func (c *restorable) Register(_ context.Context, r session.Registration) (session.Registered, error) {
	id, err := fsm.ParseToken(strconv.FormatUint(c.generation, 10) + ".1")
	return session.Registered{Group: r.Group, Incarnation: fsm.Incarnation(id)}, err
}

func (c *restorable) GetGroup(context.Context, *weirv1.GetGroupRequest, ...grpc.CallOption) (*weirv1.GetGroupResponse, error) {
	if !c.hasGroup {
		return nil, &client.Error{Reason: fsm.UnknownGroup.String()}
	}
	return &weirv1.GetGroupResponse{Group: &weirv1.Group{Count: 1}}, nil
}

func (c *restorable) CreateGroup(context.Context, *weirv1.CreateGroupRequest, ...grpc.CallOption) (*weirv1.CreateGroupResponse, error) {
	c.hasGroup = true
	return &weirv1.CreateGroupResponse{}, nil
}

func TestWorkerCreatesItsGroupOnlyAtFirstAndAfterARestore(t *testing.T) {
	cluster, config := &restorable{}, Config{Group: "g", Count: 1, Logger: hclog.NewNullLogger()}
	dialer := &groupDialer{
		Dialer: cluster, config: config, group: &groupPresence{config: config, groups: cluster},
		api: &connection{registering: semaphore.NewWeighted(1)}, proof: &exitProof{},
	}
	for _, step := range []struct {
		name       string
		generation uint64
		creates    bool
	}{{"first", 1, true}, {"restored", 2, true}, {"removed", 2, false}, {"restored after the removal", 3, false}} {
		cluster.generation, cluster.hasGroup = step.generation, false
		_, err := dialer.Register(t.Context(), session.Registration{Group: "g"})
		require.NoError(t, err)
		require.Equal(t, step.creates, cluster.hasGroup, step.name)
	}
}

func TestInvalidSettingsAreRejected(t *testing.T) {
	for want, config := range map[string]Config{
		"lowercase":           {},
		"count of shards":     {Group: "g", Count: -1},
		"worker name":         {Group: "g", Name: "a\nb"},
		"the lease is 1m0s":   {Group: "g", Lease: time.Minute},
		"not be negative":     {Group: "g", StopGrace: -1},
		"WRITE_TIME_TOO_LONG": {Group: "g", MaxWrite: DefaultLease},
	} {
		require.ErrorContains(t, config.Validate(), want)
	}
}

func TestConnectionSettingsComeFromTheEnvironment(t *testing.T) {
	env := map[string]string{"WEIR_SERVERS": "a:1, b:2", "WEIR_DIR": t.TempDir(), "WEIR_TLS_CA": "a", "WEIR_TLS_CERT": "c", "WEIR_TLS_KEY": "k"}
	getenv := func(name string) string { return env[name] }
	got, err := Config{}.clientConfig(getenv)
	require.NoError(t, err)
	require.Equal(t, []string{"a:1", "b:2"}, got.Addresses)
	require.Equal(t, TLSFiles{CA: "a", Cert: "c", Key: "k"}, got.TLS)

	got, err = Config{Servers: []string{"c:3"}, TLS: TLSFiles{CA: "own"}}.clientConfig(getenv)
	require.NoError(t, err)
	require.Equal(t, []string{"c:3"}, got.Addresses)
	require.Equal(t, TLSFiles{CA: "own"}, got.TLS)

	delete(env, "WEIR_SERVERS")
	_, err = defaultServers(getenv)
	require.ErrorContains(t, err, "WEIR_DIR")
	require.NoError(t, os.WriteFile(filepath.Join(env["WEIR_DIR"], "weir-dev.json"), []byte(`{"servers": ["d:4"]}`), 0o600))
	servers, err := defaultServers(getenv)
	require.NoError(t, err)
	require.Equal(t, []string{"d:4"}, servers)
}
