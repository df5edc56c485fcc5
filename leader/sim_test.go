package leader

import (
	"cmp"
	"fmt"
	"math"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/testflag"
)

const (
	simTwice      = 100 // every Nth schedule runs twice, to check determinism
	simTraceLines = 60  // how many of the last events a failure shows
)

// simNear is how close at least one of many schedules must come to a violation.
const simNear = 50 * time.Millisecond

// simOutcome is the result of one schedule.
type simOutcome struct {
	seed           uint64
	firstViolation string
	worst          time.Duration
	calm           time.Duration
	print          uint64
	counts         [countAll]int
}

func simulate(seed uint64) simOutcome {
	w := newSimWorld(seed, false)
	calm := w.run()
	return simOutcome{seed, w.checker.firstViolation, w.checker.worst, calm, w.print, w.checker.counts}
}

// simTotal aggregates outcomes.
type simTotal struct {
	simOutcome
	done      uint64
	worstSeed uint64
	failed    []simOutcome
}

func (t *simTotal) add(o simOutcome) {
	t.done++
	if o.worst < t.worst {
		t.worst, t.worstSeed = o.worst, o.seed
	}
	t.calm = max(t.calm, o.calm)
	for i, n := range o.counts {
		t.counts[i] += n
	}
	if o.firstViolation != "" {
		t.failed = append(t.failed, o)
	}
}

func (t *simTotal) String() string {
	var parts []string
	for i, name := range countNames() {
		parts = append(parts, fmt.Sprintf("%d %s", t.counts[i], name))
	}
	return fmt.Sprintf("%d schedules, %d violations; %s; least time from a node's last possible write to its expiry %v (seed "+
		"%d); all ran again after at most %v",
		t.done, len(t.failed), strings.Join(parts, ", "), t.worst, t.worstSeed, t.calm)
}

// simMany runs schedules on all cores, and reports its progress.
func simMany(first, seeds uint64) *simTotal {
	total := &simTotal{worst: math.MaxInt64}
	var mu sync.Mutex
	next, began, loggedAt := first, time.Now(), time.Now()
	var workers sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			for {
				mu.Lock()
				seed := next
				over := seed >= first+seeds
				if !over {
					next++
				}
				mu.Unlock()
				if over {
					return
				}
				o := simulate(seed)
				if seed%simTwice == 0 && o.firstViolation == "" {
					if again := simulate(seed); again.print != o.print {
						o.firstViolation = fmt.Sprintf("a seed is an exact replay: the fingerprint was %x and then %x", o.print, again.print)
					}
				}
				mu.Lock()
				total.add(o)
				if time.Since(loggedAt) > 10*time.Second {
					loggedAt = time.Now()
					fmt.Fprintf(os.Stderr, "%d of %d schedules in %v, %d violations; go on from here: -seed %d\n",
						total.done, seeds, time.Since(began).Round(time.Second), len(total.failed), next)
				}
				mu.Unlock()
			}
		})
	}
	workers.Wait()
	return total
}

// TestSimulation runs random schedules of the whole lease protocol; see simWorld. With -runs 1 it logs the whole trace.
func TestSimulation(t *testing.T) {
	first, seeds := testflag.Seed(), uint64(testflag.Runs(100))
	if seeds == 1 {
		w := newSimWorld(first, true)
		w.run()
		t.Logf("seed %d:\n%s", first, strings.Join(w.trace.lines, "\n"))
	}
	began := time.Now()
	total := simMany(first, seeds)
	t.Logf("seeds %d to %d in %v: %v", first, first+total.done-1, time.Since(began).Round(time.Millisecond), total)
	slices.SortFunc(total.failed, func(a, b simOutcome) int { return cmp.Compare(a.seed, b.seed) })
	for i, o := range total.failed {
		if i == 0 {
			t.Logf("simulation: %d of %d schedules are violated, the first is number %d: %s",
				len(total.failed), total.done, o.seed-first+1, o.firstViolation)
		}
		if i == 3 {
			break
		}
		w := newSimWorld(o.seed, true)
		w.run()
		lines := w.trace.lines
		t.Errorf("seed %d: %s\nagain: go test ./leader -run '^TestSimulation$' -seed %d -runs 1\n%s",
			o.seed, o.firstViolation, o.seed, strings.Join(lines[max(0, len(lines)-simTraceLines):], "\n"))
	}
	if seeds >= 1000 && !t.Failed() { // fewer seeds are not significant
		require.Less(t, total.worst, simNear, "no schedule comes close to a violation: the faults are too weak")
		for i, name := range countNames() {
			require.NotZero(t, total.counts[i], name)
		}
	}
}
