package fsm_test

import (
	"slices"
	"strings"

	"github.com/weir-project/weir/fsm"
)

// This file extends the generators of levels 5 to 7 for the digests of level 8, so it must keep making the same picks in the same order.

// tryLevel8 sends each command and field of level 8 on its own, so that each is rejected below that level.
func (l *pinnedLog) tryLevel8() {
	l.entries = append(l.entries, l.apply(
		&fsm.RequestBarrier{Group: "g1", Name: "b"}, &fsm.CancelBarrier{Group: "g1", Name: "b"},
		&fsm.UpdateGroup{Name: "g1", Tolerance: fsm.Tolerance{Set: true}}, &fsm.ResumeGroup{Name: "g1", Failed: true},
		&fsm.PauseGroup{Name: "g1", SeenIndex: 1}, &fsm.ChangeShards{Group: "g2", Add: []string{"z"}, SeenIndex: 1}))
}

func (l *pinnedLog) level8Step() {
	r, index := l.groupLog, l.state.Meta().Index
	seen := oneOf(r, 0, index, index-min(index, 20))
	switch n := l.pick(10); {
	case n < 5:
		l.stopWithNotes()
	case n < 7:
		l.do(&fsm.ResumeGroup{Name: l.groupName(), Failed: l.pick(2) == 0, Shards: usually(r, nil, []string{"0"}), SeenIndex: seen})
	case n < 8:
		l.do(&fsm.PauseGroup{Name: l.groupName(), SeenIndex: seen})
	case n < 9:
		l.do(&fsm.ChangeShards{Group: l.groupName(), Park: usually(r, []string{"0"}, nil), Remove: usually(r, nil, []string{"a"}), SeenIndex: seen})
	default:
		l.do(&fsm.UpdateGroup{Name: l.groupName(), Tolerance: fsm.Tolerance{Set: l.pick(3) > 0, Shards: uint32(l.pick(3))}})
	}
}

// stopWithNotes ends a placement with notes that may be missing, at the limit, beyond it, or text.
func (l *pinnedLog) stopWithNotes() {
	r := l.groupLog
	row := oneOf(r, slices.Collect(l.state.Dispatchers())...)
	owner, _ := l.state.NodeOf(row.Incarnation)
	notes := oneOf(r, "0a=1.0.7", "0a=2.-1.5 ff=1.0.3", "", usually(r, strings.Repeat("1", 1024), strings.Repeat("1", 1025), "0a=text"))
	l.report(owner, fsm.PlacementReport{
		What: fsm.ReportStopped, Reason: usually(r, "HANDLER_FAILED", ""), Fatal: l.pick(5) == 0, Notes: fsm.Notes(notes),
	}, row.ID, row.Epoch)
}

// notesLog has shards that leave notes, and are then started, resumed, split or merged.
func notesLog(seed uint64, level uint32) []fsm.Entry {
	l := newPinnedLog(seed, level, level)
	r := l.groupLog
	for range 40 {
		l.do(&fsm.CreateGroup{Name: "g1", Count: 4},
			&fsm.RegisterNode{Node: "g1/w1", Group: "g1", LeaseMS: 2000, ClockClass: 1, Protocol: 1, Resizable: true})
		for range 3 {
			for _, row := range slices.Collect(l.state.Dispatchers()) {
				l.do(usually[fsm.Command](r, &fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: row.ID, To: "g1/w1"}, l.reshardCommand()))
			}
			l.obey(100)
			l.level8Step()
		}
		l.do(oneOf[fsm.Command](r, &fsm.PauseGroup{Name: "g1"}, &fsm.ResumeGroup{Name: "g1"}, &fsm.ResumeGroup{Name: "g1", Failed: true}))
		l.stopWithNotes()
		l.obey(100)
		l.do(&fsm.ResizeGroup{Name: "g1", Count: oneOf[uint32](r, 2, 4, 8)})
	}
	return l.entries
}

// raisedToLevel8 ends a log of level 7 with the upgrade, which converts the state.
func raisedToLevel8(log func(uint64, uint32) []fsm.Entry) func(uint64, uint32) []fsm.Entry {
	return func(seed uint64, level uint32) []fsm.Entry {
		entries, s := log(seed, fsm.Level7), fsm.New()
		for _, e := range entries {
			s.Apply(e)
		}
		last := entries[len(entries)-1]
		raise := fsm.Entry{Index: last.Index + 1, Term: last.Term + 1}
		propose := func(command fsm.Command) {
			raise.Proposals = append(raise.Proposals, fsm.Proposal{Term: raise.Term, Level: fsm.Level1, Command: command})
		}
		propose(&fsm.BeginTerm{Server: "s9"})
		propose(&fsm.AnnounceServer{Server: "s9", HighestLevel: level})
		for server := range s.Servers() {
			propose(&fsm.AnnounceServer{Server: server.ID, HighestLevel: level})
		}
		propose(&fsm.SetFeatureLevel{Level: level})
		return append(entries, raise)
	}
}
