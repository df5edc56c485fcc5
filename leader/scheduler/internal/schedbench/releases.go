package schedbench

import (
	"fmt"
	"slices"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/scheduler"
)

// A fast scheduler gives a bad release its shards sooner. This file measures what that costs, with the worst assumptions: the release's
// handlers report progress until it crashes, no exit is proved, and every move is instantaneous.

const (
	oldWorkers = 3
	// A crashed worker is replaced after restartMS, and its shards are lost for leaseMS.
	restartMS, leaseMS = 1_000, 10_000
	// deployStepMS is the time between the start of a new worker and the shutdown of the old one that it replaces.
	deployStepMS = 5_000
	stepMS       = 100
	// plansPerStep limits the rounds of moves between two ticks.
	plansPerStep = 32
)

// Release is a deploy of workers that crash at a fixed age. A supervisor restarts each under a new name.
type Release struct {
	Shards int
	LifeMS uint64
	// Replaces is the number of old workers that it replaces. With zero, one worker of the release joins them.
	Replaces int
}

func (r Release) String() string {
	return fmt.Sprintf("%d shards, a crash after %d s, %d of %d workers replaced", r.Shards, r.LifeMS/1_000, r.Replaces, oldWorkers)
}

// deploy is a Release under way.
type deploy struct {
	*world
	Release
	old []fsm.NodeName
	// startsMS has the times at which workers of the release are due to start, and crashedMS those of the crashes that await an expiry.
	startsMS  []uint64
	crashedMS map[fsm.Incarnation]uint64
}

// LostSeconds returns for how long the average shard has no working owner in the five minutes from the start of the deploy.
func (r Release) LostSeconds() float64 {
	d := &deploy{world: &world{cluster: newCluster()}, Release: r, crashedMS: make(map[fsm.Incarnation]uint64)}
	d.must(&fsm.CreateGroup{Name: group, Count: uint32(r.Shards)})
	for range oldWorkers {
		d.old = append(d.old, d.addWorker())
	}
	d.run(watchSeconds)

	beganMS, lostMS := d.nowMS(), 0
	for i := range uint64(max(r.Replaces, 1)) {
		d.startsMS = append(d.startsMS, beganMS+i*deployStepMS)
	}
	for ms := uint64(0); ms < watchSeconds*1_000; ms += stepMS {
		if i := int(ms / deployStepMS); ms%deployStepMS == 0 && 0 < i && i <= r.Replaces {
			d.shutDown(d.old[i-1])
		}
		d.supervise()
		d.schedule()
		lostMS += stepMS * (r.Shards - d.working())
		d.must(&fsm.Tick{ElapsedMS: stepMS})
	}
	return float64(lostMS) / 1_000 / float64(r.Shards)
}

func (d *deploy) supervise() {
	for n := range d.state.View().Workers(group) {
		crashedMS, hasCrashed := d.crashedMS[n.Incarnation]
		switch {
		case n.Status != fsm.NodeStatusLive || slices.Contains(d.old, n.Name):
		case hasCrashed && d.nowMS()-crashedMS >= leaseMS:
			d.must(&fsm.ExpireNode{Node: n.Name, Incarnation: n.Incarnation, ExpectTick: n.LastTick})
		case !hasCrashed && d.nowMS()-n.RegisteredMS >= d.LifeMS:
			d.crashedMS[n.Incarnation] = d.nowMS()
			d.startsMS = append(d.startsMS, d.nowMS()+restartMS)
		}
	}
	d.startsMS = slices.DeleteFunc(d.startsMS, func(ms uint64) bool {
		if ms <= d.nowMS() {
			d.addWorker()
		}
		return ms <= d.nowMS()
	})
}

func (d *deploy) isUp(n fsm.Node) bool {
	_, hasCrashed := d.crashedMS[n.Incarnation]
	return !hasCrashed
}

func (d *deploy) schedule() {
	for range plansPerStep {
		plan := scheduler.Make(scheduler.Input{
			View: d.state.View(), Limits: scheduler.DefaultLimits(), From: d.cursor, Usable: d.isUp,
			Works: func(fsm.Incarnation) bool { return true },
		})
		d.cursor = plan.Next
		if len(plan.Proposals) == 0 {
			return
		}
		for _, p := range plan.Proposals {
			d.propose(p)
		}
		d.obeyWhere(d.isUp) // the stops
		d.obeyWhere(d.isUp) // the starts
	}
}

func (d *deploy) working() (shards int) {
	for n := range d.state.Workers(group) {
		if d.isUp(n) {
			shards += int(d.state.Load(n.Incarnation).Set)
		}
	}
	return shards
}
