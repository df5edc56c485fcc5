package leader

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/testing/memlog"
)

func TestAnOwnersCursorsAreRecordedOnce(t *testing.T) {
	inBubble(t, func(h *harness) {
		h.createGroup(2)
		worker := h.joinWorker("a")
		h.pass(2 * planEvery)
		report := func(progress ...session.Progress) {
			worker.with(func() { worker.progress = progress })
			h.pass(2 * time.Second)
		}
		recorded := func(id fsm.DispatcherID) fsm.Cursors {
			shard, _ := h.log.View().Table(h.dispatcher(id).Table)
			return shard.Cursors
		}
		entries := func() int {
			commands, _ := of[*fsm.RecordCursors](h.log)
			return len(commands)
		}
		current := session.Progress{Dispatcher: 1, Epoch: h.dispatcher(1).Epoch, Cursors: "c=1"}
		report(current, session.Progress{Dispatcher: 2, Epoch: h.dispatcher(2).Epoch - 1, Cursors: "stale=1"})
		report()
		h.pass(time.Second)
		require.Equal(t, fsm.Cursors("c=1"), recorded(1))
		require.Empty(t, recorded(2))
		report(current)
		require.Equal(t, 1, entries())
	})
}

// A server of the previous release could not decode the notes of a running shard.
func TestAnOwnersNotesAreProposedFromLevel9On(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := memlog.New(clock.NewBubble())
		log.BeginTerm("s1")
		log.Do(&fsm.BeginGeneration{Generation: 7, Cluster: "test", Why: fsm.GenerationBootstrap})
		log.Do(&fsm.AnnounceServer{Server: "s1", HighestLevel: fsm.Level9})
		log.Do(&fsm.SetFeatureLevel{Level: fsm.Level8})
		log.Do(&fsm.CreateGroup{Name: "g", Count: 1})
		log.Do(&fsm.RegisterNode{Node: "g/a", Group: "g", LeaseMS: 2000, ClockClass: 1, Protocol: 1})
		log.Do(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: 1, To: "g/a"})
		row, _ := log.View().Dispatcher(1)
		reported := reportedCursors{pending: map[fsm.DispatcherID]fsm.ShardCursors{}}
		due := func() []fsm.ShardCursors {
			reported.add(log.View(), row.Incarnation, []session.Progress{{Dispatcher: 1, Epoch: row.Epoch, Cursors: "c=1", Notes: "0a=1.0.7"}})
			return reported.due(log.View())
		}
		require.Equal(t, []fsm.ShardCursors{{Dispatcher: 1, Cursors: "c=1"}}, due())
		log.Do(&fsm.SetFeatureLevel{Level: fsm.Level9})
		require.Equal(t, []fsm.ShardCursors{{Dispatcher: 1, Cursors: "c=1", Epoch: row.Epoch, Notes: "0a=1.0.7"}}, due())
		log.Do(&fsm.RecordCursors{Shards: due()})
		require.Empty(t, due())
	})
}
