package bubble

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/internal/testing/availability"
	"github.com/weir-project/weir/shards"
)

const (
	// restartDelay is how long the supervisor takes to replace a process.
	restartDelay = time.Second
	// firstStep is shorter than the others, because a refused connection or a bad configuration shows at once.
	firstStep = 20 * time.Millisecond
)

var (
	errRandom       = errors.New("a step has failed")
	errDatabaseDown = errors.New("the database refuses connections")
	errBadRelease   = errors.New("this release cannot work")
)

// process is one run of a worker, which calls the real shards.Run. Its methods are safe for concurrent use.
type process struct {
	app     *app
	slot    *slot
	id      string // also its host on the network
	address string // at which a service listens
	release release
	cancel  context.CancelFunc
	ended   chan struct{}

	// The site's mutex guards the rest.
	record availability.Worker
	held   []*holding
	fault  *availability.Fault // nil while a service works
	rand   *rand.Rand
	silent bool // its host is cut off, so that nobody sees its connections close
	// silentSince is when the latest partition began.
	silentSince time.Duration
}

// holding is an ownership that has not ended.
type holding struct {
	availability.Ownership
	shard   *shards.Shard
	keys    []int // indexes of the records
	working bool
}

// until returns the record of the ownership, as if it ended now.
func (h *holding) until(now time.Duration) availability.Ownership {
	o := h.Ownership
	o.Held.To = now
	if h.working {
		o.Work = []availability.Interval{o.Held}
	}
	return o
}

// stopWorking ends the handler's work before its ownership.
func (h *holding) stopWorking(now time.Duration) {
	h.Work = h.until(now).Work
	h.working = false
}

func (a *app) start(sl *slot) *process {
	s := a.site
	ctx, cancel := context.WithCancel(context.Background())
	serial := len(a.processes)
	p := &process{
		app: a, slot: sl, id: fmt.Sprintf("%s/w%d.%d", a.name, sl.index, serial), release: sl.release, cancel: cancel,
		ended: make(chan struct{}), rand: rand.New(rand.NewPCG(s.rand.Uint64(), 0)),
	}
	name, host := fmt.Sprintf("%06x", s.rand.IntN(1<<24)), fmt.Sprintf("h%d", a.hostOf(sl))
	if a.fixedNames {
		name = fmt.Sprintf("w%d", sl.index)
	}
	p.address = name + ":80"
	if a.traffic != nil && a.fixedNames && sl.process != nil { // the address's new holder resets the connections to a silent predecessor
		s.Net.Crash(sl.process.id)
	}
	if a.freshHosts {
		host = fmt.Sprintf("%s-pod%d", a.name, serial)
	}
	p.record = availability.Worker{
		ID: p.id, Name: name, Alive: availability.Interval{From: s.now(), To: forever}, Defective: sl.release != release{},
	}
	a.change(func() { a.processes = append(a.processes, p) })
	s.notef(a.name, "%s starts as %s on %s, release %+v", p.id, name, host, sl.release)
	config := shards.Config{
		Group: a.name, Name: name, Labels: map[string]string{"host": host, "zone": strconv.Itoa(a.hostOf(sl) % zones)},
		Servers: s.Addresses(), Dial: p.dial, Lease: a.lease, StopGrace: a.stopGrace,
		Logger: logger(p.id), Clock: clock.NewBubble(), Resizable: a.count > 0,
	}
	if a.warmUp > 0 {
		config.WarmUp = p.warmUp
	}
	p.watchProgress(&config)
	s.goroutines.Go(func() { p.run(ctx, config) })
	if life := sl.release.life; life > 0 {
		s.at(s.now()+s.between(life*9/10, life*11/10), func() { p.kill("its release is bad", true) })
	}
	return p
}

func (p *process) run(ctx context.Context, config shards.Config) {
	var err error
	if p.app.traffic != nil {
		err = p.serve(ctx, config)
	} else {
		err = shards.Run(ctx, config, p.handle)
	}
	if ctx.Err() == nil && !p.hasEnded() {
		p.app.site.t.Errorf("at %v: worker %s has ended by itself: %v", p.app.site.now(), p.id, err)
	}
	// A worker that could not say goodbye has to expire like one that was killed.
	p.end(fmt.Sprint("exits with error ", err), func(w *availability.Worker) { w.Killed = err != nil })
}

// dial keeps the goroutines of a dead process from retrying, which would only cost CPU time.
func (p *process) dial(ctx context.Context, address string) (net.Conn, error) {
	if p.hasEnded() {
		<-ctx.Done()
		return nil, context.Cause(ctx)
	}
	return p.app.site.Net.Dialer(p.id)(ctx, address)
}

func (p *process) hasEnded() bool {
	select {
	case <-p.ended:
		return true
	default:
		return false
	}
}

// shutDown simulates SIGTERM.
func (p *process) shutDown() {
	if p == nil || p.hasEnded() {
		return
	}
	p.app.site.notef(p.app.name, "%s shuts down", p.id)
	p.becomeIneligible()
	p.cancel()
}

func (p *process) becomeIneligible() {
	p.app.change(func() {
		p.record.Ineligible = append(p.record.Ineligible, availability.Interval{From: p.app.site.now(), To: forever})
	})
}

// kill simulates SIGKILL. crash says that the application itself is the cause.
func (p *process) kill(cause string, crash bool) {
	if p != nil {
		p.end("dies: "+cause, func(w *availability.Worker) { w.Killed, w.Crashed = true, crash })
	}
}

// cutOff partitions the process from everything, until reconnect.
func (p *process) cutOff() (reconnect func()) {
	s := p.app.site
	s.Net.Pause(p.id)
	from := s.now()
	p.app.change(func() { p.silent, p.silentSince = true, from })
	return func() {
		p.app.change(func() {
			p.silent = false
			p.record.Unreachable = append(p.record.Unreachable, availability.Interval{From: from, To: s.now()})
		})
		if !p.hasEnded() {
			s.Net.Resume(p.id)
		}
	}
}

// recordSoFar includes a partition that has not ended. The caller holds the site's mutex.
func (p *process) recordSoFar() availability.Worker {
	w := p.record
	if p.silent && !p.hasEnded() {
		w.Unreachable = append(slices.Clip(w.Unreachable), availability.Interval{From: p.silentSince, To: forever})
	}
	return w
}

// end closes the records of the process and its ownerships. Whatever its goroutines do afterwards is neither recorded nor heard.
func (p *process) end(how string, mark func(*availability.Worker)) {
	a, s := p.app, p.app.site
	first, silent := false, false
	a.change(func() {
		if p.hasEnded() {
			return
		}
		first, silent = true, p.silent
		close(p.ended)
		p.record.Alive.To = s.now()
		mark(&p.record)
		p.endFault()
		for len(p.held) > 0 {
			p.endOwnership(p.held[0])
		}
	})
	if !first {
		return
	}
	if !silent {
		s.Net.Crash(p.id)
	}
	p.cancel()
	s.notef(a.name, "%s %s", p.id, how)
	s.at(s.now()+restartDelay, func() { a.supervise(p.slot) })
	if a.provesExit > 0 && !silent {
		p.reportExit()
	}
}

// endOwnership records the end of an ownership, unless the end of the process has done so. The caller holds the site's mutex.
func (p *process) endOwnership(h *holding) {
	if i := slices.Index(p.held, h); i >= 0 {
		p.held = slices.Delete(p.held, i, i+1)
		for _, key := range h.keys {
			shard := &p.app.records[key]
			shard.Ownerships = append(shard.Ownerships, h.until(p.app.site.now()))
		}
	}
}

// handle is the application's handler. It records one interval of work, and nothing for each step.
func (p *process) handle(ctx context.Context, shard *shards.Shard) (err error) {
	a, s := p.app, p.app.site
	if p.hasEnded() {
		return nil
	}
	h := &holding{shard: shard, keys: a.keysOf(shard.Name(), shard.Count())}
	h.Ownership = availability.Ownership{Worker: p.id, Held: availability.Interval{From: s.now()}}
	a.change(func() {
		p.requireSoleOwner(h)
		p.held = append(p.held, h)
	})
	defer a.change(func() {
		h.Failed = err != nil
		p.endOwnership(h)
	})
	steps := time.NewTimer(firstStep + p.release.timeout)
	defer steps.Stop()
	for {
		select {
		case <-ctx.Done():
			p.stop(h, a.stop)
			return nil
		case <-steps.C:
		}
		now, err := p.step(h)
		switch {
		case err != nil:
			return err
		case now.poison == shard.Name() && s.now()-h.Held.From >= now.fuse:
			p.kill("shard "+shard.Name()+" is poison", true)
		case now.stuck == shard.Name():
			p.hang(ctx, h, now.deaf)
			return nil
		case slices.ContainsFunc(h.keys, func(key int) bool { return strconv.Itoa(key) == now.hotKey }):
			shard.AddLoad(100)
		}
		noteProgress(shard)
		steps.Reset(a.step)
	}
}

// step does one unit of work, and returns the symptoms that it has met.
func (p *process) step(h *holding) (now symptoms, err error) {
	p.app.change(func() {
		now = p.app.symptoms
		switch {
		case p.release.failing:
			err = errBadRelease
		case now.databaseDown:
			err = errDatabaseDown
		case now.errorRate > 0 && p.rand.Float64() < now.errorRate:
			err = errRandom
		default:
			h.working = true
		}
	})
	return now, err
}

// stop is a handler's response to its cancellation.
func (p *process) stop(h *holding, takes time.Duration) {
	p.app.change(func() {
		h.Canceled = p.app.site.now()
		h.stopWorking(h.Canceled)
	})
	select {
	case <-time.After(takes):
	case <-p.ended:
	}
}

// hang blocks a handler until it is canceled, or if it is deaf, until its process ends.
func (p *process) hang(ctx context.Context, h *holding, deaf bool) {
	p.app.change(func() {
		p.app.symptoms.stuck = ""
		h.Stuck = true
		h.stopWorking(p.app.site.now())
	})
	<-ctx.Done()
	if !deaf {
		p.stop(h, 0)
		return
	}
	p.stop(h, p.app.stopGrace)
	p.becomeIneligible() // the worker now hands over its other shards, and exits
	<-p.ended
}
