package outlier

import (
	"time"

	"github.com/weir-project/weir/dispatcher/session"
)

// Traffic ranges from a request a minute to thousands a second, so a window ends when it has enough requests to judge by.
const (
	// shortestWindow spans a heartbeat of each peer, and longestWindow lets a verdict end when the requests have ceased.
	shortestWindow, longestWindow = 2 * time.Second, time.Minute
	// A worker is failing if a window has enoughErrors, and they are failingPercent of its requests.
	enoughErrors   = 10
	failingPercent = 10
	enoughRequests = enoughErrors * 100 / failingPercent
	// enoughSuccesses in a row show a recovery sooner.
	enoughSuccesses = 30
	// An outlier has outlierFactor times the error rate of its peers in outlierWindows windows in a row. A single window could be
	// chance, or the edge of a common outage that the workers report a moment apart.
	outlierFactor  = 4
	outlierWindows = 2
)

type counts struct{ requests, errors uint64 }

func countsOf(t *session.Traffic) counts { return counts{t.Requests, t.Errors} }

func (c counts) plus(d counts) counts { return counts{c.requests + d.requests, c.errors + d.errors} }

func (c counts) minus(d counts) counts {
	return counts{c.requests - min(c.requests, d.requests), c.errors - min(c.errors, d.errors)}
}

// errorRate follows the errors of one worker.
type errorRate struct {
	// window has the requests since openedAt, when the group's baseline was as given.
	window, baseline counts
	openedAt         time.Duration
	successes        uint64 // since the latest error
	// served means that any request has succeeded.
	served bool
	// percent is the error rate of the previous window if the worker is failing, and otherwise zero.
	percent uint64
	// worse counts the windows in a row in which the worker was far worse than its peers.
	worse int
}

func (e *errorRate) failing() bool { return e.percent > 0 }

func (e *errorRate) exceedsPeers() bool { return e.worse >= outlierWindows }

func (e *errorRate) forget() { *e = errorRate{} }

// add counts new requests. A failing worker stays out of the baseline, so that several broken ones do not excuse each other.
func (e *errorRate) add(delta counts, baseline *counts) {
	e.window = e.window.plus(delta)
	e.served = e.served || delta.requests > delta.errors
	e.successes += delta.requests
	if delta.errors > 0 {
		e.successes = 0
	}
	if !e.failing() {
		*baseline = baseline.plus(delta)
	}
}

// review judges the window if it is complete. The first window opens with the first error.
func (e *errorRate) review(now time.Duration, baseline counts) {
	own, age := e.window, now-e.openedAt
	enough := own.errors >= enoughErrors || own.requests >= enoughRequests || e.successes >= enoughSuccesses
	if (e.failing() || own.errors > 0) && age < longestWindow && (age < shortestWindow || !enough) {
		return
	}
	percent := 100 * own.errors / max(own.requests, 1)
	// The peers are charged one more error, so that they prove nothing by having had few requests.
	switch peers := baseline.minus(e.baseline); {
	case own.errors < enoughErrors || percent < failingPercent:
		percent, e.worse = 0, 0
	case e.failing() && own.errors*peers.requests >= outlierFactor*(peers.errors+1)*own.requests:
		e.worse++
	case e.failing() && peers.errors == 0:
		// A busy worker fills a window long before quiet peers have had enough requests, so theirs stays open.
		baseline = e.baseline
	default:
		e.worse = 0
	}
	e.window, e.baseline, e.openedAt, e.percent = counts{}, baseline, now, percent
}
