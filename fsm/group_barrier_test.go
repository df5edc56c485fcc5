package fsm_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

// groupBarrierLog has two groups whose barriers and watermarks meet every other command of groups. The digests of level 8 use it, so it
// must keep making the same picks in the same order.
func groupBarrierLog(seed uint64, level uint32) []fsm.Entry {
	l := newPinnedLog(seed, level, level)
	r := l.groupLog
	for step := range 500 {
		if step%25 == 0 {
			l.do(&fsm.CreateGroup{Name: "g1", Count: 2}, &fsm.CreateGroup{Name: "g2", Shards: []string{"a", "b"}})
			l.joinBarriers("g1")
			l.joinBarriers("g2")
		}
		group, name := oneOf(r, "g1", "g2"), fmt.Sprint("b", step/10+l.pick(2))
		switch n := l.pick(20); {
		case n < 3:
			l.do(&fsm.RequestBarrier{Group: group, Name: usually(r, name, ""), TimeoutMS: usually[uint64](r, 0, 500, 1<<40)})
		case n < 4:
			feed, _ := l.state.Group(group)
			open, _ := l.state.OpenGroupBarrier(feed.ID)
			if level >= fsm.Level9 { // also aim at an ended one, which the logs of level 8 reach by chance
				open, _ = l.state.GroupBarrier(feed.BarrierKey(feed.Chain.TS))
			}
			l.do(&fsm.CancelBarrier{Group: group, Name: oneOf(r, name, open.Name, open.Name), Force: l.pick(2) == 0})
		case n < 11:
			l.reportShards(group, name)
		case n < 12:
			l.advanceGroup(group)
		case n < 13 && step%25 > 20: // an older worker, which joinBarriers soon ends
			l.do(&fsm.RegisterNode{Node: fsm.WorkerName(group, "old"), Group: group, LeaseMS: 2000, ClockClass: 1, Protocol: 1, Resizable: true})
		case n < 17:
			l.placeShards()
			l.obey(90)
		default:
			l.groupStep()
		}
	}
	return l.entries
}

func (l *pinnedLog) joinBarriers(group string) {
	older, _ := l.state.Node(fsm.WorkerName(group, "old"))
	l.do(&fsm.Goodbye{Node: older.Name, Incarnation: older.Incarnation})
	removesAction := l.state.Meta().Level >= fsm.Level9 && l.pick(4) == 0
	for _, name := range []string{"w1", "w2", "w3", "w4"} {
		old, _ := l.state.Node(fsm.WorkerName(group, name))
		if old.Barriers == 0 || l.pick(3) == 0 || removesAction {
			l.do(&fsm.Goodbye{Node: old.Name, Incarnation: old.Incarnation})
		}
		support := oneOf(l.groupLog, fsm.BarriersArrive, fsm.BarriersAct)
		if removesAction {
			support = fsm.BarriersArrive
		}
		l.do(&fsm.RegisterNode{
			Node: fsm.WorkerName(group, name), Group: group, LeaseMS: 2000, ClockClass: 1, Protocol: 1, Resizable: true, Barriers: support,
		})
	}
	if removesAction {
		l.do(&fsm.UpdateGroup{Name: group, ClearAction: true})
	}
}

// reportShards sends a report for each shard. Most are arrivals at the newest barrier.
func (l *pinnedLog) reportShards(groupName, name string) {
	r := l.groupLog
	group, _ := l.state.Group(groupName)
	b, _ := l.state.OpenGroupBarrier(group.ID)
	var commands []fsm.Command
	for _, row := range l.state.Shards(group.ID) {
		owner, _ := l.state.NodeOf(row.Incarnation)
		what := usually(r, fsm.BarrierReportWaiting, fsm.BarrierReportFound, fsm.BarrierReportWritten, fsm.BarrierReportUnknown)
		if b.Writer == row.ID && l.pick(2) == 0 {
			what = fsm.BarrierReportWritten
		}
		marker := name
		if hasNone := what == fsm.BarrierReportWaiting && len(l.entries)%16 != 0; hasNone && l.state.Meta().Level >= fsm.Level9 {
			marker = "" // each one holds back the next request
		}
		commands = append(commands, &fsm.ReportBarrier{Node: owner.Name, Incarnation: owner.Incarnation, Reports: []fsm.BarrierReport{{
			Key: group.BarrierKey(usually(r, group.Chain.TS, group.Chain.TS-1, group.Chain.TS+1)), What: what, Name: marker, Permission: b.Permission,
			Pairs:  []fsm.Pair{{Dispatcher: row.ID, Epoch: usually(r, row.Epoch, row.Epoch-1)}},
			Values: usually(r, []string{name}, nil, []string{strings.Repeat("v", fsm.MaxArrivalValueAtLevel8+1)}),
		}}})
	}
	l.do(append(commands, &fsm.Tick{})...)
}

func (l *pinnedLog) advanceGroup(name string) {
	group, _ := l.state.Group(name)
	m := &fsm.AdvanceCheckpoint{Changefeed: group.ID, Run: group.Run, To: fsm.At(group.Watermark.TS + uint64(l.pick(3)))}
	for inc := range l.state.RunningIncarnations(group.ID) {
		_, hash := l.state.RunningSet(group.ID, inc)
		m.Nodes = append(m.Nodes, fsm.NodeMinimum{Incarnation: inc, SetHash: hash, Minimum: m.To})
	}
	l.do(m)
}

// One replica continues from a snapshot at every tenth entry, and must decide as the other does.
func TestRandomGroupBarriersReachEveryOutcomeAndSurviveSnapshots(t *testing.T) {
	seen := map[string]bool{}
	for seed := range uint64(12) {
		s, replica := fsm.New(), fsm.New()
		for _, e := range groupBarrierLog(seed, fsm.HighestLevel) {
			verdicts := s.Apply(e)
			requireSameVerdicts(t, verdicts, replica.Apply(decoded(t, e)), e.Index)
			require.Equal(t, s.Hash(), replica.Hash(), "seed %d, entry %d", seed, e.Index)
			if e.Index%10 == 0 {
				replica = restored(t, replica.View())
				require.NoError(t, replica.CheckInvariants(), "seed %d, entry %d", seed, e.Index)
			}
			for i := range verdicts {
				for _, reason := range append([]fsm.Reason{verdicts[i].Reason}, verdicts[i].Reports...) {
					seen[reason.String()] = true
				}
			}
			for group := range s.Groups() {
				b, _ := s.GroupBarrier(group.BarrierKey(group.Chain.TS))
				seen[fmt.Sprintf("%s after %d permissions", b.Result, b.Permission)] = true
				seen["watermark"] = seen["watermark"] || group.Watermark.TS > 0
			}
		}
	}
	for _, outcome := range []string{
		"BARRIER_OPEN", "BARRIER_UNSUPPORTED", "BARRIER_BEGUN", "BARRIER_COMPLETED", "BARRIER_CANCELED", "watermark",
		"written after 0 permissions", "written after 1 permissions", "written after 2 permissions", "void after 0 permissions",
		"void after 1 permissions",
	} {
		require.True(t, seen[outcome], "%s is not among %v", outcome, seen)
	}
}

// newBarrierGroup runs the first shard of the group g, on a worker without an action.
func newBarrierGroup(t *testing.T, shards *fsm.CreateGroup) (l *pinnedLog, group fsm.Group, arrive func(number uint64) fsm.Reason) {
	l = newPinnedLog(0, fsm.HighestLevel, fsm.HighestLevel)
	l.apply(shards, &fsm.RegisterNode{Node: "g/w", Group: "g", LeaseMS: 2000, ClockClass: 1, Protocol: 1, Barriers: fsm.BarriersArrive})
	group, _ = l.state.Group("g")
	_, row, _ := l.state.Shard(group, "0")
	l.do(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: row.ID, To: "g/w"})
	l.obey(100)
	row, _ = l.state.Dispatcher(row.ID)
	require.Equal(t, fsm.Running, row.Phase)
	return l, group, func(number uint64) fsm.Reason {
		r := fsm.BarrierReport{Key: group.BarrierKey(number), What: fsm.BarrierReportWaiting, Pairs: []fsm.Pair{{Dispatcher: row.ID, Epoch: row.Epoch}}}
		answer := l.state.BarrierAnswers(row.Incarnation, &r)[0]
		l.do(&fsm.ReportBarrier{Node: "g/w", Incarnation: row.Incarnation, Reports: []fsm.BarrierReport{r}})
		return answer
	}
}

func TestAMarkerWithoutAnActionLastsAsLongAsItsGroup(t *testing.T) {
	l, group, arrive := newBarrierGroup(t, &fsm.CreateGroup{Name: "g", Count: 1})
	_, row, _ := l.state.Shard(group, "0")
	found := func(name uint64) *fsm.BarrierReport {
		return &fsm.BarrierReport{What: fsm.BarrierReportFound, Name: fmt.Sprint(name), Pairs: []fsm.Pair{{Dispatcher: row.ID, Epoch: row.Epoch}}}
	}
	for number := uint64(1); number <= fsm.KeptGroupBarriers+1; number++ {
		l.do(&fsm.ReportBarrier{Node: "g/w", Incarnation: row.Incarnation, Reports: []fsm.BarrierReport{*found(number)}})
		require.Equal(t, fsm.ReportCounted, arrive(number))
	}
	require.Equal(t, []fsm.Reason{fsm.BarrierPass}, restoredFrom(t, l.state.View()).BarrierAnswers(row.Incarnation, found(1)))

	l.do(&fsm.RemoveGroup{Name: "g"})
	l.obey(100)
	for section := range l.state.View().Rows() {
		require.NotEqual(t, fsm.SectionMarkers, section)
	}
}

func TestAGroupForgetsItsOldestBarriers(t *testing.T) {
	l, group, arrive := newBarrierGroup(t, &fsm.CreateGroup{Name: "g", Count: 1})
	for number := uint64(1); number <= fsm.KeptGroupBarriers+1; number++ {
		l.do(&fsm.RequestBarrier{Group: "g", Name: fmt.Sprint(number)})
		require.Equal(t, fsm.ReportCounted, arrive(number))
	}
	require.Equal(t, fsm.BarrierForget, arrive(1))
	require.Equal(t, fsm.BarrierPass, arrive(2))

	l.do(&fsm.RequestBarrier{Group: "g", Name: "2"})
	_, open := l.state.OpenGroupBarrier(group.ID)
	require.False(t, open, "a name that is remembered")
	l.do(&fsm.RequestBarrier{Group: "g", Name: "1"})
	_, open = l.state.OpenGroupBarrier(group.ID)
	require.True(t, open, "a name that is forgotten")

	l.do(&fsm.RemoveGroup{Name: "g"})
	l.obey(100)
	for section := range l.state.View().Rows() {
		require.NotContains(t, []fsm.Section{fsm.SectionBarriers, fsm.SectionBarrierRecords, fsm.SectionArrivals}, section)
	}
}

func TestABarrierHasALimitOfShards(t *testing.T) {
	names := make([]string, fsm.MaxBarrierShards)
	for i := range names {
		names[i] = fmt.Sprint(i)
	}
	l, _, _ := newBarrierGroup(t, &fsm.CreateGroup{Name: "g", Shards: names})
	l.do(&fsm.RequestBarrier{Group: "g", Name: "b"}, &fsm.ChangeShards{Group: "g", Add: []string{"one more"}})
	group, _ := l.state.Group("g")
	barriers := slices.Collect(l.state.GroupBarriers(&group.Changefeed))
	require.Len(t, barriers, 1)
	require.Equal(t, fsm.BarrierVoid, barriers[0].Result)
	require.Equal(t, "the group has more than 10,000 shards", barriers[0].CancelCause())
	require.Equal(t, fsm.BarrierUnsupported, l.state.BarrierObstacle(&group.Changefeed).Reason)
}
