package grouphealth

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// scene has the group g, with one shard.
type scene struct {
	*fsm.State

	t *testing.T
}

func newScene(t *testing.T) scene {
	s := scene{fsm.New(), t}
	s.apply(&fsm.BeginTerm{Server: "s1"})
	s.apply(&fsm.BeginGeneration{Generation: 1, Cluster: "c", Why: fsm.GenerationBootstrap})
	s.apply(&fsm.AnnounceServer{Server: "s1", HighestLevel: fsm.Level6})
	s.apply(&fsm.SetFeatureLevel{Level: fsm.Level6})
	s.apply(&fsm.CreateGroup{Name: "g", Count: 1})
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
	s.apply(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: 1, To: n.Name})
	s.report(n, fsm.PlacementReport{What: fsm.ReportRunning})
	return n
}

func (s scene) report(n fsm.Node, r fsm.PlacementReport) {
	row, _ := s.Dispatcher(1)
	r.Dispatcher, r.Epoch = row.ID, row.Epoch
	s.apply(&fsm.ReportPlacements{Node: n.Name, Incarnation: n.Incarnation, Reports: []fsm.PlacementReport{r}})
}

func (s scene) exit(n fsm.Node, culprit string) {
	s.apply(&fsm.ReportExit{Node: n.Name, BootID: n.BootID, Exit: fsm.Exit{Incarnation: n.Incarnation}, Shard: culprit})
}

func (s scene) health(p session.Progress) Health {
	group, _ := s.Group("g")
	row, _ := s.Dispatcher(1)
	p.Epoch = row.Epoch
	return New(Input{View: s.View(), Progress: func(fsm.DispatcherID) (session.Progress, bool) { return p, true }}, group).Evaluate()
}

func TestASlowRetryIsAConcernUntilItMakesProgressOrOutlastsTheLastRun(t *testing.T) {
	for end, needed := range map[string]int{"HANDLER_FAILED": 2, "HANDLER_STUCK": 1, "named crash": 1, "crash": 3} {
		s := newScene(t)
		n := s.start()
		s.pass(70)
		for range needed {
			require.Equal(t, OK, s.health(session.Progress{}).State, end)
			switch end {
			case "named crash":
				s.exit(n, "0")
			case "crash":
				s.exit(n, "")
			default:
				s.report(n, fsm.PlacementReport{What: fsm.ReportStopped, Reason: end})
			}
			n = s.start()
			s.pass(70)
		}
		require.Equal(t, Degraded, s.health(session.Progress{}).State, end)
		require.Equal(t, OK, s.health(session.Progress{Idle: true}).State, end)
		require.Equal(t, OK, s.health(session.Progress{Rows: 1}).State, end)
		s.pass(230)
		require.Equal(t, OK, s.health(session.Progress{}).State, end)
	}
}

func TestTheAdviceTurnsToTheReleaseIfCrashesGoOnAfterAnIsolation(t *testing.T) {
	s := newScene(t)
	for range 3 {
		s.exit(s.start(), "")
		s.pass(1)
	}
	next := s.register()
	s.register()
	advice := fmt.Sprint(s.health(session.Progress{}).Findings)
	require.Contains(t, advice, "weir group resume g 0")
	require.NotRegexp(t, "release|deploy", advice)
	s.exit(next, "")
	require.Regexp(t, "rule out a bad release.*roll it back", fmt.Sprint(s.health(session.Progress{}).Findings))
}
