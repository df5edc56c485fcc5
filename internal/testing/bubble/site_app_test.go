package bubble

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/testing/availability"
	"github.com/weir-project/weir/shards"
)

// appConfig describes an application. Only name, shards and workers are required.
type appConfig struct {
	// provesExit is how long after a crash a witness reports it. With zero, there is no witness.
	provesExit      time.Duration
	name            string
	shards, workers int
	// firstHost is the host of the first worker. Each further worker has the next one.
	firstHost        int
	lease, stopGrace time.Duration
	progressDeadline time.Duration
	// step is how long one unit of work takes, and stop how long a canceled handler takes to return.
	step, stop time.Duration
	// count, if set, makes the group resizable. It is the first count, and shards is then the number of keys.
	count  int
	warmUp time.Duration
	// fixedNames makes a restarted worker keep its name. With freshHosts it changes its host too, as a pod may.
	fixedNames, freshHosts bool
	// traffic, if set, makes the application a service.
	traffic *traffic
}

// app is one shard group with its workers, and the supervisor that restarts them.
type app struct {
	appConfig
	site  *site
	began time.Duration
	slots []*slot
	// evidence is the latest note of noteEvidence.
	evidence string
	// coincidence means that the group has needed the longer bounds.
	coincidence bool

	// The site's mutex guards the rest.
	processes []*process
	records   []availability.Shard
	defects   []availability.Defect
	reports   []availability.Report
	lastSaid  map[string]string // by source
	symptoms  symptoms
	served    serviceRecords
}

// symptoms are what the troubles currently do to the handlers of every worker.
type symptoms struct {
	errorRate    float64
	databaseDown bool
	// poison is a shard that kills its process, once its handler has run for fuse.
	poison string
	fuse   time.Duration
	// stuck is a shard whose handler hangs, once. With deaf, it ignores its cancellation too.
	stuck string
	deaf  bool
	// hotKey gives its shard a load of 100 for each step.
	hotKey string
	// unloadableCount makes a service's warm-up fail for the shards with that count.
	unloadableCount int
}

// release is the build that a worker runs. The zero value is a good one.
type release struct {
	// life is how long the process runs until it crashes.
	life time.Duration
	// failing makes every step fail, and timeout is how long a handler blocks before that.
	failing bool
	timeout time.Duration
	// load breaks the warm-up of a service, and address is announced instead of the worker's own.
	load    loadFault
	address string
}

// slot is one replica of an application, across the restarts of its process.
type slot struct {
	index   int
	release release
	process *process
	// wanted tells the supervisor to keep a process running, except during the outages of the slot's machine.
	wanted  bool
	outages int
}

// launch creates a group and starts its workers.
func (s *site) launch(config appConfig) *app {
	s.t.Helper()
	config.lease = cmp.Or(config.lease, shards.DefaultLease)
	config.stopGrace = cmp.Or(config.stopGrace, shards.DefaultStopGrace)
	config.step = cmp.Or(config.step, 500*time.Millisecond)
	s.request(func(ctx context.Context) error {
		_, err := s.admin.CreateGroup(ctx, &weirv1.CreateGroupRequest{Name: config.name, Count: uint32(cmp.Or(config.count, config.shards))})
		return err
	})
	a := &app{appConfig: config, site: s, began: s.now(), lastSaid: map[string]string{}}
	for i := range config.shards {
		a.records = append(a.records, availability.Shard{Name: strconv.Itoa(i)})
	}
	s.mu.Lock()
	s.apps = append(s.apps, a)
	s.mu.Unlock()
	for range config.workers {
		a.grow(release{})
	}
	return a
}

// grow adds a worker.
func (a *app) grow(r release) *slot {
	sl := &slot{index: len(a.slots), release: r, wanted: true}
	a.slots = append(a.slots, sl)
	a.supervise(sl)
	return sl
}

// retire shuts a worker down for good.
func (a *app) retire(sl *slot) {
	sl.wanted = false
	sl.process.shutDown()
}

// redeploy shuts a worker down, and lets the supervisor start another release in its place.
func (a *app) redeploy(sl *slot, r release) {
	sl.release = r
	sl.process.shutDown()
}

// supervise starts the slot's process if it is missing.
func (a *app) supervise(sl *slot) {
	if sl.wanted && sl.outages == 0 && (sl.process == nil || sl.process.hasEnded()) {
		sl.process = a.start(sl)
	}
}

func (a *app) wanted() []*slot {
	return slices.DeleteFunc(slices.Clone(a.slots), func(sl *slot) bool { return !sl.wanted })
}

func (a *app) hostOf(sl *slot) int { return a.firstHost + sl.index }

// change changes the symptoms or the records.
func (a *app) change(f func()) {
	a.site.mu.Lock()
	defer a.site.mu.Unlock()
	f()
}

// holdings returns how many shards each wanted worker has now.
func (a *app) holdings() (counts []int) {
	a.change(func() {
		for _, sl := range a.wanted() {
			counts = append(counts, len(sl.process.held))
		}
	})
	return counts
}

func (a *app) isBalanced() bool {
	counts := a.holdings()
	return slices.Max(counts)-slices.Min(counts) <= 1
}

func (a *app) deaths() (count int) {
	for _, w := range a.record().Workers {
		if w.Killed {
			count++
		}
	}
	return count
}

// record returns a copy of the records, for the checker.
func (a *app) record() availability.Run {
	s := a.site
	s.mu.Lock()
	defer s.mu.Unlock()
	run := availability.Run{
		Group: a.name, Span: availability.Interval{From: a.began, To: s.end},
		Lease: a.lease, StopGrace: a.stopGrace, ProgressDeadline: a.progressDeadline,
		Shards: slices.Clone(a.records), Outages: slices.Clone(s.outages), SlowDisks: slices.Clone(s.slowDisks),
		Defects: slices.Clone(a.defects), Reports: slices.Clone(a.reports), Coincidence: a.coincidence,
	}
	for _, p := range a.processes {
		run.Workers = append(run.Workers, p.recordSoFar())
		for _, h := range p.held {
			for _, key := range h.keys {
				shard := &run.Shards[key]
				shard.Ownerships = append(slices.Clip(shard.Ownerships), h.until(s.now()))
			}
		}
	}
	return run
}
