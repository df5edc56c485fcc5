package plane_test

import (
	"context"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/testing/cluster"
	"github.com/weir-project/weir/leader"
)

// A worker written from docs/reference/protocol.md can register, hold its lease, run dispatchers and deregister.
func TestAWorkerWrittenFromTheProtocolPageWorks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Config{Servers: 1})
		call, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		_, err := c.Client("admin").CreateChangefeed(call, &weirv1.CreateChangefeedRequest{
			Name: "f", Source: "own:source", Sink: "own:sink", SinkFenced: true, Tables: []*weirv1.TableSpec{{Schema: "public", Name: "t"}},
		})
		require.NoError(t, err)

		w, err := newProtocolWorker("java", c.Servers[0].Address(), c.Net.Dialer("java"))
		require.NoError(t, err)
		defer func() { require.NoError(t, w.conn.Close()) }()
		require.NoError(t, w.register(call))
		session, leave := context.WithCancel(t.Context())
		left := make(chan error, 1)
		go func() { left <- w.session(session) }()
		reader := weirv1.NewNodesClient(w.conn)
		node := func() *weirv1.Node {
			n, err := reader.GetNode(call, &weirv1.GetNodeRequest{Name: "java"})
			require.NoError(t, err)
			return n.GetNode()
		}
		rows := func() []*weirv1.Dispatcher {
			list, err := weirv1.NewDispatchersClient(w.conn).ListDispatchers(call, &weirv1.ListDispatchersRequest{})
			require.NoError(t, err)
			return list.GetDispatchers()
		}
		c.Await("the table and the trigger run, and both sides agree on that", func() bool {
			running := 0
			for _, d := range rows() {
				if d.GetNode() == "java" && d.GetPhase() == weirv1.Phase_PHASE_RUNNING {
					running++
				}
			}
			lease := node().GetLease()
			return running == 2 && w.writable() && lease.GetGateOpen() && lease.GetSetHashEqual() && lease.GetNamed()
		})
		c.Await("more heartbeats are acknowledged than fit in a lease", func() bool { return w.beats() > 12 })
		require.True(t, w.writable(), "the lease is held for longer than its duration")

		leave()
		require.Error(t, <-left)
		require.Empty(t, w.closed)
		require.NoError(t, w.goodbye(call, &weirv1.Position{Ts: 4711}))
		require.Equal(t, weirv1.NodeStatus_NODE_STATUS_GONE, node().GetStatus())
		for _, d := range rows() {
			require.Equal(t, weirv1.Phase_PHASE_ABSENT, d.GetPhase(), "there is no other node")
			require.EqualValues(t, 4711, d.GetPosition().GetTs(), "the next owner starts from there")
		}
	})
}

func TestTheProtocolPagesRegistrationIsAccepted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		example := regexp.MustCompile("(?s)\n## Register\n.*?```json\n(.*?)```").FindStringSubmatch(protocolPage(t))
		require.NotNil(t, example)
		request := &weirv1.RegisterRequest{}
		require.NoError(t, protojson.Unmarshal([]byte(example[1]), request))

		c := cluster.Start(t, cluster.Config{Servers: 1})
		w, err := newProtocolWorker("", c.Servers[0].Address(), c.Net.Dialer("worker")) // its plain connection adds nothing to the request
		require.NoError(t, err)
		defer func() { require.NoError(t, w.conn.Close()) }()
		response, err := weirv1.NewNodeSessionClient(w.conn).Register(t.Context(), request)
		require.NoError(t, err)
		require.Equal(t, "outbox", response.GetGroup())
		require.Equal(t, request.GetLeaseMs(), response.GetLeaseMs())
	})
}

func protocolPage(t *testing.T) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/reference/protocol.md")
	require.NoError(t, err)
	return string(page)
}

func TestTheProtocolPagesVectorsAreRight(t *testing.T) {
	rows := regexp.MustCompile(`(?m)^\| (\d+) \| (\d+) \| .([0-9a-f]{16}). \|$`).FindAllStringSubmatch(protocolPage(t), -1)
	require.GreaterOrEqual(t, len(rows), 5)
	for _, row := range rows {
		d, err := strconv.ParseUint(row[1], 10, 64)
		require.NoError(t, err)
		e, err := strconv.ParseUint(row[2], 10, 64)
		require.NoError(t, err)
		hash, err := strconv.ParseUint(row[3], 16, 64)
		require.NoError(t, err)
		require.Equal(t, fsm.PairHash(fsm.DispatcherID(d), fsm.Epoch(e)), hash, "what the servers compute for %d, %d", d, e)
		require.Equal(t, pairHash(d, e), hash, "what the formula of the page gives")
	}
}

// Every message, field and value in docs/reference/protocol.md exists, and the page covers every session message, kind, answer and
// close reason.
func TestProtocolPageMatchesTheProtoFiles(t *testing.T) {
	page := protocolPage(t)
	known := map[string]bool{
		"NodeSession.Register": true, "NodeSession.Session": true, "NodeSession.Goodbye": true, "NodeSession.ReportExit": true,
		"CreateGroup": true, "ListMembers": true, "CreateChangefeed": true, "CLOCK_MONOTONIC_RAW": true,
		session.ReasonErrorsCaught: true, "SHARD_LAG_UNKNOWN": true, "NODE_TOO_OLD": true, "BARRIER_ACTION_FAILED": true,
	}
	tasks := weirv1.File_weir_v1_tasks_proto.Services().Get(0)
	known[string(tasks.Name())] = true
	for i := range tasks.Methods().Len() {
		known[string(tasks.Methods().Get(i).Name())] = true
	}
	for name := range weirv1.TaskKind_value {
		known[name] = true
	}
	for _, file := range []protoreflect.FileDescriptor{
		weirv1.File_weir_v1_session_proto, weirv1.File_weir_v1_common_proto, weirv1.File_weir_v1_barriers_proto,
		(&weirv1.WatchOwnersRequest{}).ProtoReflect().Descriptor().ParentFile(),
	} {
		isSession := file == weirv1.File_weir_v1_session_proto
		for i := range file.Messages().Len() {
			m := file.Messages().Get(i)
			known[string(m.Name())] = true
			for j := range m.Fields().Len() {
				known[string(m.Name())+"."+string(m.Fields().Get(j).Name())] = true
			}
			if m.Name() == "SessionRequest" || m.Name() == "SessionResponse" {
				for j := range m.Fields().Len() {
					require.Contains(t, page, "`"+string(m.Fields().Get(j).Message().Name())+"`")
				}
			}
		}
		for i := range file.Enums().Len() {
			values := file.Enums().Get(i).Values()
			for j := range values.Len() {
				name := string(values.Get(j).Name())
				known[name] = true
				if isSession && values.Get(j).Number() != 0 {
					require.Contains(t, page, "`"+name+"`", "undocumented enum value")
				}
			}
		}
	}
	for _, name := range regexp.MustCompile("`([A-Z][A-Za-z]+\\.[a-zA-Z_]+|[A-Z][a-z]+[A-Z][A-Za-z]+|[A-Z]+_[A-Z]+_[A-Z_]+)`").FindAllStringSubmatch(page, -1) {
		if !strings.HasPrefix(name[1], "GENERATION_") && name[1] != "ListNodes" {
			require.True(t, known[name[1]], "there is no %s", name[1])
		}
	}
	for _, reason := range []string{
		leader.CloseNotLeader, leader.CloseStaleIncarnation, leader.CloseStaleServer, leader.CloseWrongCluster,
		leader.CloseGenerationTooOld, leader.CloseServerStopping, leader.CloseReplaced, leader.CloseProtocol,
	} {
		require.Contains(t, page, "`"+reason+"`")
	}
}
