package leader

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/scheduler"
)

// requireStuck checks that the term ends because of the loop, and that the loop's return is reported after resume is closed.
func (h *harness) requireStuck(loop string, resume chan struct{}) {
	h.t.Helper()
	h.pass(stuckAfter - time.Second)
	early := len(h.ended)
	h.pass(10 * time.Second)
	late := len(h.ended)
	close(resume)
	require.Zero(h.t, early, "a slow loop must not end the term")
	require.Equal(h.t, 1, late, "the term has not ended")
	var stuck *StuckError
	require.ErrorAs(h.t, <-h.ended, &stuck)
	require.Equal(h.t, loop, stuck.Loop)
	<-stuck.Ended
}

// blockAt returns a logger that blocks at a message until resume is closed.
func blockAt(message string, resume <-chan struct{}) func(*Config) {
	return func(c *Config) {
		c.Logger = hclog.New(&hclog.LoggerOptions{
			Output: io.Discard, Mutex: hclog.NoopLocker{},
			Exclude: func(_ hclog.Level, text string, _ ...any) bool {
				if strings.Contains(text, message) {
					<-resume
				}
				return true
			},
		})
	}
}

func TestStuckExpiryLoopEndsTheTermWhileTicksCommit(t *testing.T) {
	var resume chan struct{}
	inBubble(t, func(h *harness) {
		h.register("n1") // sends no heartbeats
		survivor := h.join("n2")
		h.requireStuck("expiry", resume)
		require.Empty(h.t, h.gaveUp(), "ticks were applied throughout")
		require.Equal(h.t, CloseNotLeader, survivor.closed())
	}, func(c *Config) {
		resume = make(chan struct{})
		blockAt("node expired", resume)(c)
	})
}

// blockProposals makes the matching proposals ignore their timeout until resume is closed.
func blockProposals(matches func(fsm.Proposal) bool, resume <-chan struct{}) hooks {
	return hooks{reject: func(p fsm.Proposal) error {
		if !matches(p) {
			return nil
		}
		<-resume
		return errNotProposed
	}}
}

func TestStuckLoopEndsTheTerm(t *testing.T) {
	byScheduler := func(p fsm.Proposal) bool { return p.By == scheduler.By }
	report := func(p fsm.Proposal) bool { return p.Command.Kind() == new(fsm.ReportPlacements).Kind() }
	for _, c := range []struct {
		name, loop string
		matches    func(fsm.Proposal) bool
		deposed    bool
	}{
		{"scheduling", "scheduling", byScheduler, false},
		{"reports of a session", "report", report, false},
		{"scheduling, after leadership is lost", "scheduling", byScheduler, true},
		{"reports, after leadership is lost", "report", report, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			inBubble(t, func(h *harness) {
				resume := make(chan struct{})
				h.log.hook(blockProposals(c.matches, resume))
				h.feed("a", 1)
				h.join("n1")
				h.pass(time.Second)
				if c.deposed {
					h.cancel(nil)
				}
				h.requireStuck(c.loop, resume)
			})
		})
	}
}

func TestIdleLoopsAreNotStuck(t *testing.T) {
	inBubble(t, func(h *harness) {
		h.join("n1")
		h.pass(3 * stuckAfter)
		require.Empty(h.t, h.ended)
	})
}
