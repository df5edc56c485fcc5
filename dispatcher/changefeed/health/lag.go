package health

import (
	"cmp"
	"fmt"
	"time"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/concern"
)

const (
	// trendWindowMS is the time over which the lag must fall by trendMarginMS for the changefeed to count as catching up.
	trendWindowMS = 10_000
	trendMarginMS = 1_000
	// recallMarginMS is how long before a stall a recorded lag may have been measured, and still count as the lag at its start.
	recallMarginMS = 30_000
)

// LagSample is a changefeed's lag at a Unix time in milliseconds.
type LagSample struct{ LagMS, AtMS int64 }

// lagEpisode follows the lag for as long as it is above the threshold. It is zero otherwise.
type lagEpisode struct {
	sinceMS int64
	slowest slowestSpan
	// falling is the trend of the last full window, and window is the start of the current one.
	falling bool
	window  LagSample
}

// slowestSpan is the dispatcher with the highest lag, among those that should be streaming.
type slowestSpan struct {
	lagMS      int64
	dispatcher fsm.DispatcherID
}

func (e *evaluation) thresholdMS() int64 { return int64(e.feed.EffectiveLagThresholdMS()) }

// followLag continues the previous evaluation's episode, or begins or ends one.
func (e *evaluation) followLag() lagEpisode {
	episode := e.Previous.episode
	// A dispatcher that has just moved has not measured its lag yet, which does not mean that it has caught up.
	if e.slowest.lagMS > e.thresholdMS() || !e.lagPending {
		episode.slowest = e.slowest
	}
	now := LagSample{LagMS: episode.slowest.lagMS, AtMS: e.NowMS}
	switch {
	case now.LagMS <= e.thresholdMS():
		return lagEpisode{}
	case episode.sinceMS == 0:
		episode.sinceMS, episode.window = e.NowMS, now
	case now.AtMS-episode.window.AtMS >= trendWindowMS:
		episode.falling = now.LagMS <= episode.window.LagMS-trendMarginMS
		episode.window = now
	}
	e.lagMS = max(e.lagMS, now.LagMS)
	e.add(finding{
		severity: lagging, reason: ReasonLagging, sinceMS: episode.sinceMS, dispatcher: episode.slowest.dispatcher,
		detail: e.describeLag(now.LagMS),
	})
	return episode
}

func (e *evaluation) describeLag(lagMS int64) string {
	return fmt.Sprintf("the lag of %s is above the threshold of %s", seconds(lagMS), seconds(e.thresholdMS()))
}

func (e *evaluation) listLag(episode lagEpisode) {
	c := concern.Concern{
		Reason: ReasonLagging, SinceMS: episode.sinceMS, Dispatcher: episode.slowest.dispatcher, Command: e.command("table list"),
		Summary: e.summary(fmt.Sprintf("is %s behind its source (threshold %s)", seconds(episode.slowest.lagMS), seconds(e.thresholdMS()))),
	}
	row, _ := e.View.Dispatcher(c.Dispatcher)
	slowest := "The changefeed"
	if table, exists := e.View.Table(row.Table); exists && !table.Trigger {
		slowest = "Table " + refOf(table).String()
	}
	switch {
	case row.Waits && e.worst.severity == copying:
		c.Cause = slowest + " is at a schema change that has to wait for a copy."
		c.NextStep = "Wait: it continues when the copy is complete."
	case episode.falling:
		c.Cause = slowest + " has a backlog, which is shrinking."
		c.NextStep = "Wait: the changefeed is catching up."
	default:
		c.NeedsAction = e.NowMS-episode.sinceMS >= patienceMS
		c.Cause = slowest + " has changed faster than the sink accepts its rows."
		c.NextStep = "Check the sink's load, and the table's indexes and constraints there. If the sink has capacity, split the table " +
			"with weir operator split. If this lag is acceptable, raise the threshold with weir changefeed update --lag-threshold."
	}
	e.list(c)
}

// stalledLagMS returns the lag of a changefeed in which some span has been stalled since sinceMS. That span falls further behind
// even if no report says so.
func (e *evaluation) stalledLagMS(sinceMS int64) int64 {
	if e.View.HoldLeftMS() > 0 {
		return -1 // a restored cluster does not know how far the sink has got
	}
	lagMS := max(e.lagMS, e.NowMS-sinceMS)
	if e.Previous.State != 0 {
		lagMS = max(lagMS, e.Previous.LagMS+e.NowMS-e.Previous.atMS)
	}
	// Only a former leader knew how far behind the changefeed already was when it stalled.
	if recalled := e.Recalled; recalled.AtMS != 0 && recalled.AtMS >= sinceMS-recallMarginMS {
		lagMS = max(lagMS, recalled.LagMS+e.NowMS-max(recalled.AtMS, sinceMS))
	}
	return lagMS
}

func seconds(ms int64) time.Duration {
	return cmp.Or((time.Duration(ms) * time.Millisecond).Round(time.Second), time.Second)
}
