package grouphealth

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/liveness"
)

// tenants is the group g with the named shards t1 to tN, which run on one worker that measures their lags.
type tenants struct {
	scene

	worker  fsm.Node
	reports map[fsm.DispatcherID]session.Progress
}

func newTenants(t *testing.T, shards int) *tenants {
	g := &tenants{scene: scene{fsm.New(), t, 0}, reports: map[fsm.DispatcherID]session.Progress{}}
	g.apply(&fsm.BeginTerm{Server: "s1"})
	g.apply(&fsm.BeginGeneration{Generation: 1, Cluster: "c", Why: fsm.GenerationBootstrap})
	g.apply(&fsm.AnnounceServer{Server: "s1", HighestLevel: fsm.Level8})
	g.apply(&fsm.SetFeatureLevel{Level: fsm.Level8})
	g.apply(&fsm.CreateGroup{Name: "g"})
	g.worker = g.register()
	for i := 1; i <= shards; i++ {
		g.signUp(i)
		g.measure(i, session.Progress{ShardLagMS: uint64(i)})
	}
	g.pass(20)
	return g
}

func (g *tenants) of(tenant int) scene { return scene{g.State, g.t, fsm.DispatcherID(tenant)} }

func (g *tenants) signUp(tenant int) {
	g.apply(&fsm.ChangeShards{Group: "g", Add: []string{fmt.Sprint("t", tenant)}})
	g.run(tenant)
}

func (g *tenants) run(tenant int) {
	g.apply(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: fsm.DispatcherID(tenant), To: g.worker.Name})
	g.of(tenant).report(g.worker, fsm.PlacementReport{What: fsm.ReportRunning})
}

func (g *tenants) measure(tenant int, p session.Progress) {
	row, _ := g.Dispatcher(fsm.DispatcherID(tenant))
	p.Epoch, p.HasShardLag = row.Epoch, true
	g.reports[row.ID] = p
}

// fail leaves the tenants' shards failing for longer than the patience.
func (g *tenants) fail(first, last int) {
	for tenant := first; tenant <= last; tenant++ {
		g.of(tenant).report(g.worker, fsm.PlacementReport{What: fsm.ReportStopped, Reason: "HANDLER_FAILED", Detail: "503"})
	}
	g.pass(61)
}

func (g *tenants) evaluate() Health {
	group, _ := g.Group("g")
	return New(Input{
		View: g.View(),
		Contact: func(*fsm.Node) liveness.Contact {
			contact := liveness.Contact{Heard: true}
			contact.Watchers.LagLimitMS = 60_000
			return contact
		},
		Progress: func(id fsm.DispatcherID) (session.Progress, bool) { return g.reports[id], true },
	}, group).Evaluate()
}

// is checks the state and the findings. One that needs action is written with a "!".
func (g *tenants) is(want string) Health {
	g.t.Helper()
	h := g.evaluate()
	got := string(h.State)
	for _, f := range h.Concerns {
		got += " " + f.Reason + map[bool]string{true: "!"}[f.NeedsAction]
	}
	require.Equal(g.t, want, got)
	return h
}

func TestTheProblemsOfAFewTenantsRequireNoAction(t *testing.T) {
	g := newTenants(t, 30)
	g.fail(1, 1)
	require.NotNil(t, g.is("degraded SHARD_FAILING").Lag, "the others' lag stays in sight")
	g.of(2).report(g.worker, fsm.PlacementReport{What: fsm.ReportStopped, Reason: "HANDLER_FAILED", Fatal: true})
	g.measure(3, session.Progress{StallReason: "SHARD_LAGGING", StateAgeMS: 70_000})
	h := g.is("degraded SHARD_PARKED SHARD_FAILING SHARD_STALLED")
	require.Equal(t, [2]int{3, 3}, [2]int{h.Troubled, h.Tolerated})

	g.fail(4, 4)
	g.is("degraded SHARD_PARKED! SHARD_FAILING! SHARD_STALLED!")
	g.apply(&fsm.ChangeShards{Group: "g", Park: []string{"t2", "t4"}})
	g.is("degraded SHARD_FAILING SHARD_STALLED")
}

func TestAGroupSaysHowManyFailuresItToleratesButNeverAll(t *testing.T) {
	g := newTenants(t, 4)
	g.fail(1, 1)
	g.is("degraded SHARD_FAILING!")
	g.apply(&fsm.UpdateGroup{Name: "g", Tolerance: fsm.Tolerance{Set: true, Shards: 100}})
	g.fail(2, 3)
	g.is("degraded SHARD_FAILING")
	g.fail(4, 4)
	g.is("stalled SHARD_FAILING!")

	g = newTenants(t, 30)
	g.apply(&fsm.UpdateGroup{Name: "g", Tolerance: fsm.Tolerance{Set: true}})
	g.fail(1, 1)
	g.is("degraded SHARD_FAILING!")
}

func TestAShardThatAPersonHasParkedRaisesNoConcern(t *testing.T) {
	g := newTenants(t, 2)
	g.apply(&fsm.ChangeShards{Group: "g", Park: []string{"t2"}})
	g.of(2).report(g.worker, fsm.PlacementReport{What: fsm.ReportStopped})
	g.pass(600)
	h := g.is("ok")
	require.Equal(t, [3]int{1, 1, 0}, [3]int{h.Parked, h.ParkedOnRequest, h.Troubled})
	require.Equal(t, "t1", h.Lag.Shard)
}

func TestTheNewestProblemsAndTheHighestLagsAreNamed(t *testing.T) {
	g := newTenants(t, 40)
	g.fail(1, 15)
	g.fail(20, 20)
	h := g.evaluate()
	require.Equal(t, 16, h.Troubled)
	require.Len(t, h.Worst, WorstShown)
	require.Equal(t, "t20 SHARD_FAILING t1", h.Worst[0].Shard+" "+h.Worst[0].Reason+" "+h.Worst[1].Shard)
	require.Len(t, h.HighestLags, WorstShown)
	require.Equal(t, "t40 t31", h.HighestLags[0].Shard+" "+h.HighestLags[WorstShown-1].Shard)
}

func TestASignUpDoesNotHideTheLagButAMoveDoes(t *testing.T) {
	g := newTenants(t, 2)
	g.signUp(3)
	require.Equal(t, "t2", g.is("ok").Lag.Shard)
	g.pass(firstLagMS / 1000)
	require.Nil(t, g.is("unknown").Lag, "its first measurement is overdue")

	g.measure(3, session.Progress{})
	g.is("ok")
	g.of(2).report(g.worker, fsm.PlacementReport{What: fsm.ReportStopped, Reason: fsm.EndedByGoodbye})
	g.run(2)
	require.Nil(t, g.is("unknown").Lag)
}
