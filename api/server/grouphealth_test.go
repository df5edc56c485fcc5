package server_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

// requireHealth checks the group's health and the cluster's concerns. A concern that requires action is written with a "!".
func (f *groupFixture) requireHealth(want string) *weirv1.Group {
	f.t.Helper()
	group, err := f.client.Group(f.t.Context(), "g", nil)
	require.NoError(f.t, err)
	list, err := f.client.Concerns(f.t.Context(), &weirv1.ListConcernsRequest{})
	require.NoError(f.t, err)
	got := group.GetHealth()
	for _, c := range list.GetConcerns() {
		got += " " + c.GetReason()
		if c.GetSeverity() == weirv1.Severity_SEVERITY_ACTION_REQUIRED {
			got += "!"
		}
	}
	require.Equal(f.t, want, got)
	require.Len(f.t, group.GetConcerns(), len(list.GetConcerns()))
	return group
}

func (f *groupFixture) fail(id fsm.DispatcherID, fatal bool) {
	d, _ := f.Log.View().Dispatcher(id)
	n, _ := f.Log.View().NodeOf(d.Incarnation)
	f.apply(&fsm.ReportPlacements{Node: n.Name, Incarnation: n.Incarnation, Reports: []fsm.PlacementReport{{
		PlacementPosition: fsm.PlacementPosition{Dispatcher: id, Epoch: d.Epoch}, What: fsm.ReportStopped, Reason: "BAD", Detail: "row 7", Fatal: fatal,
	}}})
}

func (f *groupFixture) expire(name fsm.NodeName) {
	n, _ := f.Log.View().Node(name)
	f.apply(&fsm.ExpireNode{Node: name, Incarnation: n.Incarnation, ExpectTick: n.LastTick})
}

func TestGroupHealth(t *testing.T) {
	for name, test := range map[string]func(*groupFixture){
		"a move is healthy until it takes too long": func(f *groupFixture) {
			f.moveA()
			f.requireHealth("ok")
			f.Log.Report(f.t, f.a, fsm.ReportStopped)
			f.requireHealth("ok")
			f.Log.Pass(f.t, 5000)
			f.requireHealth("degraded SHARD_UNOWNED")
		},
		"many unplaced shards are one concern": func(f *groupFixture) {
			f.apply(&fsm.ChangeShards{Group: "g", Add: []string{"c", "d", "e"}})
			f.requireHealth("degraded SHARD_UNOWNED")
			f.Log.Pass(f.t, 60_000)
			require.Contains(f.t, f.requireHealth("degraded SHARD_UNOWNED!").GetConcerns()[0].GetDetail(), "3 of 5; the first is c")
		},
		"a lost worker matters only for its shards": func(f *groupFixture) {
			f.expire("g/w2")
			f.requireHealth("ok")
			f.expire("g/w1")
			f.requireHealth("stalled NO_WORKER!")
		},
		"a fenced worker does no work": func(f *groupFixture) {
			f.apply(&fsm.FenceNode{Node: "g/w1"})
			f.requireHealth("stalled SHARD_UNOWNED")
		},
		"missing labels need action at once": func(f *groupFixture) {
			f.apply(&fsm.UpdateGroup{Name: "g", Placement: fsm.PlacementRules{Require: "zone=a"}})
			f.apply(&fsm.ChangeShards{Group: "g", Add: []string{"c"}})
			require.Contains(f.t, f.requireHealth("degraded SHARD_UNOWNED!").GetConcerns()[0].GetDetail(), "zone=a")
		},
		"a retry is not yet a recovery": func(f *groupFixture) {
			f.fail(f.a, false)
			f.Log.Run(f.t, f.a, "g/w2")
			require.Contains(f.t, f.requireHealth("degraded SHARD_FAILING").GetConcerns()[0].GetDetail(), "a: BAD: row 7")
			f.Log.Pass(f.t, 3000)
			f.requireHealth("ok")
		},
		"a broken worker is named until it leaves": func(f *groupFixture) {
			for _, id := range []fsm.DispatcherID{f.a, f.b} {
				f.fail(id, false)
				f.Log.Run(f.t, id, "g/w2")
			}
			f.Log.Pass(f.t, 3000)
			require.Contains(f.t, f.requireHealth("degraded NODE_SUSPECT").GetConcerns()[0].GetDetail(), "g/w1")
			f.expire("g/w1")
			f.requireHealth("ok")
		},
		"parked and paused": func(f *groupFixture) {
			f.fail(f.a, true)
			require.EqualValues(f.t, 1, f.requireHealth("degraded SHARD_PARKED!").GetParked())
			f.apply(&fsm.PauseGroup{Name: "g"})
			f.requireHealth("paused GROUP_PAUSED")
		},
	} {
		bubble(t, name, func(t *testing.T) {
			f := newGroupFixture(t)
			f.requireHealth("ok")
			test(f)
		})
	}
}
