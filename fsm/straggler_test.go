package fsm_test

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/logcodec"
)

// failsafeState has a group g whose shards have run on the worker old.
type failsafeState struct {
	*fsm.State

	t   *testing.T
	old fsm.Node
}

func newFailsafeState(t *testing.T, group *fsm.CreateGroup) *failsafeState {
	s := &failsafeState{State: fsm.New(), t: t}
	s.do(&fsm.BeginTerm{Server: "s1"})
	s.do(&fsm.BeginGeneration{Generation: 1, Cluster: "c", Why: fsm.GenerationBootstrap})
	s.do(&fsm.AnnounceServer{Server: "s1", Address: "s1:1", HighestLevel: fsm.Level6})
	s.do(&fsm.SetFeatureLevel{Level: fsm.Level5})
	require.Equal(t, fsm.FeatureLevel, s.try(failsafeWorker("g/old", 1)))
	s.do(&fsm.SetFeatureLevel{Level: fsm.Level6})
	require.Equal(t, fsm.Malformed, s.try(failsafeWorker("g/old", fsm.MaxFailsafeMS+1)))
	s.do(group)
	s.old = s.run("g/old", 60_000, 2)
	return s
}

func failsafeWorker(name fsm.NodeName, limitMS uint32) *fsm.RegisterNode {
	return &fsm.RegisterNode{Node: name, Group: "g", LeaseMS: 2000, ClockClass: 1, Protocol: 1, BootID: "boot", FailsafeMS: limitMS}
}

func (s *failsafeState) try(c fsm.Command) fsm.Reason {
	return s.Apply(fsm.Entry{Index: s.Meta().Index + 1, Term: 1, Proposals: []fsm.Proposal{{Term: 1, Level: 1, Command: c}}})[0].Reason
}

func (s *failsafeState) do(c fsm.Command) {
	s.t.Helper()
	require.Equal(s.t, fsm.Accepted, s.try(c))
}

// run registers a worker, and lets it run up to count of the absent shards.
func (s *failsafeState) run(name fsm.NodeName, limitMS uint32, count int) fsm.Node {
	s.do(failsafeWorker(name, limitMS))
	node, _ := s.Node(name)
	for row := range s.View().Dispatchers() {
		if row.Phase == fsm.Absent && count > 0 {
			count--
			s.do(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: row.ID, To: name})
			row, _ = s.Dispatcher(row.ID)
			report := fsm.PlacementReport{Dispatcher: row.ID, Epoch: row.Epoch, What: fsm.ReportRunning}
			s.do(&fsm.ReportPlacements{Node: name, Incarnation: node.Incarnation, Reports: []fsm.PlacementReport{report}})
		}
	}
	return node
}

func (s *failsafeState) expire(n fsm.Node) {
	s.do(&fsm.ExpireNode{Node: n.Name, Incarnation: n.Incarnation, ExpectTick: n.LastTick})
}

func (s *failsafeState) wait(seconds int) {
	for range seconds {
		s.do(&fsm.Tick{ElapsedMS: 1000})
	}
}

// working reads from a snapshot.
func (s *failsafeState) working() (count int) {
	var snapshot bytes.Buffer
	require.NoError(s.t, logcodec.WriteSnapshot(&snapshot, s.View()))
	restored, err := logcodec.ReadSnapshot(&snapshot)
	require.NoError(s.t, err)
	for _, working := range restored.Stragglers() {
		if working {
			count++
		}
	}
	return count
}

func TestAStragglerIsReportedUntilItCannotBeWorking(t *testing.T) {
	counted, named := &fsm.CreateGroup{Name: "g", Count: 2}, &fsm.CreateGroup{Name: "g", Shards: []string{"a", "b"}}
	goodbye := func(s *failsafeState) { s.do(&fsm.Goodbye{Node: "g/old", Incarnation: s.old.Incarnation}) }
	exit := func(s *failsafeState, boot string) {
		s.try(&fsm.ReportExit{Node: "g/old", BootID: boot, Exit: fsm.Exit{Incarnation: s.old.Incarnation}})
	}
	lastShard := func(s *failsafeState) { s.run("g/last", 1000, 1) }
	for name, test := range map[string]struct {
		group             *fsm.CreateGroup
		notEnough, enough func(*failsafeState)
	}{
		"limit":                    {named, func(s *failsafeState) { s.wait(74) }, func(s *failsafeState) { s.wait(2) }},
		"successors":               {named, func(s *failsafeState) { s.run("g/new", 1000, 1) }, lastShard},
		"a successor that is lazy": {counted, func(s *failsafeState) { s.run("g/new", 0, 2) }, goodbye},
		"its name is used again":   {named, func(s *failsafeState) { s.expire(s.run("g/old", 1000, 0)) }, goodbye},
		"another node's goodbye":   {named, func(s *failsafeState) { s.try(&fsm.Goodbye{Node: "h/x", Incarnation: s.old.Incarnation}) }, goodbye},
		"exit":                     {named, func(s *failsafeState) { exit(s, "other") }, func(s *failsafeState) { exit(s, "boot") }},
		"a dropped shard": {named, func(s *failsafeState) {
			s.do(&fsm.ChangeShards{Group: "g", Remove: []string{"a"}})
			s.run("g/new", 1000, 1)
		}, goodbye},
		"another count": {counted, func(s *failsafeState) {
			s.do(&fsm.RemoveGroup{Name: "g"})
			s.do(&fsm.CreateGroup{Name: "g", Count: 3})
			s.run("g/new", 1000, 2)
		}, lastShard},
	} {
		t.Run(name, func(t *testing.T) {
			s := newFailsafeState(t, test.group)
			s.expire(s.old)
			test.notEnough(s)
			require.Equal(t, 1, s.working())
			test.enough(s)
			require.Zero(t, s.working())
		})
	}
}

func TestARestoreTakesEveryFailsafeWorkerForAStraggler(t *testing.T) {
	s := newFailsafeState(t, &fsm.CreateGroup{Name: "g", Shards: []string{"a", "b"}})
	s.run("g/standby", 60_000, 0)
	s.do(&fsm.BeginGeneration{Generation: 2, Cluster: "c", Why: fsm.GenerationRestore})
	s.wait(100)
	require.Equal(t, 2, s.working(), "their leases may have lasted through the hold")
	s.run("g/new", 1000, 2)
	require.Zero(t, s.working())
}
