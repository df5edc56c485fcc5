package logcodec_test

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/logcodec"
)

// The golden files of feature levels 2 and 3 were written by release 0.2.0, those of level 4 by 0.3.0, those of level 5 by 0.4.0, those
// of level 6 by 0.5.0, and those of level 7 by 0.6.0. A mismatch means that stored logs or snapshots would be read differently: put the
// change behind a new feature level.

// levelLog continues the golden state at a higher feature level, and keeps the entries that it applies.
type levelLog struct {
	t       *testing.T
	level   uint32
	state   *fsm.State
	entries []fsm.Entry
}

// newLevelLog applies commands that set every field which the level appends to a row.
func newLevelLog(t *testing.T, level uint32) *levelLog {
	l := &levelLog{t: t, level: level, state: goldenState(t)}
	l.apply(fsm.Level1, &fsm.AnnounceServer{Server: "s1", Address: "127.0.0.1:1", HighestLevel: level})
	l.apply(fsm.Level1, &fsm.SetFeatureLevel{Level: level})
	l.apply(fsm.Level2, &fsm.UpdatePolicy{Settings: []fsm.PolicySetting{{Name: "keep_barriers", Value: 1}}})
	l.raiseRewindFloor()
	if level >= fsm.Level3 {
		l.changeMembership()
		l.changeSources()
		l.apply(fsm.Level3, fsm.RecordFailure("SOURCE_UNREACHABLE", "connection refused"))
		l.apply(fsm.Level3, &fsm.UpdatePolicy{Settings: []fsm.PolicySetting{
			{Name: "split_rows_per_second", Value: 9000},
			{Name: "merge_rows_per_second", Value: 70},
			{Name: "load_window_ms", Value: 30_000},
		}})
	}
	if level >= fsm.Level4 {
		l.configureChangefeed()
		l.configureCluster()
		l.runGroups()
	}
	if level >= fsm.Level5 {
		l.crashWorkers()
		l.resizeGroup()
		l.identifyTables()
	}
	if level >= fsm.Level6 {
		l.loseWorkers()
		l.guardWarmUps()
	}
	if level >= fsm.Level7 {
		l.recordCursors()
		l.parkShards()
	}
	return l
}

func (l *levelLog) apply(needs uint32, cmd fsm.Command) fsm.Facts {
	index := l.state.Meta().Index + 1
	p := fsm.Proposal{
		Term: 1, Level: needs, Request: fsm.RequestID(fmt.Sprintf("r%d", index)), WallMS: 1_700_000_000_000, By: "golden", Command: cmd,
	}
	if needs >= fsm.Level3 {
		p.Fingerprint = fsm.Digest{A: 1000 + index, B: 2000 + index}
	}
	e := fsm.Entry{Index: index, Term: 1, Proposals: []fsm.Proposal{p}}
	l.entries = append(l.entries, e)
	v := l.state.Apply(e)[0]
	require.True(l.t, v.OK() || v.External(), "%s: %s", cmd.Kind(), v.Sentence())
	return v.Facts
}

// raiseRewindFloor writes schema changes until the record of one is evicted.
func (l *levelLog) raiseRewindFloor() {
	created := l.apply(fsm.Level1, &fsm.CreateChangefeed{
		Name: "ddl", Source: "wal2json:/ddl", Sink: "sqlite:/ddl", SinkFenced: true, Start: fsm.At(100),
	})
	feed, _ := l.state.ChangefeedByID(created.ChangefeedID)
	node, _ := l.state.Node("n1")
	epoch := l.apply(fsm.Level1, &fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: feed.Trigger, To: node.Name}).Epoch
	l.apply(fsm.Level1, &fsm.ReportPlacements{Node: node.Name, Incarnation: node.Incarnation, Reports: []fsm.PlacementReport{{
		Dispatcher: feed.Trigger, Epoch: epoch, What: fsm.ReportRunning,
	}}})
	earlier := feed.Start
	for _, ts := range []uint64{110, 120} {
		at := fsm.Position{TS: ts, Stage: fsm.StageDDL}
		key, pairs := fsm.BarrierKey{Changefeed: feed.ID, Run: feed.Run, At: at}, []fsm.Pair{{Dispatcher: feed.Trigger, Epoch: epoch}}
		spec := fsm.BarrierSpec{Influence: fsm.InfluenceAll, Statement: "DROP TYPE mood CASCADE"}
		for _, report := range []fsm.BarrierReport{
			{Key: key, Pairs: pairs, What: fsm.BarrierReportWaiting, Earlier: earlier, Spec: spec},
			{Key: key, Pairs: pairs, What: fsm.BarrierReportWritten, Permission: 1},
		} {
			l.apply(fsm.Level1, &fsm.ReportBarrier{Node: node.Name, Incarnation: node.Incarnation, Reports: []fsm.BarrierReport{report}})
		}
		_, hash := l.state.RunningSet(feed.ID, node.Incarnation)
		l.apply(fsm.Level1, &fsm.AdvanceCheckpoint{
			Changefeed: feed.ID, Run: feed.Run, To: at, Nodes: []fsm.NodeMinimum{{Incarnation: node.Incarnation, SetHash: hash, Minimum: at}},
		})
		earlier = at
	}
	feed, _ = l.state.ChangefeedByID(feed.ID)
	require.NotZero(l.t, feed.RewindFloor)
}

// changeMembership leaves a member, a server that is leaving and a tombstone.
func (l *levelLog) changeMembership() {
	for _, id := range []string{"s2", "s3", "s4"} {
		l.apply(fsm.Level3, &fsm.JoinServer{
			Server: fsm.ServerID(id), Address: id + ":7401", RaftAddress: id + ":7421", Directory: "directory-" + id, HighestLevel: l.level,
		})
	}
	l.apply(fsm.Level3, &fsm.RemoveServer{Server: "s3"})
	l.apply(fsm.Level3, &fsm.RemoveServer{Server: "s4", Done: true})
}

// changeSources leaves a changefeed in each state of a replication slot's life cycle.
func (l *levelLog) changeSources() {
	create := func(name string) fsm.CreateChangefeed {
		return fsm.CreateChangefeed{
			Name: name, Source: "postgres://db1/" + name, Sink: "postgres://replica/" + name, SinkFenced: true, Start: fsm.At(200),
		}
	}
	ids := map[string]fsm.ChangefeedID{}
	for _, name := range []string{"creating", "aborted", "moved", "abandoned"} {
		ids[name] = l.apply(fsm.Level3, &fsm.ReserveChangefeed{Create: create(name)}).ChangefeedID
	}
	l.apply(fsm.Level3, &fsm.AdvanceCleanup{ID: ids["aborted"], Step: fsm.CleanupAbort})
	l.apply(fsm.Level3, &fsm.AdvanceCleanup{ID: ids["aborted"], Step: fsm.CleanupFailed, Reason: "SOURCE_UNREACHABLE", Detail: "timeout"})

	l.apply(fsm.Level3, &fsm.CommitChangefeed{ID: ids["moved"], Create: create("moved")})
	l.apply(fsm.Level1, &fsm.PauseChangefeed{Name: "moved"})
	l.apply(fsm.Level1, &fsm.UpdateChangefeed{Name: "moved", Source: "postgres://db2/moved"})
	l.apply(fsm.Level1, &fsm.UpdateChangefeed{Name: "moved", Source: "postgres://db3/moved"})

	// The row stays until its placed trigger has stopped.
	l.apply(fsm.Level3, &fsm.CommitChangefeed{ID: ids["abandoned"], Create: create("abandoned")})
	feed, _ := l.state.Changefeed("abandoned")
	l.apply(fsm.Level1, &fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: feed.Trigger, To: "n1"})
	l.apply(fsm.Level3, &fsm.AbandonChangefeed{Name: "abandoned", ID: feed.ID})
	feed, _ = l.state.Changefeed("abandoned")
	require.True(l.t, feed.Cleanup.KeepSlot)
}

func (l *levelLog) requireGolden(name, got string) {
	file := filepath.Join("testdata", "v2", fmt.Sprintf("level%d", l.level), name)
	want, err := os.ReadFile(file)
	require.NoError(l.t, err)
	require.Equal(l.t, digestOf(string(want)), digestOf(got), "the encoding differs from %s", file)
}

func atLevels2To7(t *testing.T, run func(*testing.T, *levelLog)) {
	for _, level := range []uint32{fsm.Level2, fsm.Level3, fsm.Level4, fsm.Level5, fsm.Level6, fsm.Level7} {
		t.Run(fmt.Sprintf("level %d", level), func(t *testing.T) { run(t, newLevelLog(t, level)) })
	}
}

func TestGoldenEntriesOfLevels2To7(t *testing.T) {
	atLevels2To7(t, func(t *testing.T, l *levelLog) {
		var out strings.Builder
		for _, e := range l.entries {
			raw, err := logcodec.AppendEntry(nil, e.Proposals)
			require.NoError(t, err)
			fmt.Fprintf(&out, "%s %x\n", e.Proposals[0].Command.Kind(), raw)
			decoded, err := logcodec.DecodeEntry(e.Index, e.Term, raw)
			require.NoError(t, err)
			require.Equal(t, e, decoded)
		}
		l.requireGolden("entries.txt", out.String())
	})
}

func TestGoldenSnapshotsOfLevels2To7(t *testing.T) {
	atLevels2To7(t, func(t *testing.T, l *levelLog) {
		var raw bytes.Buffer
		require.NoError(t, logcodec.WriteSnapshot(&raw, l.state.View()))
		l.requireGolden("snapshot.hex", hex.Dump(raw.Bytes()))
		restored, err := logcodec.ReadSnapshot(&raw)
		require.NoError(t, err)
		require.Equal(t, l.state.Hash(), restored.Hash())
		require.Equal(t, l.level, restored.Meta().Level)
	})
}
