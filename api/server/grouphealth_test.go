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
		Dispatcher: id, Epoch: d.Epoch, What: fsm.ReportStopped, Reason: "BAD", Detail: "row 7", Fatal: fatal,
	}}})
}

// retryA lets shard a fail right after its start several times, and starts it again on each worker in turn.
func (f *groupFixture) retryA(times int) {
	for i := range times {
		f.fail(f.a, false)
		f.Log.Run(f.t, f.a, []fsm.NodeName{"g/w2", "g/w1"}[i%2])
	}
}

func (f *groupFixture) restartW2() {
	f.apply(&fsm.RegisterNode{Node: "g/w2", Group: "g", LeaseMS: 2000, ClockClass: 1, Protocol: 1})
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
			f.requireHealth("ok")
			f.Log.Pass(f.t, 3000)
			f.requireHealth("degraded SHARD_UNOWNED")
			f.Log.Pass(f.t, 57_000)
			require.Contains(f.t, f.requireHealth("degraded SHARD_UNOWNED!").GetConcerns()[0].GetDetail(), "3 of 5; the first is c")
		},
		"a lost worker matters only for its shards": func(f *groupFixture) {
			f.expire("g/w2")
			f.requireHealth("ok")
			f.expire("g/w1")
			f.requireHealth("stalled NO_WORKER")
			f.Log.Pass(f.t, 2000)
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
			f.retryA(2)
			group := f.requireHealth("degraded SHARD_FAILING")
			require.Contains(f.t, group.GetConcerns()[0].GetDetail(), "a: BAD: row 7")
			require.EqualValues(f.t, 1, group.GetRunning())
		},
		"parked and paused": func(f *groupFixture) {
			f.fail(f.a, true)
			require.EqualValues(f.t, 1, f.requireHealth("degraded SHARD_PARKED!").GetParked())
			f.apply(&fsm.PauseGroup{Name: "g"})
			f.requireHealth("paused GROUP_PAUSED SHARD_PARKED")
		},
	} {
		bubble(t, name, func(t *testing.T) {
			f := newGroupFixture(t)
			f.requireHealth("ok")
			test(f)
		})
	}
}

func TestGroupHealthAfterErrorsAndCrashes(t *testing.T) {
	for name, test := range map[string]func(*groupFixture){
		"a rare error is no concern": func(f *groupFixture) {
			f.fail(f.a, false)
			f.requireHealth("ok")
			f.Log.Run(f.t, f.a, "g/w1")
			require.EqualValues(f.t, 2, f.requireHealth("ok").GetRunning())
		},
		"a shard that is not restarted after an error is one": func(f *groupFixture) {
			f.fail(f.a, false)
			f.Log.Pass(f.t, 1000)
			f.requireHealth("degraded SHARD_FAILING")
		},
		"shards that work between their errors are not stalled": func(f *groupFixture) {
			for range 3 {
				f.Log.Pass(f.t, 5000)
				for _, id := range []fsm.DispatcherID{f.a, f.b} {
					f.fail(id, false)
					f.Log.Run(f.t, id, "g/w1")
				}
			}
			require.EqualValues(f.t, 2, f.requireHealth("degraded SHARD_RESTARTING").GetRunning())
			f.Log.Pass(f.t, 15_000)
			f.requireHealth("ok")
			f.moveA()
			f.requireHealth("ok")
		},
		"one error of most shards is an outage": func(f *groupFixture) {
			f.Log.Pass(f.t, 20_000)
			for _, id := range []fsm.DispatcherID{f.b, f.a} {
				f.fail(id, false)
				f.Log.Run(f.t, id, "g/w1")
			}
			f.Log.Pass(f.t, 20_000)
			require.Contains(f.t, f.requireHealth("degraded SHARD_RESTARTING").GetConcerns()[0].GetCause(), "row 7")
			f.apply(&fsm.ResumeGroup{Name: "g"})
			f.requireHealth("degraded SHARD_RESTARTING")
			f.Log.Pass(f.t, 15_000)
			f.requireHealth("ok")
		},
		"a restart does not interrupt a stall": func(f *groupFixture) {
			f.retryA(3)
			f.fail(f.b, false)
			f.requireHealth("stalled SHARD_FAILING")
		},
		"quick failures escalate": func(f *groupFixture) {
			f.retryA(3)
			f.requireHealth("degraded SHARD_FAILING")
			f.retryA(20)
			f.requireHealth("degraded SHARD_FAILING!")
		},
		"shards beyond the limit": func(f *groupFixture) {
			f.apply(&fsm.UpdateGroup{Name: "g", MaxPerWorker: 2})
			f.expire("g/w2")
			f.apply(&fsm.ChangeShards{Group: "g", Add: []string{"c"}})
			f.requireHealth("degraded SHARD_CAPACITY")
			f.Log.Pass(f.t, 60_000)
			f.requireHealth("degraded SHARD_CAPACITY!")
		},
		"a shard that kills its workers": func(f *groupFixture) {
			f.fail(f.a, false)
			for range 3 {
				f.Log.Run(f.t, f.a, "g/w2")
				f.expire("g/w2")
				f.restartW2()
			}
			require.Contains(f.t, f.requireHealth("degraded WORKERS_CRASHING SHARD_ISOLATED").GetConcerns()[1].GetCause(), "g/w2")
			for shard, err := range f.client.Shards(f.t.Context(), &weirv1.ListShardsRequest{Group: "g", NotRunning: true}) {
				require.NoError(f.t, err)
				require.Equal(f.t, "a SHARD_ISOLATED", shard.GetName()+" "+shard.GetReason())
			}
			f.apply(&fsm.ResumeGroup{Name: "g"})
			f.Log.Run(f.t, f.a, "g/w2")
			f.requireHealth("ok")
		},
		"a shard that kills old workers slowly": func(f *groupFixture) {
			f.fail(f.a, false)
			for range 3 {
				f.Log.Pass(f.t, 300_000)
				f.Log.Run(f.t, f.a, "g/w2")
				f.Log.Pass(f.t, 70_000)
				f.expire("g/w2")
				f.restartW2()
			}
			f.Log.Run(f.t, f.a, "g/w2")
			require.Equal(f.t, "a", f.requireHealth("degraded WORKERS_CRASHING").GetConcerns()[0].GetShard())
		},
		"the isolation of most shards points to the release": func(f *groupFixture) {
			f.expire("g/w1")
			for _, id := range []fsm.DispatcherID{f.a, f.a, f.b, f.b} {
				f.Log.Run(f.t, id, "g/w2")
				f.expire("g/w2")
				f.restartW2()
			}
			f.Log.Pass(f.t, 55_000)
			for _, c := range f.requireHealth("stalled SHARD_ISOLATED WORKERS_CRASHING").GetConcerns() {
				require.Contains(f.t, c.GetNextStep(), "rollback")
			}
		},
		"standbys in a crash loop": func(f *groupFixture) {
			for range 3 {
				f.expire("g/w2")
				f.restartW2()
				f.Log.Pass(f.t, 3000)
			}
			f.requireHealth("degraded WORKERS_CRASHING")
			f.Log.Pass(f.t, 60_000)
			f.requireHealth("ok")
		},
	} {
		bubble(t, name, func(t *testing.T) {
			f := newGroupFixture(t)
			f.Log.Pass(t, 5000)
			test(f)
		})
	}
}

func TestTheLimitOfShardsPerWorker(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		f := newGroupFixture(t)
		update := func(req *weirv1.UpdateGroupRequest) (*weirv1.Group, error) {
			req.Name = "g"
			_, err := weirv1.NewGroupsClient(f.client).UpdateGroup(t.Context(), req)
			group, _ := f.client.Group(t.Context(), "g", nil)
			return group, err
		}
		_, err := update(&weirv1.UpdateGroupRequest{MaxShardsPerWorker: 5})
		require.NoError(t, err)
		group, err := update(&weirv1.UpdateGroupRequest{Placement: &weirv1.PlacementRules{SpreadBy: "zone"}})
		require.NoError(t, err)
		require.EqualValues(t, 5, group.GetMaxShardsPerWorker(), "the request leaves the limit alone")

		group, err = update(&weirv1.UpdateGroupRequest{UpdateFields: []string{"max_shards_per_worker"}})
		require.NoError(t, err)
		require.Zero(t, group.GetMaxShardsPerWorker())
		require.Equal(t, "zone", group.GetPlacement().GetSpreadBy())
	})
}
