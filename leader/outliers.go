package leader

import (
	"maps"
	"sync"
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/policy/outlier"
)

// outliers holds the leader's verdicts on the workers of services. Groups that report no traffic cost nothing here.
type outliers struct {
	detectors  sync.Map      // an *outlier.Detector for each group's name, used only by scheduleLoop
	observedAt time.Duration // owned by scheduleLoop

	mu       sync.RWMutex
	verdicts map[fsm.Incarnation]outlier.Verdict
}

func (o *outliers) follow(group string) {
	if _, known := o.detectors.Load(group); !known {
		o.detectors.LoadOrStore(group, &outlier.Detector{})
	}
}

func (o *outliers) verdict(inc fsm.Incarnation) outlier.Verdict {
	o.mu.RLock()
	defer o.mu.RUnlock()
	return o.verdicts[inc]
}

// standing implements scheduler.Input.Outlier.
func (o *outliers) standing(inc fsm.Incarnation) (ejected, onTrial bool) {
	v := o.verdict(inc)
	return v.Ejected, v.OnTrial
}

// failing implements scheduler.Input.Failing.
func (o *outliers) failing(inc fsm.Incarnation) bool {
	return o.verdict(inc).Problem == outlier.Failing
}

// findOutliers renews the verdicts twice in each heartbeat period, and reports whether the scheduler has something new to act on.
func (r *leaderTerm) findOutliers(view *fsm.View) (changed bool) {
	o, now := &r.outliers, r.cfg.Clock.Now()
	elapsed := clock.MinElapsed(r.began, now)
	if elapsed-o.observedAt < workerHeartbeat/2 {
		return false
	}
	o.observedAt = elapsed
	verdicts := map[fsm.Incarnation]outlier.Verdict{}
	for key, value := range o.detectors.Range {
		group, _ := key.(string)
		detector, _ := value.(*outlier.Detector)
		workers := r.heardWorkers(view, group, now)
		detector.Observe(elapsed, workers, verdicts)
		if len(workers) == 0 {
			o.detectors.Delete(group)
		}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	changed = !maps.EqualFunc(o.verdicts, verdicts, func(a, b outlier.Verdict) bool { return a.Ejected == b.Ejected && a.OnTrial == b.OnTrial })
	o.verdicts = verdicts
	return changed
}

// heardWorkers leaves out the silent workers. Their peers cannot reach them either, but their leases decide about their shards.
func (r *leaderTerm) heardWorkers(view *fsm.View, group string, now clock.Reading) (workers []outlier.Worker) {
	for n := range view.Workers(group) {
		if c := r.peer(n.Incarnation); c != nil && n.Status == fsm.NodeStatusLive && !r.contact(view, &n, now).Silent {
			workers = append(workers, outlier.Worker{
				Incarnation: n.Incarnation, Name: n.Name, Address: n.Address, Shards: int(view.Load(n.Incarnation).Set),
				Leaving: n.Draining || r.isHandingOver(n), Traffic: c.traffic.Load(),
			})
		}
	}
	return workers
}
