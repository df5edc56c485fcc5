package leader

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

func TestAChangefeedStartsBeforeTheSchedulersNextPeriod(t *testing.T) {
	inBubble(t, func(h *harness) {
		n := h.join("n1")
		h.pass(25*planEvery + planEvery/8)
		h.feed("a", 2)
		h.pass(planEvery / 4)
		require.Equal(t, 3, n.holds(), "after its creation")

		require.True(t, h.log.Do(&fsm.PauseChangefeed{Name: "a"}).OK())
		h.pass(5 * planEvery)
		require.Zero(t, n.holds())
		require.True(t, h.start(&fsm.ResumeChangefeed{Name: "a"}).OK())
		h.pass(planEvery / 4)
		require.Equal(t, 3, n.holds(), "after a resume")
	})
}
