package bubble

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/weir-project/weir/internal/testing/availability"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/service"
)

// The service of the worlds keeps a counter for each key, in memory and in a fenced store.

const (
	ownerHeader  = "Owner"
	downloadSize = 256 << 10
	// blackHole is an address that neither accepts nor refuses connections.
	blackHole = "black-hole:80"
)

// loadFault is what a bad release does instead of a warm-up.
type loadFault string

const (
	loadFails   loadFault = "fails"
	loadHangs   loadFault = "hangs"
	loadCrashes loadFault = "crashes"
)

// counters is the state of a shard. The site's mutex guards it.
type counters = *[resizableKeys]int

// serviceRecords are the store of a service, and what its workers and callers have recorded. The site's mutex guards them.
type serviceRecords struct {
	values [resizableKeys]int
	tokens [resizableKeys]uint64

	calls       []availability.Call
	streams     []availability.Stream
	faults      []*availability.Fault
	failedLoads []availability.FailedLoad
}

// routingKeys has a key for each remainder of the hash, so that keysOf applies.
var routingKeys = func() (keys [resizableKeys]string) {
	for i := 0; slices.Contains(keys[:], ""); i++ {
		keys[shards.Hash(strconv.Itoa(i))%resizableKeys] = strconv.Itoa(i)
	}
	return keys
}()

func parameter(r *http.Request, name string) int {
	n, _ := strconv.Atoi(r.URL.Query().Get(name))
	return n
}

func routingKey(r *http.Request) string { return routingKeys[parameter(r, "key")] }

// pause reports whether the time has passed before the context ended.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// serviceWorker is the application's code in one process.
type serviceWorker struct {
	*process
	service *service.Service[counters]
	peers   http.RoundTripper
}

// serve is the main function of a worker, with the shutdown that the manual recommends.
func (p *process) serve(ctx context.Context, config shards.Config) (err error) {
	a, s, w := p.app, p.app.site, &serviceWorker{process: p}
	config.Address = p.address
	if p.release.address != "" {
		config.Address = p.release.address
	}
	if p.release.address != "" || p.release.failing {
		p.beginFault()
	}
	options := service.Options{DialPeer: p.dial}
	w.service, err = service.New(service.Config[counters]{Options: options, Worker: config, Load: w.load, CatchUp: w.catchUp})
	if err != nil {
		return err
	}
	defer w.service.Close()
	if a.traffic.nested {
		client, err := service.NewClient(config, options)
		if err != nil {
			return err
		}
		defer client.Close()
		w.peers = client.Transport(routingKey)
	}
	alive, exit := context.WithCancel(context.Background())
	server := &http.Server{
		Handler: w.service.HTTP(routingKey, w), ErrorLog: log.New(io.Discard, "", 0), BaseContext: func(net.Listener) context.Context { return alive },
	}
	listener := s.Net.Listen(p.id, p.address)
	s.goroutines.Go(func() { _ = server.Serve(listener) })
	s.goroutines.Go(func() {
		<-p.ended
		exit()
		_ = server.Close()
	})
	err = w.service.Run(ctx)
	grace, cancel := context.WithTimeout(alive, callerPatience)
	defer cancel()
	assert.NotErrorIs(s.t, server.Shutdown(grace), context.DeadlineExceeded, "requests keep %s from exiting", p.id) //nolint:testifylint // this is not the test's goroutine
	pause(alive, 10*time.Millisecond)                                                                               // unlike a kernel, the network discards the last writes of a process that has ended
	return err
}

// beginFault records that the worker does not serve its callers. Unless its address is wrong, its handler fails from now on.
func (p *process) beginFault() {
	a := p.app
	a.change(func() {
		p.fault = &availability.Fault{From: a.site.now(), To: forever, Worker: p.id, Unreachable: p.release.address != ""}
		a.served.faults = append(a.served.faults, p.fault)
	})
}

// endFault requires the site's mutex.
func (p *process) endFault() {
	if p.fault != nil {
		p.fault.To = p.app.site.now()
		p.fault = nil
	}
}

func (w *serviceWorker) load(ctx context.Context, shard shards.Assignment) (counters, error) {
	a, s, fault := w.app, w.app.site, w.release.load
	var state counters
	a.change(func() {
		state = new(a.served.values)
		if shard.Count == a.symptoms.unloadableCount {
			fault = loadFails
		}
	})
	s.notef(a.name, "  %s loads %s/%d %s", w.id, shard.Name, shard.Count, fault)
	if fault == "" {
		pause(ctx, a.warmUp)
		return state, ctx.Err()
	}
	failed := availability.FailedLoad{From: s.now(), Hung: fault == loadHangs}
	for _, key := range a.keysOf(shard.Name, shard.Count) {
		failed.Keys = append(failed.Keys, strconv.Itoa(key))
	}
	defer a.change(func() {
		failed.To = s.now()
		a.served.failedLoads = append(a.served.failedLoads, failed)
	})
	pause(ctx, 200*time.Millisecond)
	switch fault {
	case loadHangs:
		<-ctx.Done()
	case loadCrashes:
		w.kill("its warm-up runs out of memory", true)
	}
	return nil, errors.New("the state cannot be loaded")
}

// catchUp claims the shard's keys at the store. Its context ends when the shard begins to stop.
func (w *serviceWorker) catchUp(ctx context.Context, shard *shards.Shard, state counters) error {
	a := w.app
	h := &holding{shard: shard, keys: a.keysOf(shard.Name(), shard.Count()), working: true}
	h.Ownership = availability.Ownership{Worker: w.id, Held: period{From: a.site.now()}}
	a.change(func() {
		if w.hasEnded() {
			return
		}
		w.requireSoleOwner(h)
		w.held = append(w.held, h)
		*state = a.served.values
		for _, key := range h.keys {
			a.served.tokens[key] = max(a.served.tokens[key], shard.Token())
		}
	})
	context.AfterFunc(ctx, func() {
		a.change(func() {
			h.Canceled = a.site.now()
			w.endOwnership(h)
		})
	})
	return nil
}

func (w *serviceWorker) ServeHTTP(out http.ResponseWriter, r *http.Request) {
	if w.failsRequest() {
		http.Error(out, w.id+" is broken", http.StatusInternalServerError)
		return
	}
	out.Header().Set(ownerHeader, w.id)
	switch streamKind(r.URL.Path[1:]) {
	case idleSocket:
		w.serveSocket(out)
	case stalledDownload:
		// Without a length, a relaying proxy would wait for a mutex while its client stalls, and that stops fake time.
		out.Header().Set("Content-Length", strconv.Itoa(downloadSize))
		chunk := make([]byte, 8<<10)
		for sent := 0; sent < downloadSize && r.Context().Err() == nil; sent += len(chunk) {
			_, _ = out.Write(chunk)
		}
	case eventStream:
		out.Header().Set("Content-Type", "text/event-stream")
		for open := true; open; open = pause(r.Context(), 3*time.Second) {
			_, _ = io.WriteString(out, "data: tick\n\n")
			_ = http.NewResponseController(out).Flush()
		}
	default:
		w.increment(out, r)
	}
}

func (w *serviceWorker) failsRequest() (fails bool) {
	w.app.change(func() {
		fails = w.fault != nil && !w.fault.Unreachable
		if fails {
			w.fault.Errors = append(w.fault.Errors, w.app.site.now())
		}
	})
	return fails
}

// serveSocket waits for a message and ignores its context, as the handlers of WebSockets do.
func (w *serviceWorker) serveSocket(out http.ResponseWriter) {
	header := out.Header()
	header.Set("Connection", "Upgrade")
	header.Set("Upgrade", "websocket")
	out.WriteHeader(http.StatusSwitchingProtocols)
	conn, _, err := http.NewResponseController(out).Hijack()
	if err == nil {
		_, _ = conn.Read(make([]byte, 1))
		_ = conn.Close()
	}
}

// increment responds from memory, so that stale state shows as a difference from the store.
func (w *serviceWorker) increment(out http.ResponseWriter, r *http.Request) {
	ctx, a := r.Context(), w.app
	if r.URL.Query().Has("then") {
		pause(ctx, nestedAfter)
		if inner := a.call(ctx, w.peers, w.process, parameter(r, "then")); inner.Outcome != availability.Served {
			http.Error(out, "the nested call has failed: "+inner.Response, http.StatusFailedDependency)
			return
		}
	}
	pause(ctx, 20*time.Millisecond)
	owned, key, value := w.service.Owned(ctx), parameter(r, "key"), 0
	a.change(func() {
		if ctx.Err() != nil || a.served.tokens[key] != owned.Token() {
			return
		}
		a.served.values[key]++
		owned.State[key]++
		value = owned.State[key]
		call := &a.served.calls[parameter(r, "call")]
		call.Commits = append(call.Commits, strconv.Itoa(a.served.values[key]))
	})
	if value == 0 {
		http.Error(out, "the write was canceled or fenced", http.StatusInternalServerError)
		return
	}
	_, _ = fmt.Fprint(out, value)
}

// serviceRecord returns a copy of the records, for the checker.
func (a *app) serviceRecord() availability.ServiceRun {
	run := availability.ServiceRun{Run: a.record(), Load: a.warmUp, WarmUpTimeout: shards.DefaultWarmUpTimeout, StreamGrace: 500 * time.Millisecond}
	a.change(func() {
		run.Calls, run.Streams, run.FailedLoads = slices.Clone(a.served.calls), slices.Clone(a.served.streams), slices.Clone(a.served.failedLoads)
		for _, fault := range a.served.faults {
			run.Faults = append(run.Faults, *fault)
		}
	})
	return run
}
