package fsm_test

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weir-project/weir/fsm"
)

// This file extends the generators of levels 5 and 6 for the digests of level 7, so it must keep making the same picks in the same order.

// tryLevel7 sends each command and field of level 7 on its own, so that each is rejected below that level.
func (l *pinnedLog) tryLevel7() {
	l.entries = append(l.entries, l.apply(l.recordCursors(), &fsm.ChangeShards{Group: "g1", Park: []string{"0"}}))
}

func (l *pinnedLog) level7Step() {
	r := l.groupLog
	switch n := l.pick(10); {
	case n < 4:
		l.do(l.recordCursors())
	case n < 7:
		l.do(l.parkCommand())
	case n < 9:
		l.failShard()
	default:
		l.do(&fsm.ResumeGroup{Name: l.groupName(), Shards: usually(r, nil, []string{"0"})})
	}
}

// recordCursors names any dispatcher, which may belong to a changefeed or be gone. Its words are often at a limit, or just beyond it.
func (l *pinnedLog) recordCursors() fsm.Command {
	r, m := l.groupLog, &fsm.RecordCursors{}
	for range l.pick(3) {
		var words []string
		for range usually(r, 1+l.pick(2), 0, 16, 30) {
			name := usually(r, fmt.Sprint("sqlite.c", l.pick(24)), "Z_z-9", strings.Repeat("n", 80), strings.Repeat("n", 81), "a/b", "ü", "")
			origin := usually(r, oneOf(r, "=0", "=1f"), "="+strings.Repeat("f", 16), "="+strings.Repeat("f", 17), "=a=b", "=", "")
			words = append(words, name+origin)
		}
		row := oneOf(r, slices.Collect(l.state.Dispatchers())...)
		m.Shards = append(m.Shards, fsm.ShardCursors{
			Dispatcher: usually(r, row.ID, 0, row.ID-1), Cursors: fsm.Cursors(strings.Join(words, usually(r, " ", "\t "))),
		})
	}
	return m
}

func (l *pinnedLog) parkCommand() fsm.Command {
	r := l.groupLog
	group := oneOf(r, slices.Collect(l.state.Groups())...)
	shard := oneOf(r, slices.Collect(l.state.Tables(group.ID))...)
	return &fsm.ChangeShards{
		Group: usually(r, group.Name, l.groupName()), Park: append([]string{shard.Name}, usually(r, nil, l.shardNames())...),
		Add: usually(r, nil, nil, []string{"d"}), Remove: usually(r, nil, nil, []string{"a"}),
	}
}

// failShard ends a placement with an application's error. The long text is truncated in the middle of a character.
func (l *pinnedLog) failShard() {
	r := l.groupLog
	row := oneOf(r, slices.Collect(l.state.Dispatchers())...)
	owner, _ := l.state.NodeOf(row.Incarnation)
	l.report(owner, fsm.PlacementReport{
		What: usually(r, fsm.ReportStopped, fsm.ReportStartFailed), Fatal: l.pick(3) == 0,
		Reason: usually(r, "HANDLER_ERROR", "SHARD_CURSOR_LOST", fsm.ParkedOnRequest),
		Detail: oneOf(r, "exit status 1: no route to host", "x"+strings.Repeat("ü", 600)),
	}, row.ID, row.Epoch)
}

// parkingLog resizes one group, running or paused, while its shards record cursors, fail and are parked. Half of the logs are
// upgraded with the state that level 6 has left.
func parkingLog(seed uint64, level uint32) []fsm.Entry {
	l := newPinnedLog(seed, level-uint32(seed%2), level)
	r := l.groupLog
	for step := range 40 {
		if step == 10 && seed%2 == 1 {
			l.upgrade()
		}
		l.do(&fsm.CreateGroup{Name: "g1", Count: 4})
		for _, name := range []fsm.NodeName{"g1/w1", "g1/w2"} {
			worker := l.crashingWorker(name)
			worker.WarmUpMS, worker.Resizable = oneOf[uint32](r, 0, 5000), true
			l.do(worker)
		}
		for _, row := range slices.Collect(l.state.Dispatchers()) {
			l.do(oneOf[fsm.Command](r,
				&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: row.ID, To: l.workerName("g1")},
				&fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: row.ID, FromAny: true, To: l.workerName("g1")},
				l.reshardCommand()))
		}
		for range 3 {
			l.level7Step()
			l.obey(oneOf(r, 0, 50, 100))
		}
		l.failWarmUp()
		l.do(oneOf[fsm.Command](r, &fsm.PauseGroup{Name: "g1"}, &fsm.ResumeGroup{Name: "g1"}, &fsm.ResumeGroup{Name: "g1"}))
		l.do(usually[fsm.Command](r, l.parkCommand(), l.disturbance()))
		l.obey(oneOf(r, 0, 100))
		l.do(&fsm.ResizeGroup{Name: "g1", Count: oneOf[uint32](r, 2, 4, 8)})
	}
	return l.entries
}
