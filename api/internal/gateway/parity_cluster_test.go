package gateway_test

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/internal/apitest"
	"github.com/weir-project/weir/api/server"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/identity/grpctls"
	"github.com/weir-project/weir/internal/base/identity/identitytest"
)

// cluster has three servers with TLS, led by s1, and an agent whose tasks succeed unless they name brokenURI. Its changefeed
// "feed" has an undecided barrier and the dispatchers 1 to 6 (the trigger), of which 2 runs on n1. Node n2 is idle.
type cluster struct {
	*apitest.Cluster

	ca     identitytest.CA
	http   map[fsm.ServerID]*bufconn.Listener
	shards fsm.DispatcherID // the last of withShards
}

const brokenURI = "postgres://u@broken/db?sslmode=disable"

func newCluster(t *testing.T) *cluster {
	c := &cluster{ca: identitytest.New(t), http: map[fsm.ServerID]*bufconn.Listener{}}
	c.Cluster = apitest.New(t, 3, func(config *server.Config) {
		c.http[config.ID] = bufconn.Listen(1 << 16)
		config.HTTP.Listener = c.http[config.ID]
		config.Credentials = grpctls.New(c.ca.Store(string(config.ID)+".server"), nil)
		config.PeerCredentials, config.Backend = config.Credentials, membership{config.Backend.(*apitest.Replica)}
	})
	for _, id := range []fsm.ServerID{"s1", "s2", "s3"} {
		c.Log.MustApply(t, &fsm.AnnounceServer{Server: id, Address: apitest.Address(id), HighestLevel: fsm.HighestLevel})
	}
	c.Log.Seed(t)
	c.Log.Run(t, 2, "n1")
	c.undecidedBarrier(t)
	c.Log.MustApply(t, &fsm.RegisterNode{Node: "retired", LeaseMS: 2000, ClockClass: 1, Protocol: 1})
	c.Log.MustApply(t, &fsm.Goodbye{Node: "retired", Incarnation: c.Log.View().Meta().LastIncarnation})
	node, _ := c.Log.View().Node("n1")
	leader := c.ClientWith(client.Config{Addresses: []string{apitest.Address("s1")}, Credentials: grpctls.New(c.ca.Store("n1.agent"), nil)})
	go (&apitest.Agent{
		Node: fsm.Facts{Node: node.Name, Incarnation: node.Incarnation}, Leader: weirv1.NewNodeTasksClient(leader), Run: runTask,
	}).Serve(t.Context())
	synctest.Wait()
	return c
}

// undecidedBarrier has the trigger's placement end after a write with an unknown outcome.
func (c *cluster) undecidedBarrier(t *testing.T) {
	c.Log.Run(t, 6, "n3")
	view := c.Log.View()
	feed, _ := view.Changefeed("feed")
	trigger, _ := view.Dispatcher(feed.Trigger)
	key := fsm.BarrierKey{Changefeed: feed.ID, Run: feed.Run, At: fsm.Position{TS: 50, Stage: fsm.StageDDL}}
	pairs := []fsm.Pair{{Dispatcher: trigger.ID, Epoch: trigger.Epoch}}
	for _, report := range []fsm.BarrierReport{
		{Key: key, Pairs: pairs, What: fsm.BarrierReportWaiting, Spec: fsm.BarrierSpec{Influence: fsm.InfluenceSchema, Schema: "other", Statement: "DDL"}},
		{Key: key, Pairs: pairs, What: fsm.BarrierReportUnknown, Permission: 1},
	} {
		c.Log.MustApply(t, &fsm.ReportBarrier{Node: "n3", Incarnation: trigger.Incarnation, Reports: []fsm.BarrierReport{report}})
	}
	c.Log.MustApply(t, &fsm.Goodbye{Node: "n3", Incarnation: trigger.Incarnation})
}

type membership struct{ *apitest.Replica }

func (membership) MemberStates() []*weirv1.MemberState {
	return []*weirv1.MemberState{{Id: "s1", Voter: true}}
}
func (membership) CheckRemoval(context.Context, fsm.ServerID) error { return nil }
func (membership) Lineage() string                                  { return "" }

func (membership) TransferLeadership(_ context.Context, id fsm.ServerID) (fsm.ServerID, error) {
	if id != "s1" {
		return "", &server.Error{Kind: server.TransferFailed}
	}
	return id, nil
}

func runTask(_ context.Context, task *weirv1.Task, _ func(context.Context) error) (*weirv1.TaskResult, error) {
	if task.GetSource() == brokenURI || task.GetSink() == brokenURI {
		return nil, errors.New("connection refused")
	}
	return &weirv1.TaskResult{
		Start: &weirv1.Position{Ts: 1 << 60}, Slots: []*weirv1.Slot{{Name: "slot"}}, Tables: task.GetTables(),
	}, nil
}

// answer is the outcome of a call: its first messages, or its error.
type answer struct {
	messages []proto.Message
	failure  *status.Status
}

// protocol connects to a server with the certificate NAME.ROLE.
type protocol func(t *testing.T, c *cluster, name string, to fsm.ServerID) caller

// caller sends a request that is given as JSON, and receives at most limit messages.
type caller func(t *testing.T, method protoreflect.MethodDescriptor, body string, limit int) answer

func pathOf(method protoreflect.MethodDescriptor) string {
	return "/" + string(method.Parent().FullName()) + "/" + string(method.Name())
}

func parse(t *testing.T, message protoreflect.MessageDescriptor, body string) proto.Message {
	m := dynamicpb.NewMessage(message)
	require.NoError(t, protojson.Unmarshal([]byte(body), m), body)
	return m
}

func overGRPC(t *testing.T, c *cluster, name string, to fsm.ServerID) caller {
	cc, err := grpc.NewClient("passthrough:///"+apitest.Address(to),
		grpc.WithContextDialer(c.Dial), grpc.WithTransportCredentials(grpctls.New(c.ca.Store(name), nil)))
	require.NoError(t, err)
	t.Cleanup(func() { _ = cc.Close() })
	return func(t *testing.T, method protoreflect.MethodDescriptor, body string, limit int) (a answer) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		stream, err := cc.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, pathOf(method))
		require.NoError(t, err)
		_ = stream.SendMsg(parse(t, method.Input(), body)) // RecvMsg returns any error
		for len(a.messages) < limit {
			m := dynamicpb.NewMessage(method.Output())
			if err := stream.RecvMsg(m); err != nil {
				if !errors.Is(err, io.EOF) {
					a.failure = status.Convert(err)
				}
				break
			}
			a.messages = append(a.messages, m)
		}
		return a
	}
}

func overJSON(t *testing.T, c *cluster, name string, to fsm.ServerID) caller {
	store := c.ca.Store(name)
	transport := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		raw, err := c.http[to].DialContext(ctx)
		if err != nil {
			return nil, err
		}
		return store.Connect(ctx, raw, "http/1.1")
	}}
	t.Cleanup(transport.CloseIdleConnections)
	return func(t *testing.T, method protoreflect.MethodDescriptor, body string, limit int) (a answer) {
		synctest.Wait() // bufconn may apply the deadline that ends the previous request to the next one
		resp, err := transport.RoundTrip(request(pathOf(method), strings.NewReader(body)))
		require.NoError(t, err)
		defer func() { _ = resp.Body.Close() }()
		switch {
		case resp.StatusCode != http.StatusOK:
			a.failure = parseStatus(t, bodyOf(t, resp))
			require.Equal(t, infoOf(a.failure).GetReason(), resp.Header.Get("Weir-Reason"))
		case !method.IsStreamingServer():
			a.messages = append(a.messages, parse(t, method.Output(), bodyOf(t, resp)))
		default:
			for lines := bufio.NewScanner(resp.Body); len(a.messages) < limit && lines.Scan(); {
				var line struct{ Result, Error json.RawMessage }
				require.NoError(t, json.Unmarshal(lines.Bytes(), &line))
				if line.Error != nil {
					a.failure = parseStatus(t, string(line.Error))
				} else {
					a.messages = append(a.messages, parse(t, method.Output(), string(line.Result)))
				}
			}
		}
		return a
	}
}

// withShards creates a resizable group when a row first names its two shards, so that it does not change the ids of earlier rows.
func (c *cluster) withShards(t *testing.T, fields string) string {
	if _, exists := c.Log.View().Group("counted"); !exists && strings.Contains(fields, "$SHARD") {
		c.Log.MustApply(t, &fsm.SetFeatureLevel{Level: fsm.HighestLevel})
		c.Log.MustApply(t, &fsm.RegisterNode{
			Node: "counted/w", Group: "counted", LeaseMS: 2000, ClockClass: 1, Protocol: 1, Resizable: true, Barriers: fsm.BarriersArrive,
		})
		c.Log.MustApply(t, &fsm.CreateGroup{Name: "counted", Count: 2})
		c.shards = c.Log.View().Meta().LastDispatcher
	}
	return strings.NewReplacer("$SHARD", fmt.Sprint(c.shards-1), "$OTHER", fmt.Sprint(c.shards)).Replace(fields)
}
