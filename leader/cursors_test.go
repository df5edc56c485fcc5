package leader

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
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
