package service

import (
	"sync"
	"sync/atomic"
)

// inFlight tracks the requests that a shard is executing.
type inFlight struct {
	running sync.WaitGroup
	count   atomic.Int64
	// begun and finished are totals. A request whose context has ended first does not count as finished.
	begun, finished atomic.Uint64
}

func (f *inFlight) begin() {
	f.running.Add(1)
	f.count.Add(1)
	f.begun.Add(1)
}

func (f *inFlight) end() {
	f.count.Add(-1)
	f.running.Done()
}

func (f *inFlight) none() bool { return f.count.Load() == 0 }

func (f *inFlight) wait() { f.running.Wait() }
