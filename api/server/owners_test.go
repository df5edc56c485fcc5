package server_test

import (
	"fmt"
	"iter"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/internal/apitest"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

// watchOwners returns a function that waits for the next update of the group g.
func watchOwners(t *testing.T, cl *client.Client) func() (*weirv1.WatchOwnersResponse, error) {
	next, stop := iter.Pull2(cl.WatchOwners(t.Context(), "g"))
	t.Cleanup(stop)
	return func() (*weirv1.WatchOwnersResponse, error) {
		update, err, ok := next()
		require.True(t, ok)
		return update, err
	}
}

func describeUpdate(update *weirv1.WatchOwnersResponse, err error) string {
	text := client.Reason(err)
	if update.GetSnapshot() {
		text = "all:"
	}
	for _, o := range update.GetOwners() {
		text += "[" + o.GetShard() + " " + o.GetAddress() + "]"
	}
	for _, name := range update.GetRemoved() {
		text += "[-" + name + "]"
	}
	return text
}

func TestWatchOwnersSendsOnlyChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newGroupFixture(t)
		next := watchOwners(t, f.client)
		require.Equal(t, "all:[a at g/w1][b at g/w1]", describeUpdate(next()))
		f.moveA()
		require.Equal(t, "[a ]", describeUpdate(next()))
		f.Log.Report(t, f.a, fsm.ReportStopped)
		f.apply(&fsm.CreateGroup{Name: "other", Shards: []string{"a"}})
		require.Empty(t, describeUpdate(next()), "only progress")
		f.Log.Report(t, f.a, fsm.ReportRunning)
		require.Equal(t, "[a at g/w2]", describeUpdate(next()))

		f.apply(&fsm.ChangeShards{Group: "g", Remove: []string{"b"}})
		require.Equal(t, "[-b]", describeUpdate(next()))
		f.apply(&fsm.ChangeShards{Group: "g", Add: []string{"b"}})
		require.Equal(t, "[b ]", describeUpdate(next()))
		f.Log.Report(t, f.b, fsm.ReportStopped)
		require.Empty(t, describeUpdate(next()), "the end of the old shard must not remove the new one")

		f.apply(&fsm.RemoveGroup{Name: "g"})
		require.Equal(t, "[-a][-b]", describeUpdate(next()))
		f.Log.Report(t, f.a, fsm.ReportStopped)
		require.Equal(t, "UNKNOWN_GROUP", describeUpdate(next()))
		require.Equal(t, "UNKNOWN_GROUP", describeUpdate(watchOwners(t, f.client)()))
	})
}

func TestWatchOwnersSkipsServersThatAreBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := apitest.New(t, 4)
		c.Server("s2").Freeze() // lacks the group
		c.Log.MustApply(t, &fsm.CreateGroup{Name: "g", Shards: []string{"a"}})
		c.Server("s4").Freeze() // lacks the shard b
		c.Log.MustApply(t, &fsm.ChangeShards{Group: "g", Add: []string{"b"}})
		require.Equal(t, "all:[a ][b ]", describeUpdate(watchOwners(t, c.Client("s2", "s3"))()))

		next := watchOwners(t, c.Client("s3", "s4", "s1"))
		require.Equal(t, "all:[a ][b ]", describeUpdate(next()))
		c.Server("s3").SetContact(false)
		require.Equal(t, "all:[a ][b ]", describeUpdate(next()))
	})
}

func TestWatchOwnersJoinsTheFragmentsOfALargeGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newGroupFixture(t)
		names := make([]string, 5000)
		for i := range names {
			names[i] = fmt.Sprintf("%0128d", i)
		}
		f.apply(&fsm.ChangeShards{Group: "g", Add: names})
		stream, err := weirv1.NewGroupsClient(f.Conn("s2")).WatchOwners(t.Context(), &weirv1.WatchOwnersRequest{Group: "g"})
		require.NoError(t, err)
		first, err := stream.Recv()
		require.NoError(t, err)
		require.True(t, first.GetFragment())

		next := watchOwners(t, f.client)
		update, err := next()
		require.NoError(t, err)
		require.True(t, update.GetSnapshot())
		require.Len(t, update.GetOwners(), len(names)+2)
		f.apply(&fsm.ChangeShards{Group: "g", Remove: names})
		update, err = next()
		require.NoError(t, err)
		require.False(t, update.GetSnapshot())
		require.Equal(t, names, update.GetRemoved())
	})
}
