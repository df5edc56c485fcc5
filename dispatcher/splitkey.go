package dispatcher

import (
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"
)

const (
	// A sampling round lasts for at least splitRoundTime and splitRoundRows.
	splitRoundTime  = 5 * time.Second
	splitRoundRows  = 128
	splitSampleSize = 31
	// maxSplitKey bounds the bytes that a key adds to a heartbeat.
	maxSplitKey = 256
)

// splitFinder looks for a key that divides a span's writes evenly, which the scheduler needs to split a busy span.
//
// It works in rounds. Each round takes a random sample of the written keys, and the sample's median becomes the candidate. The
// next round counts the writes on either side of the candidate, and accepts it if each side gets at least a quarter.
//
// The median alone would not do. With a single hot row, or with ascending keys, a split at the median leaves the whole load in
// one child. The second round rejects such a candidate.
type splitFinder struct {
	accepted atomic.Pointer[string]

	// Owned by the goroutine of worker.Run.
	random      rand.PCG // the zero seed keeps simulations reproducible
	round       stopwatch
	sample      []string // reservoir sample of the round's keys
	candidate   string
	rows, below uint64 // rows of the round, and those below candidate
}

// observeWrite is observe, unless the writer rules out a split. replica is nil for any other writer.
func (f *splitFinder) observeWrite(replica ReplicaWriter, now time.Duration, changes []Change) {
	if replica != nil && !replica.CanSplit() {
		f.accepted.Store(nil)
		return
	}
	f.observe(now, changes)
}

// observe records a written batch.
func (f *splitFinder) observe(now time.Duration, changes []Change) {
	f.round.start(now)
	for i := range changes {
		key := changes[i].Key
		f.rows++
		if key < f.candidate {
			f.below++
		}
		if len(f.sample) < splitSampleSize {
			f.sample = append(f.sample, key)
		} else if at := f.random.Uint64() % f.rows; at < splitSampleSize {
			f.sample[at] = key
		}
	}
	if f.rows >= splitRoundRows && f.round.elapsed(now) >= splitRoundTime {
		f.endRound(now)
	}
}

func (f *splitFinder) endRound(now time.Duration) {
	key := f.candidate
	if min(f.below, f.rows-f.below) < f.rows/4 || len(key) > maxSplitKey {
		key = ""
	}
	f.accepted.Store(&key)
	slices.Sort(f.sample)
	f.candidate = f.sample[len(f.sample)/2]
	f.round, f.sample, f.rows, f.below = stopwatch{true, now}, f.sample[:0], 0, 0
}

// key returns the key that the last round accepted, or "". It is safe for concurrent use.
func (f *splitFinder) key() string {
	if key := f.accepted.Load(); key != nil {
		return *key
	}
	return ""
}
