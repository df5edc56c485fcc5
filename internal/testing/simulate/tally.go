package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weir-project/weir/internal/testing/availability"
)

// tally aggregates the results of runs.
type tally struct {
	s     settings
	out   io.Writer
	began time.Time

	mu           sync.Mutex
	next         uint64 // seed
	done, twice  int
	failures     int
	lastProgress time.Time
	total        runResult
	smallestAt   uint64          // seed
	longestAt    uint64          // seed
	ages         []time.Duration // of the aged clusters that passed
	coincidences []uint64        // the seeds that needed the longer bounds
}

func newTally(s settings, out io.Writer) *tally {
	return &tally{
		s: s, out: out, began: time.Now(), lastProgress: time.Now(), next: s.first,
		total: runResult{Smallest: time.Hour, Actions: map[string]int{}},
	}
}

func (t *tally) printf(format string, args ...any) { printf(t.out, format, args...) }

// runAll runs all seeds on parallel workers.
func (t *tally) runAll(ctx context.Context) {
	var jobs sync.WaitGroup
	for range t.s.jobs {
		jobs.Go(func() {
			for seed, ok := t.take(ctx); ok; seed, ok = t.take(ctx) {
				t.runOne(ctx, seed)
			}
		})
	}
	jobs.Wait()
}

func (t *tally) take(ctx context.Context) (seed uint64, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if ctx.Err() != nil || t.next >= t.s.first+t.s.seeds || t.failures >= t.s.stop {
		return 0, false
	}
	t.next++
	return t.next - 1, true
}

func (t *tally) runOne(ctx context.Context, seed uint64) {
	p, output, err := runSeed(ctx, t.s, seed)
	repeated := err == nil && !t.s.plain && t.s.twice > 0 && seed%t.s.twice == 0
	if repeated {
		var second runResult
		second, output, err = runSeed(ctx, t.s, seed)
		if err == nil && second.Fingerprint != p.Fingerprint {
			err = fmt.Errorf("nondeterministic replay: fingerprint %x, then %x", p.Fingerprint, second.Fingerprint)
		}
	}
	if ctx.Err() != nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if repeated {
		t.twice++
	}
	t.done++
	if err != nil {
		t.failures++
		t.printf("%s\nseed %d: %v\nagain: %s\n", output, seed, err, replayCommand(t.s, seed))
		return
	}
	t.add(seed, p)
	if time.Since(t.lastProgress) > 30*time.Second {
		t.lastProgress = time.Now()
		t.printf("%d of %d clusters in %v, %d failures; resume with: -first %d\n",
			t.done, t.s.seeds, time.Since(t.began).Round(time.Second), t.failures, t.next)
	}
}

func (t *tally) add(seed uint64, p runResult) {
	for word, n := range p.Actions {
		t.total.Actions[word] += n
	}
	if p.Coincidence {
		t.coincidences = append(t.coincidences, seed)
		t.printf("seed %d needed the longer bounds for coinciding faults\n", seed)
	}
	if p.Age > 0 {
		t.ages = append(t.ages, p.Age)
	}
	if p.Smallest < t.total.Smallest {
		t.total.Smallest, t.smallestAt = p.Smallest, seed
	}
	a := &t.total
	a.Recovery = max(a.Recovery, p.Recovery)
	a.Drained = max(a.Drained, p.Drained)
	a.States += p.States
	a.Verdicts += p.Verdicts
	a.Accepted += p.Accepted
	a.Rejected += p.Rejected
	a.Handovers += p.Handovers
	a.Written += p.Written
	a.Known += p.Known
	a.Callers = a.Callers.Plus(p.Callers)
	a.Reports += p.Reports
	a.Contained = append(a.Contained, p.Contained...)
	if p.Measures.LongestGap > a.Measures.LongestGap {
		t.longestAt = seed
	}
	a.Measures = a.Measures.Plus(p.Measures)
}

func (t *tally) report() {
	a := &t.total
	faults := 0
	var words []string
	for _, word := range slices.Sorted(maps.Keys(a.Actions)) {
		faults += a.Actions[word]
		words = append(words, fmt.Sprintf("%s %d", word, a.Actions[word]))
	}
	t.printf("clusters: seeds %d to %d in %v, %d failures, %d replayed identically\n",
		t.s.first, t.s.first+uint64(t.done)-1, time.Since(t.began).Round(time.Second), t.failures, t.twice)
	if len(t.ages) > 0 {
		t.printf("%d clusters were aged by %v to %v of log time before their faults, and every node of them recovered\n",
			len(t.ages), slices.Min(t.ages), slices.Max(t.ages))
	}
	if t.s.worlds || t.s.services {
		t.printf("%d troubles: %s\n", faults, strings.Join(words, ", "))
		t.reportWorlds()
		return
	}
	t.printf("%d faults and requests: %s\n", faults, strings.Join(words, ", "))
	t.printf("%d states checked, %d requests retried, %d calls accepted at the sinks, %d rejected, %d handovers, "+
		"least time between two owners %v (seed %d)\n",
		a.States, a.Verdicts, a.Accepted, a.Rejected, a.Handovers, a.Smallest, t.smallestAt)
	t.printf("%d barriers written, %d repeated writes deduplicated; recovery took at most %v, and catching up at most %v more\n",
		a.Written, a.Known, a.Recovery, a.Drained)
}

func (t *tally) reportWorlds() {
	if c := t.total.Callers; t.s.services {
		t.printf("%d calls, of which %.2f %% needed no excuse; %d streams and %d reports checked\n",
			c.Calls, 100*float64(c.Prompt)/float64(c.Calls), c.Streams, t.total.Reports)
		return
	}
	m, contained := t.total.Measures, t.total.Contained
	t.printf("shards worked %.2f %% of all time, and healthy ones %.2f %% of %.0f shard-hours, with %d gaps of up to %v (seed %d); %d reports checked\n",
		100*m.PlainShare(), 100*m.Share(), m.Owed.Hours(), m.Gaps, m.LongestGap.Round(time.Millisecond), t.longestAt, t.total.Reports)
	t.printf("%d worlds needed the longer bounds for coinciding faults: %v\n", len(t.coincidences), t.coincidences)
	if len(contained) > 0 {
		var sum time.Duration
		for _, checked := range contained {
			sum += checked
		}
		t.printf("%d defects were checked for containment, each for at least %v, and for %v in all\n",
			len(contained), slices.Min(contained).Round(time.Millisecond), sum.Round(time.Second))
	}
}

// minPlainShare is the share of all time in which the shards of a sample of worlds must work, whatever their troubles.
const minPlainShare = 0.85

// minRuns is the number of runs from which minimum counts are enforced, so that a sample cannot pass vacuously.
const minRuns = 100

// minPromptShare is the share of all calls that a sample of services must serve promptly, whatever their troubles.
const minPromptShare = 0.85

func (t *tally) checkCallCounts() error {
	switch c := t.total.Callers; {
	case c.Calls < 100*t.done || c.Streams < t.done:
		return errors.New("minimum counts not reached: too few calls or streams")
	case float64(c.Prompt) < minPromptShare*float64(c.Calls):
		return fmt.Errorf("less than %.0f %% of the calls were served promptly", 100*minPromptShare)
	default:
		return nil
	}
}

// verdict returns an error unless all seeds ran, none failed, and the minimum counts were reached.
func (t *tally) verdict(ctx context.Context) error {
	switch tooManyCoincidences := availability.CheckCoincidences(len(t.coincidences), t.done); {
	case ctx.Err() != nil:
		return fmt.Errorf("interrupted; resume with: -first %d", t.next-uint64(t.s.jobs))
	case t.failures > 0:
		return fmt.Errorf("%d of %d clusters failed", t.failures, t.done)
	case tooManyCoincidences != nil:
		return tooManyCoincidences
	case t.done < minRuns:
		return nil
	case t.s.services:
		return t.checkCallCounts()
	case t.s.worlds && (t.total.Measures.Gaps < 10*t.done || t.total.Reports < 100*t.done || len(t.total.Contained) < t.done/2):
		return errors.New("minimum counts not reached: too few gaps, reports or defects")
	case t.s.worlds && t.total.Measures.PlainShare() < minPlainShare:
		return fmt.Errorf("the shards worked for less than %.0f %% of the time", 100*minPlainShare)
	case !t.s.worlds && (t.total.Handovers < 3*t.done || t.total.Written == 0 || t.total.Known == 0 || len(t.ages) == 0):
		return errors.New("minimum counts not reached: too few handovers, barriers or aged clusters")
	default:
		return nil
	}
}
