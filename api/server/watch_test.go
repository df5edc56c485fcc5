package server_test

import (
	"context"
	"fmt"
	"iter"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/weir-project/weir/api/internal/apitest"
	"github.com/weir-project/weir/api/server"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

type watchStream = grpc.ServerStreamingClient[weirv1.WatchResponse]

// brief describes a change as "TYPE KIND NAME STATE".
func brief(c *weirv1.Change) string {
	last := func(enum fmt.Stringer) string {
		return strings.ToLower(enum.String()[strings.LastIndex(enum.String(), "_")+1:])
	}
	var text string
	switch d := c.GetDispatcher(); {
	case d != nil:
		text = fmt.Sprintf("dispatcher %d %s %s>%s", d.GetId(), last(d.GetPhase()), c.GetPreviousNode(), d.GetNode())
	case c.GetOperator() != nil:
		text = fmt.Sprintf("operator %s %s", last(c.GetOperator().GetKind()), last(c.GetOperator().GetResult()))
	case c.GetNode() != nil:
		text = fmt.Sprintf("node %s %s", c.GetNode().GetName(), last(c.GetNode().GetStatus()))
	case c.GetChangefeed() != nil:
		text = fmt.Sprintf("changefeed %s %s", c.GetChangefeed().GetName(), last(c.GetChangefeed().GetStatus()))
	case c.GetBarrier() != nil:
		text = fmt.Sprintf("barrier %s %s", c.GetBarrier().GetChangefeed(), last(c.GetBarrier().GetStatus()))
	default:
		text = fmt.Sprintf("member %s leader=%t", c.GetMember().GetId(), c.GetMember().GetLeader())
	}
	return last(c.GetType()) + " " + text
}

// openWatch returns a stream whose start has been confirmed.
func openWatch(t *testing.T, cc *grpc.ClientConn, req *weirv1.WatchRequest) (watchStream, error) {
	stream, err := weirv1.NewChangesClient(cc).Watch(t.Context(), req)
	require.NoError(t, err)
	first, err := stream.Recv()
	require.Empty(t, first.GetChanges())
	return stream, err
}

// readTo returns the changes up to a log index.
func readTo(t *testing.T, stream watchStream, index uint64) (changes []string) {
	for {
		resp, err := stream.Recv()
		require.NoError(t, err)
		for _, c := range resp.GetChanges() {
			changes = append(changes, brief(c))
		}
		if resp.GetIndex() >= index {
			return changes
		}
	}
}

func requireReason(t *testing.T, want string, err error) {
	t.Helper()
	_, info, _, _ := details(t, err)
	require.Equal(t, want, info.GetReason())
}

func newest(c *apitest.Cluster) uint64 { return c.Log.View().Meta().Index }

// manyDispatchers creates a changefeed in one entry.
func manyDispatchers(t *testing.T, c *apitest.Cluster, name string, n int) {
	table := fsm.TableSpec{Name: name}
	for i := range n - 2 { // one more span, and the trigger
		table.SplitKeys = append(table.SplitKeys, fmt.Sprintf("%0100d", i))
	}
	c.Log.MustApply(t, &fsm.CreateChangefeed{Name: name, Source: "wal2json:x", Sink: "sqlite:y", SinkFenced: true, Tables: []fsm.TableSpec{table}})
}

// incident moves dispatcher 1 to n2, fences n1, changes the leader, and opens a sync point.
func incident(t *testing.T, c *apitest.Cluster) {
	n1, _ := c.Log.View().Node("n1")
	c.Log.MustApply(t, &fsm.Tick{Base: n1.Incarnation, Bits: []byte{7}})
	c.Log.MustApply(t, &fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: 1, From: "n1", To: "n2"})
	c.Log.Report(t, 1, fsm.ReportStopped)
	c.Log.Report(t, 1, fsm.ReportRunning)
	c.Log.MustApply(t, &fsm.FenceNode{Node: "n1"})
	c.Lead("s2")
	c.Log.MustApply(t, &fsm.AdmitOperator{Op: fsm.OpRemove, Dispatcher: 5})
	view := c.Log.View()
	feed, _ := view.Changefeed("feed")
	d, _ := view.Dispatcher(1)
	c.Log.MustApply(t, &fsm.ReportBarrier{Node: "n2", Incarnation: d.Incarnation, Reports: []fsm.BarrierReport{{
		Key: fsm.BarrierKey{Changefeed: feed.ID, Run: feed.Run, At: fsm.Position{TS: 5, Stage: fsm.StageDDL}}, What: fsm.BarrierReportWaiting,
		Spec:  fsm.BarrierSpec{Influence: fsm.InfluenceTables, Tables: []fsm.TableRef{{Name: "t"}}},
		Pairs: []fsm.Pair{{Dispatcher: 1, Epoch: d.Epoch}},
	}}})
}

func TestWatchSendsTheSameChangesLiveAndFromThePast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := seeded(t)
		start := newest(c)
		live, err := openWatch(t, c.Conn("s2"), &weirv1.WatchRequest{})
		require.NoError(t, err)
		incident(t, c)
		all := []string{
			"updated dispatcher 1 stopping n1>n1", "created operator move unspecified",
			"updated dispatcher 1 starting n1>n2", "updated operator move unspecified",
			"updated dispatcher 1 running n2>n2", "deleted operator move done",
			"updated node n1 fenced",
			"updated member s1 leader=false", "updated member s2 leader=true",
			"deleted dispatcher 5 absent >", "deleted operator remove done",
			"updated dispatcher 1 running n2>n2", "created barrier feed collecting",
		}
		require.Equal(t, all, readTo(t, live, newest(c)))
		c.Log.Pass(t, 1)
		for want, filter := range map[string]*weirv1.ChangeFilter{
			"abcdefghijklm": nil,
			"ghi":           {Kinds: []weirv1.ObjectKind{weirv1.ObjectKind_OBJECT_KIND_NODE, weirv1.ObjectKind_OBJECT_KIND_MEMBER}},
			"abcdfg":        {Node: "n1"},
			"jk":            {Dispatcher: 5},
			"abcdefjklm":    {Changefeed: "feed"},
			"abcdef":        {Operator: uint64(c.Log.World().Finished[1].ID)},
			"":              {Changefeed: "other"},
		} {
			var selected []string
			for _, letter := range want {
				selected = append(selected, all[letter-'a'])
			}
			past, err := openWatch(t, c.Conn("s1"), &weirv1.WatchRequest{AfterIndex: start, Filter: filter})
			require.NoError(t, err)
			require.Equal(t, selected, readTo(t, past, newest(c)), "%v", filter)
		}
	})
}

func TestWatchReportsWatermarksOnlyOnRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := apitest.New(t, 1)
		c.Log.MustApply(t, &fsm.CreateChangefeed{Name: "feed", Source: "wal2json:x", Sink: "sqlite:y", SinkFenced: true})
		inc := c.Log.MustApply(t, &fsm.RegisterNode{Node: "n1", LeaseMS: 2000, ClockClass: 1, Protocol: 1}).Facts.Incarnation
		c.Log.Run(t, 1, "n1")
		start := newest(c)
		feed, _ := c.Log.View().Changefeed("feed")
		_, hash := c.Log.View().RunningSet(feed.ID, inc)
		c.Log.MustApply(t, &fsm.AdvanceCheckpoint{
			Changefeed: feed.ID, Run: feed.Run, To: fsm.At(9), Nodes: []fsm.NodeMinimum{{Incarnation: inc, SetHash: hash, Minimum: fsm.At(9)}},
		})
		for watermarks, want := range map[bool][]string{false: nil, true: {"updated changefeed feed running"}} {
			stream, err := openWatch(t, c.Conn("s1"), &weirv1.WatchRequest{AfterIndex: start, Filter: &weirv1.ChangeFilter{Watermarks: watermarks}})
			require.NoError(t, err)
			require.Equal(t, want, readTo(t, stream, newest(c)))
		}
	})
}

func TestWatchRejectsAStartThatItCannotServe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := apitest.New(t, 1, func(c *server.Config) { c.Limits.WatchBuffer, c.Limits.Watchers = 1000, 1 })
		c.Log.Seed(t)
		c.Log.Compact(3)
		seeded := newest(c)
		manyDispatchers(t, c, "a", 10)
		manyDispatchers(t, c, "b", 10)
		for _, row := range []struct {
			want string
			req  *weirv1.WatchRequest
		}{
			{"WATCH_EXPIRED", &weirv1.WatchRequest{AfterIndex: 2}},      // compacted
			{"WATCH_EXPIRED", &weirv1.WatchRequest{AfterIndex: seeded}}, // more than the buffer holds
			{"WATCH_EXPIRED", &weirv1.WatchRequest{AfterIndex: 1000, Generation: 6}},
			{"INDEX_NOT_REACHED", &weirv1.WatchRequest{AfterIndex: 1000, Generation: 7}},
			{"MALFORMED", &weirv1.WatchRequest{Filter: &weirv1.ChangeFilter{Kinds: []weirv1.ObjectKind{99}}}},
		} {
			_, err := openWatch(t, c.Conn("s1"), row.req)
			requireReason(t, row.want, err)
		}
		stream, err := openWatch(t, c.Conn("s1"), &weirv1.WatchRequest{AfterIndex: seeded + 1})
		require.NoError(t, err, "one entry may exceed the buffer")
		require.Len(t, readTo(t, stream, newest(c)), 11)
		_, err = openWatch(t, c.Conn("s1"), &weirv1.WatchRequest{})
		requireReason(t, "OVERLOADED", err)
	})
}

// stalledWatch opens a watch on a connection whose flow control window stays small.
func stalledWatch(t *testing.T, c *apitest.Cluster) watchStream {
	cc, err := grpc.NewClient("passthrough:///"+apitest.Address("s1"), grpc.WithContextDialer(c.Dial),
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithStaticStreamWindowSize(1<<16))
	require.NoError(t, err)
	t.Cleanup(func() { _ = cc.Close() })
	stream, err := openWatch(t, cc, &weirv1.WatchRequest{})
	require.NoError(t, err)
	return stream
}

func TestASlowWatcherExpiresWithoutAGapAndDelaysNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := apitest.New(t, 1, func(c *server.Config) { c.Limits.WatchBuffer = 100 << 10 })
		slow := stalledWatch(t, c)
		fast, err := openWatch(t, c.Conn("s1"), &weirv1.WatchRequest{})
		require.NoError(t, err)
		var all, got []string
		for i := range 8 {
			manyDispatchers(t, c, fmt.Sprint("f", i), 150)
			all = append(all, readTo(t, fast, newest(c))...)
		}
		require.Len(t, all, 8*151)
		for err == nil {
			var resp *weirv1.WatchResponse
			resp, err = slow.Recv()
			for _, change := range resp.GetChanges() {
				got = append(got, brief(change))
			}
		}
		requireReason(t, "WATCH_EXPIRED", err)
		require.Equal(t, all[:len(got)], got)
	})
}

func TestWatchersDoNotHoldUpAShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := apitest.New(t, 1)
		stalledWatch(t, c)
		idle, err := openWatch(t, c.Conn("s1"), &weirv1.WatchRequest{Filter: &weirv1.ChangeFilter{Node: "none"}})
		require.NoError(t, err)
		manyDispatchers(t, c, "big", 1000)
		time.Sleep(time.Second)
		began := time.Now()
		require.NoError(t, c.Stop("s1"))
		require.LessOrEqual(t, time.Since(began), 200*time.Millisecond)
		_, err = idle.Recv()
		requireReason(t, "SHUTTING_DOWN", err)
	})
}

// logReads counts how often a server reads its log.
type logReads struct {
	*apitest.Replica
	reads chan struct{}
}

func (l logReads) Entries(ctx context.Context, after, through uint64) iter.Seq2[fsm.Entry, error] {
	l.reads <- struct{}{}
	return l.Replica.Entries(ctx, after, through)
}

func TestAServerWithoutWatchersReplaysNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reads := make(chan struct{}, 100)
		c := apitest.New(t, 1, func(c *server.Config) { c.Backend = logReads{c.Backend.(*apitest.Replica), reads} })
		readsAfterATick := func() int {
			before := len(reads)
			c.Log.MustApply(t, &fsm.Tick{})
			time.Sleep(time.Second)
			return len(reads) - before
		}
		require.Zero(t, readsAfterATick())
		cc := c.Conn("s1")
		for range 3 {
			_, err := openWatch(t, cc, &weirv1.WatchRequest{})
			require.NoError(t, err)
		}
		require.Equal(t, 1, readsAfterATick(), "all watchers share one replay")
		require.NoError(t, cc.Close())
		time.Sleep(11 * time.Second)
		require.Zero(t, readsAfterATick())
	})
}

func TestALargeEntryArrivesInFragmentsThatTheClientJoins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := apitest.New(t, 1)
		start := newest(c)
		manyDispatchers(t, c, "small", 2)
		manyDispatchers(t, c, "big", 1000)
		stream, err := openWatch(t, c.Conn("s1"), &weirv1.WatchRequest{AfterIndex: start})
		require.NoError(t, err)
		require.Len(t, readTo(t, stream, start+1), 3, "a fragment holds no other entry's changes")
		resp, err := stream.Recv()
		require.NoError(t, err)
		require.True(t, resp.GetFragment())
		require.Equal(t, start+1, resp.GetIndex())
		for resp, err := range c.Client().Watch(t.Context(), &weirv1.WatchRequest{AfterIndex: start + 1}) {
			require.NoError(t, err)
			if len(resp.GetChanges()) > 0 {
				require.Len(t, resp.GetChanges(), 1001)
				break
			}
		}
	})
}

func TestTheClientResumesAWatchAtOtherServers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := apitest.New(t, 3)
		register := func(name fsm.NodeName) {
			c.Log.MustApply(t, &fsm.RegisterNode{Node: name, LeaseMS: 2000, ClockClass: 1, Protocol: 1})
		}
		var got []string
		for resp, err := range c.Client().Watch(t.Context(), &weirv1.WatchRequest{AfterIndex: 2}) {
			require.NoError(t, err)
			if len(resp.GetChanges()) == 0 {
				continue
			}
			got = append(got, brief(resp.GetChanges()[0]))
			if len(got) == 3 {
				break
			}
			id := fsm.ServerID(resp.GetServer())
			if len(got) == 1 {
				require.NoError(t, c.Stop(id))
			} else {
				c.Server(id).SetContact(false)
				c.Server(id).Freeze()
			}
			register(fsm.NodeName(fmt.Sprint("n", len(got))))
		}
		require.Equal(t, []string{"created member s1 leader=true", "created node n1 live", "created node n2 live"}, got)

		c.Log.Compact(7)
		for _, err := range c.Client().Watch(t.Context(), &weirv1.WatchRequest{AfterIndex: 1, AllowStale: true}) {
			require.Equal(t, "WATCH_EXPIRED", asError(t, err).Reason)
			require.Equal(t, 3, asError(t, err).ExitCode())
		}
	})
}
