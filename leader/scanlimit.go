package leader

import (
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// scanLimiter bounds the cost of a periodic scan of all nodes. With thousands of them, the scan would take most of its period, so it is
// repeated less often instead. The zero value is due at once.
type scanLimiter struct {
	began, ended   clock.Reading
	took, previous time.Duration
}

const (
	// After a scan, the next one waits for restFactor times its duration, so that scans take about 1 % of a core.
	restFactor = 100
	// manyNodes is the size of the smallest fleet whose scans are worth timing.
	manyNodes = 200
)

// begin reports whether a scan is due. One slow scan causes no rest, because the process may have been paused in it.
func (t *scanLimiter) begin(c clock.Clock, view *fsm.View, longestRest time.Duration) bool {
	if view.ActiveNodeCount() < manyNodes {
		*t = scanLimiter{}
		return true
	}
	t.began = c.Now()
	return clock.MaxElapsed(t.ended, t.began) >= min(restFactor*min(t.took, t.previous), longestRest)
}

// end is called after a scan of the same view, and before its proposals.
func (t *scanLimiter) end(c clock.Clock, view *fsm.View) {
	if view.ActiveNodeCount() >= manyNodes {
		t.ended = c.Now()
		t.previous, t.took = t.took, clock.MinElapsed(t.began, t.ended)
	}
}
