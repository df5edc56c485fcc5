package leader

import (
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// rateOf returns the rows per second that a dispatcher's placement writes, or 0 if that is not known.
func (r *leaderTerm) rateOf(row fsm.Dispatcher, now clock.Reading) uint64 {
	c := r.peer(row.Incarnation)
	if c == nil {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	m := c.rates.meters[row.ID]
	if m.rate == 0 || m.epoch != row.Epoch || clock.MinElapsed(m.at, now) > rateStale {
		return 0
	}
	return m.rate
}
