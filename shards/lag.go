package shards

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/shards/internal/worker"
)

// DefaultLagInterval is the time between two measurements of a [Lag] whose limit is at least four times as long.
const DefaultLagInterval = 10 * time.Second

// Lag tells Weir how long the work of each shard has waited. Weir cannot see that by itself: a handler that catches its errors, or
// polls for the wrong rows, looks like one that has nothing to do. docs/shards/lag.md has the queries.
type Lag struct {
	// Measure returns the lags of the worker's shards, by their names. A shard that is missing from the result has no work waiting,
	// and other names are ignored. It runs beside the handlers, so give it a connection for which they do not compete. It must not write.
	Measure func(ctx context.Context, shards []Assignment) (map[string]time.Duration, error)
	// Limit is the lag beyond which a shard is reported as stalled. So is a shard for which Measure has failed or hung for that long.
	// Nothing is canceled or moved.
	Limit time.Duration
	// Interval is the time between two calls of Measure. The default is 10 s, or a quarter of the limit if that is less. A shard that
	// has just started is measured early.
	Interval time.Duration
}

func (l Lag) check() error {
	switch {
	case l.Measure == nil && l.Limit == 0 && l.Interval == 0:
		return nil
	case l.Measure == nil || l.Limit < time.Millisecond:
		return errors.New("a lag needs both a function in Measure, and a Limit of at least 1ms")
	case l.Interval < 0 || l.Interval > l.Limit:
		return advice.Errorf("the interval of the lag is %v", l.Interval).Next("set it to at most the limit, which is %v", l.Limit)
	default:
		return nil
	}
}

// forWorker returns nil if the application measures no lag.
func (l Lag) forWorker() *worker.Lag {
	if l.Measure == nil {
		return nil
	}
	measure := func(ctx context.Context, works []*fsm.Work) (map[string]time.Duration, error) {
		assignments := make([]Assignment, len(works))
		for i, work := range works {
			assignments[i] = assignmentOf(work)
		}
		return l.Measure(ctx, assignments)
	}
	return worker.NewLag(measure, l.Limit, cmp.Or(l.Interval, min(DefaultLagInterval, l.Limit/4)))
}
