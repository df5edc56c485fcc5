package fsm_test

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/logcodec"
)

// warmingState has the shards 1 and 2 running on g/a. That worker and g/b warm up within 3 s.
type warmingState struct{ failsafeState }

func newWarmingState(t *testing.T, level uint32) *warmingState {
	s := &warmingState{failsafeState{State: fsm.New(), t: t}}
	s.do(&fsm.BeginTerm{Server: "s1"})
	s.do(&fsm.BeginGeneration{Generation: 1, Cluster: "c", Why: fsm.GenerationBootstrap})
	s.do(&fsm.AnnounceServer{Server: "s1", Address: "s1:1", HighestLevel: level})
	s.do(&fsm.SetFeatureLevel{Level: level})
	s.do(&fsm.Tick{})
	s.do(&fsm.CreateGroup{Name: "g", Count: 2})
	for _, name := range []fsm.NodeName{"g/a", "g/b"} {
		s.do(&fsm.RegisterNode{Node: name, Group: "g", LeaseMS: 2000, ClockClass: 1, Protocol: 1, WarmUpMS: 3000, Resizable: true})
	}
	for _, id := range []fsm.DispatcherID{1, 2} {
		s.do(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: id, To: "g/a"})
		s.report("g/a", id, s.row(id).Epoch, fsm.ReportRunning)
	}
	return s
}

func (s *warmingState) row(id fsm.DispatcherID) fsm.Dispatcher {
	row, _ := s.Dispatcher(id)
	return row
}

func (s *warmingState) node(name fsm.NodeName) fsm.Node {
	n, _ := s.Node(name)
	return n
}

func (s *warmingState) report(from fsm.NodeName, id fsm.DispatcherID, epoch fsm.Epoch, what fsm.ReportKind) {
	r := fsm.PlacementReport{Dispatcher: id, Epoch: epoch, What: what}
	s.do(&fsm.ReportPlacements{Node: from, Incarnation: s.node(from).Incarnation, Reports: []fsm.PlacementReport{r}})
}

func (s *warmingState) move(id fsm.DispatcherID) fsm.OpID {
	s.do(&fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: id, FromAny: true, To: "g/b"})
	return s.row(id).Slot
}

// merge returns the operator and its new shard.
func (s *warmingState) merge(to fsm.NodeName) (fsm.OpID, fsm.DispatcherID) {
	s.do(&fsm.Reshard{Sources: []fsm.DispatcherID{1, 2}, Count: 1, Targets: []fsm.NodeName{to}})
	return s.row(1).Slot, s.Meta().LastDispatcher
}

// failures reads from a snapshot, and returns "SHARD WORKER ATTEMPTS REASON" for each record. WORKER omits the generation.
func (s *warmingState) failures() (all []string) {
	var snapshot bytes.Buffer
	require.NoError(s.t, logcodec.WriteSnapshot(&snapshot, s.View()))
	restored, err := logcodec.ReadSnapshot(&snapshot)
	require.NoError(s.t, err)
	for f := range restored.WarmUpFailures(1) {
		all = append(all, fmt.Sprintf("%d %d %d %s", f.Shard, uint8(f.Worker), f.Attempts, f.Reason))
	}
	return all
}

func TestAFailedWarmUpEndsItsOperatorAndStopsNothing(t *testing.T) {
	for reason, fail := range map[string]func(*warmingState, fsm.OpID, fsm.DispatcherID){
		fsm.WarmUpFailed: func(s *warmingState, op fsm.OpID, id fsm.DispatcherID) {
			s.report("g/b", id, fsm.Epoch(op), fsm.ReportStartFailed)
		},
		fsm.WarmUpTimedOut: func(s *warmingState, _ fsm.OpID, _ fsm.DispatcherID) { s.wait(3) },
		fsm.WarmUpCrashed:  func(s *warmingState, _ fsm.OpID, _ fsm.DispatcherID) { s.expire(s.node("g/b")) },
	} {
		for work, begin := range map[string]func(*warmingState) (fsm.OpID, fsm.DispatcherID){
			"1 0 1 ": func(s *warmingState) (fsm.OpID, fsm.DispatcherID) { return s.move(1), 1 },
			"0 0 1 ": func(s *warmingState) (fsm.OpID, fsm.DispatcherID) { return s.merge("g/b") },
		} {
			s := newWarmingState(t, fsm.Level6)
			before := s.row(1)
			id, shard := begin(s)
			s.report("g/a", shard, fsm.Epoch(id), fsm.ReportStartFailed)
			require.Empty(t, s.failures(), "only the destination's report counts")
			fail(s, id, shard)
			op, _ := s.Operator(id)
			require.Equal(t, []any{fsm.OpFailed, reason, before}, []any{op.Result, op.Reason, s.row(1)})
			want := []string{work + reason}
			if reason != fsm.WarmUpCrashed {
				want = append(want, "0 2 1 "+reason)
			}
			require.ElementsMatch(t, want, s.failures())
		}
	}
}

func TestOnlyACrashIsChargedToAWarmUp(t *testing.T) {
	s := newWarmingState(t, fsm.Level6)
	s.move(1)
	s.do(&fsm.Goodbye{Node: "g/b", Incarnation: s.node("g/b").Incarnation})
	require.Empty(t, s.failures())
	s.merge("g/a")
	s.expire(s.node("g/a"))
	require.Equal(t, []string{"0 0 1 WARM_UP_CRASHED"}, s.failures(), "the worker also had the old shards")
}

func TestTheDeadlineOfAWarmUpForcesOnlyADrainOrAnEarlierLevel(t *testing.T) {
	old, drained := newWarmingState(t, fsm.Level5), newWarmingState(t, fsm.Level6)
	op := old.move(1)
	old.report("g/b", 1, fsm.Epoch(op), fsm.ReportStartFailed)
	require.Equal(t, fsm.FeatureLevel, old.try(&fsm.HandOver{Op: op}))
	drained.move(1)
	drained.do(&fsm.StartDrain{Node: "g/a"})
	for _, s := range []*warmingState{old, drained} {
		s.wait(3)
		require.Equal(t, fsm.Stopping, s.row(1).Phase)
		require.Empty(t, s.failures())
	}
}

func TestAWarmMoveWaitsForItsHandover(t *testing.T) {
	s := newWarmingState(t, fsm.Level6)
	first, second := s.move(1), s.move(2)
	s.do(&fsm.HandOver{Op: first}) // too early
	s.report("g/b", 1, fsm.Epoch(first), fsm.ReportWarm)
	s.report("g/b", 2, fsm.Epoch(second), fsm.ReportWarm)
	s.wait(10)
	require.Equal(t, fsm.Running, s.row(1).Phase)
	s.do(&fsm.HandOver{Op: first})
	require.Equal(t, []fsm.Phase{fsm.Stopping, fsm.Running}, []fsm.Phase{s.row(1).Phase, s.row(2).Phase})
	s.report("g/b", 2, fsm.Epoch(second), fsm.ReportWarm) // a repetition does not extend the deadline
	s.wait(50)
	require.Equal(t, fsm.Stopping, s.row(2).Phase)
}

func TestFailedWarmUpsAreCountedUntilASuccess(t *testing.T) {
	s := newWarmingState(t, fsm.Level6)
	for range 2 {
		s.move(1)
		s.move(2)
		s.wait(3)
	}
	require.Equal(t, []string{"0 2 2 WARM_UP_TIMED_OUT", "1 0 2 WARM_UP_TIMED_OUT", "2 0 2 WARM_UP_TIMED_OUT"}, s.failures())
	s.merge("g/b")
	s.wait(3)
	s.move(1)
	s.report("g/a", 1, s.row(1).Epoch, fsm.ReportStopped)
	s.report("g/b", 1, s.row(1).Epoch, fsm.ReportRunning)
	require.Equal(t, []string{"0 0 1 WARM_UP_TIMED_OUT", "2 0 2 WARM_UP_TIMED_OUT"}, s.failures())
	op, child := s.merge("g/b")
	s.report("g/b", child, fsm.Epoch(op), fsm.ReportWarm)
	s.report("g/b", 1, s.row(1).Epoch, fsm.ReportStopped)
	s.report("g/a", 2, s.row(2).Epoch, fsm.ReportStopped)
	require.Empty(t, s.failures())
}

func TestARequestForTheGroupForgetsItsFailedWarmUps(t *testing.T) {
	for _, request := range []fsm.Command{&fsm.ResumeGroup{Name: "g"}, &fsm.ResizeGroup{Name: "g", Count: 2}, &fsm.RemoveGroup{Name: "g"}} {
		s := newWarmingState(t, fsm.Level6)
		s.merge("g/b")
		s.wait(3)
		s.expire(s.node("g/a"))
		require.Len(t, s.failures(), 2)
		s.do(request)
		require.Empty(t, s.failures(), "%T", request)
	}
}

func TestAShardThatDoesNotRunCanBeSplitFromLevel6(t *testing.T) {
	for fatal, rejection := range map[bool]fsm.Reason{false: fsm.NotRunning, true: fsm.ShardParked} {
		for level, want := range map[uint32]fsm.Reason{fsm.Level5: rejection, fsm.Level6: fsm.Accepted} {
			s := newWarmingState(t, level)
			s.do(&fsm.ReportPlacements{Node: "g/a", Incarnation: s.row(1).Incarnation, Reports: []fsm.PlacementReport{{
				Dispatcher: 1, Epoch: s.row(1).Epoch, What: fsm.ReportStopped, Fatal: fatal,
			}}})
			require.Equal(t, want, s.try(&fsm.Reshard{Sources: []fsm.DispatcherID{1}, Count: 4, Targets: []fsm.NodeName{"g/a", "g/b"}}))
			require.Equal(t, want == fsm.Accepted, s.row(3).Phase == fsm.Starting)
		}
	}
}

func TestAResizeContinuesAfterAStepThatWasAlreadyStoppingItsShards(t *testing.T) {
	for level, want := range map[uint32]fsm.OpResult{fsm.Level5: fsm.OpCanceled, fsm.Level6: fsm.OpDone} {
		for _, count := range []uint32{2, 4} {
			s := newWarmingState(t, level)
			s.do(&fsm.ResizeGroup{Name: "g", Count: 1})
			id, shard := s.merge("g/b")
			s.report("g/b", shard, fsm.Epoch(id), fsm.ReportWarm)
			s.do(&fsm.ResizeGroup{Name: "g", Count: count})

			var snapshot bytes.Buffer
			require.NoError(t, logcodec.WriteSnapshot(&snapshot, s.View()))
			restored, err := logcodec.ReadSnapshot(&snapshot)
			require.NoError(t, err)
			s.State = restored
			if group, _ := s.Group("g"); want == fsm.OpDone {
				require.NotZero(t, s.ShardsToReplace(&group.Changefeed), "the resize is not complete while the merge runs")
			}

			s.report("g/a", 1, s.row(1).Epoch, fsm.ReportStopped)
			s.report("g/a", 2, s.row(2).Epoch, fsm.ReportStopped)
			op, _ := s.Operator(id)
			require.Equal(t, want, op.Result)
			if group, _ := s.Group("g"); want == fsm.OpDone {
				require.Equal(t, []uint32{count, 1}, []uint32{group.Resizing.Count, group.Resizing.Left})
			}
		}
	}
}
