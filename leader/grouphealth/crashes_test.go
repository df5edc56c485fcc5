package grouphealth

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/concern"
)

// scene acts on one shard of the group g.
type scene struct {
	*fsm.State

	t     *testing.T
	shard fsm.DispatcherID
}

func newScene(t *testing.T) scene { return newSceneOf(t, 1) }

func newSceneOf(t *testing.T, shards uint32) scene {
	s := scene{fsm.New(), t, 1}
	s.apply(&fsm.BeginTerm{Server: "s1"})
	s.apply(&fsm.BeginGeneration{Generation: 1, Cluster: "c", Why: fsm.GenerationBootstrap})
	s.apply(&fsm.AnnounceServer{Server: "s1", HighestLevel: fsm.MinLevel})
	s.apply(&fsm.SetFeatureLevel{Level: fsm.MinLevel})
	s.apply(&fsm.CreateGroup{Name: "g", Count: shards})
	return s
}

func (s scene) apply(c fsm.Command) {
	v := s.Apply(fsm.Entry{Index: s.Meta().Index + 1, Term: 1, Proposals: []fsm.Proposal{{Term: 1, Command: c}}})[0]
	require.True(s.t, v.OK(), v.Sentence())
}

func (s scene) pass(seconds int) {
	for range seconds {
		s.apply(&fsm.Tick{ElapsedMS: 1000})
	}
}

func (s scene) register() fsm.Node {
	name := fsm.WorkerName("g", fmt.Sprint("w", s.Meta().Index))
	s.apply(&fsm.RegisterNode{Node: name, Group: "g", LeaseMS: 2000, ClockClass: 1, Protocol: 1, BootID: string(name)})
	n, _ := s.Node(name)
	return n
}

// start runs the shard on a new worker.
func (s scene) start() fsm.Node {
	n := s.register()
	s.apply(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: s.shard, To: n.Name})
	s.report(n, fsm.PlacementReport{What: fsm.ReportRunning})
	return n
}

func (s scene) report(n fsm.Node, r fsm.PlacementReport) {
	row, _ := s.Dispatcher(s.shard)
	r.Dispatcher, r.Epoch = row.ID, row.Epoch
	s.apply(&fsm.ReportPlacements{Node: n.Name, Incarnation: n.Incarnation, Reports: []fsm.PlacementReport{r}})
}

func (s scene) exit(n fsm.Node) {
	s.apply(&fsm.ReportExit{Node: n.Name, BootID: n.BootID, Exit: fsm.Exit{Incarnation: n.Incarnation}})
}

func (s scene) health(p session.Progress) Health {
	group, _ := s.Group("g")
	row, _ := s.Dispatcher(s.shard)
	p.Epoch = row.Epoch
	progress := func(id fsm.DispatcherID) (session.Progress, bool) {
		if id != s.shard {
			return session.Progress{}, false
		}
		return p, true
	}
	return New(Input{View: s.View(), Progress: progress}, group).Evaluate()
}

func TestTheAdviceTurnsToTheReleaseIfCrashesGoOnAfterAnIsolation(t *testing.T) {
	s := newScene(t)
	for range 3 {
		s.exit(s.start())
		s.pass(1)
	}
	next := s.register()
	s.register()
	advice := allFields(s.health(session.Progress{}).Concerns)
	require.Contains(t, advice, "weir group resume g 0")
	require.NotRegexp(t, "release|deploy", advice)
	s.exit(next)
	require.Regexp(t, "roll it back.*rule out a bad release", allFields(s.health(session.Progress{}).Concerns))
	for range 60 {
		s.pass(1)
		s.exit(s.register())
		findings := s.health(session.Progress{}).Concerns
		crashing, last := findings[0], findings[len(findings)-1]
		require.Equal(t, ReasonWorkersCrashing, crashing.Reason)
		require.True(t, crashing.NeedsAction || !last.NeedsAction, "the shard must not be the most severe concern")
	}
}

func TestSlowCrashesAreReportedUntilAPersonParksTheShard(t *testing.T) {
	s := newSceneOf(t, 3)
	crashWith := func(others ...fsm.DispatcherID) []concern.Concern {
		n := s.start()
		for _, id := range others {
			s.apply(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: id, To: n.Name})
			scene{s.State, t, id}.report(n, fsm.PlacementReport{What: fsm.ReportRunning})
		}
		s.pass(200)
		s.exit(n)
		return s.health(session.Progress{}).Concerns
	}
	crashWith(2, 3)
	crashWith(2, 3)
	require.Contains(t, allFields(crashWith(2)), "The shards 0, 1 were each present in 3 crashes in a row")
	crashWith()
	crashWith()
	require.Contains(t, allFields(crashWith()), "is 0, which was present in 6 crashes in a row. To see whether the crashes end without it, run `weir group park g 0`")

	n := s.start()
	s.pass(150)
	findings := s.health(session.Progress{}).Concerns
	crashing := findings[len(findings)-1]
	require.Equal(t, ReasonWorkersCrashing, crashing.Reason, "the next crash is still to come")
	require.True(t, crashing.NeedsAction)
	require.NotContains(t, allFields(findings), ReasonShardIsolated)

	s.apply(&fsm.ChangeShards{Group: "g", Park: []string{"0"}})
	s.report(n, fsm.PlacementReport{What: fsm.ReportStopped})
	advice := allFields(s.health(session.Progress{}).Concerns)
	require.NotContains(t, advice, fsm.ShardParked.String())
	require.NotContains(t, advice, ReasonWorkersCrashing)
}

func TestParkingAShardBlamesNoOtherUntilTheNextCrash(t *testing.T) {
	s := newSceneOf(t, 2)
	other := scene{s.State, t, 2}
	for range 4 {
		n := s.start()
		s.apply(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: 2, To: n.Name})
		other.report(n, fsm.PlacementReport{What: fsm.ReportRunning})
		s.pass(8)
		s.exit(n)
	}
	s.apply(&fsm.ChangeShards{Group: "g", Park: []string{"0"}})
	n := other.start()
	s.pass(8)
	require.NotContains(t, allFields(s.health(session.Progress{}).Concerns), ReasonWorkersCrashing)
	s.exit(n)
	require.Contains(t, allFields(s.health(session.Progress{}).Concerns), "weir group park g 1")
}

func TestKillsAmongCleanExitsAreNoCrashLoop(t *testing.T) {
	s := newScene(t)
	s.start()
	for range 5 {
		deployed := s.register()
		s.pass(20)
		s.apply(&fsm.Goodbye{Node: deployed.Name, Incarnation: deployed.Incarnation})
		killed := s.register()
		s.pass(20)
		s.exit(killed)
		require.Empty(t, s.health(session.Progress{}).Concerns)
		s.pass(300)
	}
	for range 3 {
		s.pass(1)
		s.exit(s.register())
	}
	require.Equal(t, ReasonWorkersCrashing, s.health(session.Progress{}).Concerns[0].Reason)
}

// allFields also has the reasons and the commands, which the String of a concern's message leaves out.
func allFields(concerns []concern.Concern) string { return fmt.Sprintf("%#v", concerns) }
