package raftnode

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/internal/base/diskspace"
)

// fullRetry is the interval between attempts of a write that found the disk full.
const fullRetry = 250 * time.Millisecond

var errDiskFull = errors.New("the disk is full")

// diskGuard runs every write to the log and stable stores. A write that fails or hangs is fatal, because the contents of
// the disk are then unknown.
//
// A write that finds the disk full is instead retried until it succeeds. The library cannot be given that error: it panics
// if it cannot store a term, keeps a wrong last index if an append fails after a truncation, and adopts a configuration
// that it failed to store. While a write waits, the transport and the inbox fail all RPCs, so the other servers treat this
// one as down.
type diskGuard struct {
	latch    *faultLatch
	log      hclog.Logger
	clock    clock.Clock
	timers   clock.Timers
	slow     time.Duration // longer writes are reported
	deadline time.Duration
	space    *spaceMonitor
	stopped  <-chan struct{} // ends the wait for space

	broken atomic.Bool
	// waiting is the start time of the write in progress. Log compaction can run at the same time as another write, and the later
	// one then replaces the time. That is harmless, because either write shows whether the disk hangs.
	waiting atomic.Pointer[clock.Reading]
	// blocked counts the writes that are waiting for space.
	blocked            atomic.Int32
	lastFull, lastSlow atomic.Pointer[clock.Reading]

	mu      sync.Mutex
	latency Histogram
}

// Histogram is a distribution of durations.
type Histogram struct {
	Count uint64
	Sum   time.Duration
	// Buckets holds the cumulative count for each upper bound.
	Buckets map[time.Duration]uint64
}

func (h *Histogram) observe(d time.Duration) {
	if h.Buckets == nil {
		h.Buckets = map[time.Duration]uint64{}
	}
	h.Count++
	h.Sum += d
	for bound := time.Millisecond / 2; bound < DefaultStoreDeadline; bound *= 2 {
		count := h.Buckets[bound]
		if d <= bound {
			count++
		}
		h.Buckets[bound] = count
	}
}

func (g *diskGuard) writeLatency() Histogram {
	g.mu.Lock()
	defer g.mu.Unlock()
	h := g.latency
	h.Buckets = maps.Clone(h.Buckets)
	return h
}

func (g *diskGuard) isFull() bool { return g.blocked.Load() > 0 }

// wasFull reports whether a write has waited for space within the given time.
func (g *diskGuard) wasFull(within time.Duration) bool {
	if g.isFull() {
		return true
	}
	at := g.lastFull.Load()
	return at != nil && clock.MaxElapsed(*at, g.clock.Now()) <= within
}

// isHanging reports whether a write is waiting for space or has already taken too long.
func (g *diskGuard) isHanging() bool {
	since := g.waiting.Load()
	return g.isFull() || since != nil && clock.MaxElapsed(*since, g.clock.Now()) >= g.slow
}

// write runs do until it succeeds. An error means that the server is stopping.
func (g *diskGuard) write(what string, do func() error) error {
	err := g.attempt(what, do)
	if !errors.Is(err, errDiskFull) {
		return err
	}
	g.log.Error("the disk is full: this server is stalled until space is freed, and then resumes by itself", "what", what, "error", err)
	g.blocked.Add(1)
	defer g.blocked.Add(-1)
	retry := g.timers.NewTicker(fullRetry)
	defer retry.Stop()
	for errors.Is(err, errDiskFull) {
		select {
		case <-g.stopped:
			return err
		case <-retry.C():
		}
		err = g.attempt(what, do)
	}
	if err == nil {
		g.lastFull.Store(new(g.clock.Now()))
		g.log.Info("the disk accepts writes again")
	}
	return err
}

// attempt runs do within the deadline. After a failure every write is rejected: a hung write could still overwrite a later
// one.
func (g *diskGuard) attempt(what string, do func() error) error {
	if g.broken.Load() {
		return g.latch.get()
	}
	now := g.clock.Now()
	g.waiting.Store(&now)
	defer g.waiting.CompareAndSwap(&now, nil)
	done := make(chan error, 1)
	go func() {
		err := do()
		if retryable(err) && g.space.release() {
			err = do()
		}
		done <- err
	}()
	timer := g.timers.NewTimer(g.deadline)
	defer timer.Stop()
	select {
	case err := <-done:
		if retryable(err) {
			return fmt.Errorf("%w: %w", errDiskFull, err)
		}
		if err != nil {
			return g.fail(what+" failed", err)
		}
		g.observe(what, clock.MaxElapsed(now, g.clock.Now()))
		return nil
	case <-timer.C():
		return g.fail(fmt.Sprintf("%s has not returned for %v", what, g.deadline), nil)
	}
}

// retryable reports whether a write failed for lack of space and was rolled back. A failed sync never qualifies, because the
// kernel may have dropped the dirty pages, and a second sync would then succeed without writing them. The form of bbolt's error
// shows which call failed: a write gives an fs.PathError, growing the file gives a "file resize error", and fdatasync gives a
// bare errno.
func retryable(err error) bool {
	if !diskspace.IsExhausted(err) {
		return false
	}
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		return e.Op != "sync"
	}
	return strings.HasPrefix(err.Error(), "file resize error")
}

func (g *diskGuard) observe(what string, took time.Duration) {
	g.mu.Lock()
	g.latency.observe(took)
	g.mu.Unlock()
	if took >= g.slow {
		g.lastSlow.Store(new(g.clock.Now()))
		g.log.Warn("the disk is slow: nothing is committed through this server meanwhile", "what", what, "took", took)
	}
}

func (g *diskGuard) fail(what string, err error) *FaultError {
	f := g.latch.report(&FaultError{
		Cause: FaultStore, What: what, Err: err,
		Advice: "check the disk and its free space, then restart the server; acknowledged writes are in the data directory",
	})
	g.broken.Store(true)
	return f
}
