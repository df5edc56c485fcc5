package server_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/internal/apitest"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// groupFixture extends the seeded cluster with the group g. Its shards a and b run on the worker g/w1, and g/w2 is idle.
type groupFixture struct {
	*apitest.Cluster

	t      *testing.T
	client *client.Client
	a, b   fsm.DispatcherID
	// before is the last log index without the group and its workers.
	before uint64
}

func newGroupFixture(t *testing.T) *groupFixture {
	c, cl := seeded(t)
	return newGroupFixtureIn(t, c, cl)
}

func newGroupFixtureIn(t *testing.T, c *apitest.Cluster, cl *client.Client) *groupFixture {
	f := &groupFixture{Cluster: c, t: t, client: cl, before: newest(c)}
	f.apply(&fsm.CreateGroup{Name: "g", Shards: []string{"a", "b"}})
	f.b = c.Log.View().Meta().LastDispatcher
	f.a = f.b - 1
	for _, name := range []fsm.NodeName{"g/w1", "g/w2"} {
		f.apply(&fsm.RegisterNode{Node: name, Group: "g", Address: "at " + string(name), LeaseMS: 2000, ClockClass: 1, Protocol: 1})
	}
	c.Log.Run(t, f.a, "g/w1")
	c.Log.Run(t, f.b, "g/w1")
	return f
}

func (f *groupFixture) apply(command fsm.Command) { f.Log.MustApply(f.t, command) }

func (f *groupFixture) moveA() {
	f.apply(&fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: f.a, From: "g/w1", To: "g/w2"})
}

func TestAMissingClockClassNamesTheValidOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, cl := seeded(t)
		_, err := cl.NodeDialer().Register(within(t, soonEnough), session.Registration{Node: "n9", LeaseMS: 2000, Protocol: 1})
		require.Regexp(t, "clock_class is 0; use 1 for .* or 2 for", err)
	})
}

func TestListsOmitGroupsUnlessAsked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newGroupFixture(t)
		f.moveA()
		ctx, cl, shards := within(t, soonEnough), f.client, []uint64{uint64(f.a), uint64(f.b)}

		require.Len(t, collect(t, cl, &weirv1.ListDispatchersRequest{}), 6)
		require.Len(t, collect(t, cl, &weirv1.ListDispatchersRequest{IncludeGroups: true}), 8)
		require.Equal(t, shards, collect(t, cl, &weirv1.ListDispatchersRequest{Changefeed: "g"}))
		require.Equal(t, shards, collect(t, cl, &weirv1.ListDispatchersRequest{Node: "g/w1"}))

		require.Empty(t, operatorIDs(t, cl, &weirv1.ListOperatorsRequest{}))
		for _, req := range []*weirv1.ListOperatorsRequest{{IncludeGroups: true}, {Changefeed: "g"}, {Node: "g/w2"}, {Dispatcher: shards[0]}} {
			require.Len(t, operatorIDs(t, cl, req), 1, "%v", req)
		}
		for want, req := range map[int]*weirv1.ListNodesRequest{3: {}, 5: {IncludeGroups: true}, 2: {Group: "g"}} {
			nodes, err := cl.ListNodes(ctx, req)
			require.NoError(t, err)
			require.Len(t, nodes, want)
		}
		for want, req := range map[[2]int]*weirv1.ListOwnershipRequest{{6, 3}: {}, {8, 5}: {IncludeGroups: true}, {2, 2}: {Changefeed: "g"}} {
			page, err := weirv1.NewOverviewClient(cl).ListOwnership(ctx, req)
			require.NoError(t, err)
			require.Equal(t, want, [2]int{len(page.GetIds()), len(page.GetNodes())})
		}

		f.apply(&fsm.ChangeShards{Group: "g", Add: []string{"absent"}})
		s, err := cl.Status(ctx, false, nil)
		require.NoError(t, err)
		require.Equal(t, []uint64{6, 3}, []uint64{s.GetDispatchers(), s.GetShards()})
		require.Equal(t, []uint32{0, 3, 1, 2}, []uint32{s.GetRunningOperators(), s.GetNodes(), s.GetGroups(), s.GetWorkers()})
	})
}

func TestWatchesOmitGroupsUnlessAsked(t *testing.T) {
	bubble(t, "from creation to removal", func(t *testing.T) {
		f := newGroupFixture(t)
		f.apply(&fsm.RemoveGroup{Name: "g"})
		f.Log.Report(t, f.a, fsm.ReportStopped)
		f.Log.Report(t, f.b, fsm.ReportStopped)
		changes := func(filter *weirv1.ChangeFilter) []string {
			stream, err := openWatch(t, f.Conn("s2"), &weirv1.WatchRequest{AfterIndex: f.before, Filter: filter})
			require.NoError(t, err)
			return readTo(t, stream, newest(f.Cluster))
		}
		require.Empty(t, changes(nil))
		require.Len(t, changes(&weirv1.ChangeFilter{Kinds: []weirv1.ObjectKind{weirv1.ObjectKind_OBJECT_KIND_GROUP}}), 3)
		all := changes(&weirv1.ChangeFilter{IncludeGroups: true})
		require.Greater(t, len(all), 10)
		require.Equal(t, all, changes(&weirv1.ChangeFilter{Changefeed: "g"}))
		finished := &weirv1.ListOperatorsRequest{State: weirv1.OperatorState_OPERATOR_STATE_FINISHED}
		require.Len(t, operatorIDs(t, f.client, finished), 2, "only those of the changefeed, although the group is gone")
	})
}

func TestShardsArePaged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newGroupFixture(t)
		f.apply(&fsm.ChangeShards{Group: "g", Add: []string{"c", "d"}})
		for want, notRunning := range map[string]bool{"abcd": false, "cd": true} {
			names := ""
			for shard, err := range f.client.Shards(within(t, soonEnough), &weirv1.ListShardsRequest{Group: "g", PageSize: 1, NotRunning: notRunning}) {
				require.NoError(t, err)
				names += shard.GetName()
			}
			require.Equal(t, want, names)
		}
	})
}

func TestADrainWaitsForANodeOfItsOwnKind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for want, drained := range map[string][]fsm.NodeName{
			"another worker of group g": {"g/w1", "g/w2"}, "a node that can take its work": {"n1", "n2", "n3"},
		} {
			f := newGroupFixture(t)
			for _, name := range drained {
				f.apply(&fsm.StartDrain{Node: name})
			}
			node, err := f.client.Node(within(t, soonEnough), string(drained[0]), nil)
			require.NoError(t, err)
			require.Contains(t, node.GetDrain().GetWaitsFor(), want)
		}
	})
}
