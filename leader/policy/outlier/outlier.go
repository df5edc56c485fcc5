package outlier

import (
	"fmt"
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

const (
	// confirmAfter is how long a complaint must last. It spans the heartbeats in which other workers could contradict it.
	confirmAfter = 2 * time.Second
	// A worker without shards gets no requests, so only a trial can show that it was repaired. Each failed trial costs requests,
	// and so the wait doubles.
	firstEjection, longestEjection = 30 * time.Second, 10 * time.Minute
	// trialLength is how long a returning worker must serve a single shard without a problem before it gets more.
	trialLength = 30 * time.Second
)

// Worker is a live worker that the leader hears.
type Worker struct {
	Incarnation fsm.Incarnation
	Name        fsm.NodeName
	Address     string
	Shards      int
	// Leaving means that it takes no shards.
	Leaving bool
	// Traffic is nil if the worker reports none.
	Traffic *session.Traffic
}

// Problem is why a worker's callers are not served.
type Problem uint8

// The problems.
const (
	None Problem = iota
	Unreachable
	Failing
)

// Verdict is the result for one worker. The zero value means that nothing is wrong with it.
type Verdict struct {
	Problem Problem
	Detail  string
	// For is how long the problem has lasted.
	For time.Duration
	// An Ejected worker should have no shard, and one OnTrial a single shard.
	Ejected, OnTrial bool
}

// Detector judges the workers of one group. The zero value is ready for use.
type Detector struct {
	records map[fsm.Incarnation]*record
	// baseline sums the traffic of all workers while they were not failing.
	baseline counts
}

// record is what the detector remembers of one worker. Its times are those that Observe gets.
type record struct {
	Worker

	verdict Verdict
	since   time.Duration
	errors  errorRate
	// complaint is what a peer says that cannot reach the worker, since complainedAt. A request last arrived at receivedAt.
	complaint                string
	complainedAt, receivedAt time.Duration
	// ejection is the length of the latest one. until is when it, or the trial after it, ends.
	ejection, until time.Duration
}

// Observe takes the workers' latest reports, in a fixed order, and adds the verdicts that are not zero to the map. now is a monotonic time.
func (d *Detector) Observe(now time.Duration, workers []Worker, verdicts map[fsm.Incarnation]Verdict) {
	records := d.read(now, workers)
	sound, ejected := 0, 0
	for _, r := range records {
		r.errors.review(now, d.baseline)
		r.review(now)
		switch {
		case r.verdict.Ejected:
			ejected++
		case r.verdict.Problem == None && r.complaint == "" && !r.Leaving:
			sound++
		}
	}
	for _, r := range records {
		// The limit of a half keeps an overload, or a broken shard, from ejecting one worker after the other.
		if !r.verdict.Ejected && sound > 0 && 2*(ejected+1) <= len(records) && r.isOutlier(now) {
			r.eject(now)
			ejected++
		}
		if r.verdict != (Verdict{}) {
			verdicts[r.Incarnation] = r.verdict
		}
	}
}

func (d *Detector) read(now time.Duration, workers []Worker) []*record {
	records, previous, complaints := make([]*record, len(workers)), d.records, complaintsOf(workers)
	d.records = make(map[fsm.Incarnation]*record, len(workers))
	for i, w := range workers {
		r := previous[w.Incarnation]
		if r == nil {
			r = &record{}
		}
		if r.Traffic != nil && w.Traffic != nil {
			r.errors.add(countsOf(w.Traffic).minus(countsOf(r.Traffic)), &d.baseline)
		}
		if r.Traffic == nil || w.Traffic == nil || w.Traffic.Received != r.Traffic.Received {
			r.receivedAt = now
		}
		if r.complaint == "" {
			r.complainedAt = now
		}
		r.Worker, r.complaint = w, complaints[endpoint{w.Name, w.Address}]
		records[i], d.records[w.Incarnation] = r, r
	}
	return records
}

// endpoint includes the address, because a worker can return under its name with another one.
type endpoint struct {
	name    fsm.NodeName
	address string
}

func complaintsOf(workers []Worker) map[endpoint]string {
	complaints, reached := map[endpoint]string{}, map[fsm.NodeName]bool{}
	for _, w := range workers {
		reached[w.Name] = w.Traffic != nil && w.Traffic.Received > 0
	}
	for _, w := range workers {
		if w.Traffic == nil {
			continue
		}
		for _, u := range w.Traffic.Unreached {
			// Two workers with one address complain of each other. It belongs to the one that requests have reached.
			if u.Address == w.Address && reached[u.Node] && !reached[w.Name] {
				continue
			}
			complaints[endpoint{u.Node, u.Address}] = fmt.Sprintf("worker %s cannot deliver to %s at %s: %s", w.Name, u.Node, u.Address, u.Detail)
		}
	}
	return complaints
}

// review updates the verdict, except that it ejects nobody.
func (r *record) review(now time.Duration) {
	v := &r.verdict
	if v.Ejected && now >= r.until && r.complaint == "" {
		v.Ejected, v.OnTrial, r.until = false, true, now+trialLength
		r.errors.forget()
	}
	if v.Problem == None {
		r.since = now
	}
	v.For = now - r.since
	switch {
	case v.Ejected: // it has no requests now, so the cause stays as it was
	case r.complaint != "" && now-r.complainedAt >= confirmAfter:
		v.Problem, v.Detail = Unreachable, r.complaint
	case r.errors.failing() && r.Traffic != nil:
		v.Problem = Failing
		v.Detail = fmt.Sprintf("%d %% of the requests at worker %s fail, most recently with %s", r.errors.percent, r.Name, r.Traffic.Detail)
	case v.OnTrial && v.Problem == Failing && !r.errors.served: // a lack of errors shows nothing if its requests hang, or it gets none
	default:
		*v = Verdict{OnTrial: v.OnTrial}
	}
	switch {
	case !v.OnTrial:
	case r.Shards == 0 || v.Problem != None:
		r.until = now + trialLength
	case now >= r.until:
		v.OnTrial = false
	}
}

// isOutlier reports whether the problem lies with the worker, and not with a sender, a shard, a key or the whole group.
func (r *record) isOutlier(now time.Duration) bool {
	if r.verdict.Problem == Unreachable {
		return now-r.receivedAt >= confirmAfter
	}
	if r.verdict.Problem == None || !r.errors.exceedsPeers() {
		return false
	}
	return r.verdict.OnTrial || r.Traffic.FailingKeys > 1 && int(r.Traffic.FailingShards) >= min(r.Shards/2+1, session.MaxSpread)
}

func (r *record) eject(now time.Duration) {
	if now-r.until > longestEjection {
		r.ejection = 0 // it has worked for long since its last trial
	}
	r.ejection = min(max(2*r.ejection, firstEjection), longestEjection)
	r.verdict.Ejected, r.verdict.OnTrial, r.until = true, false, now+r.ejection
}
