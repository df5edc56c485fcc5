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
)

// tally adds up the runs.
type tally struct {
	s     settings
	out   io.Writer
	began time.Time

	mu          sync.Mutex
	next        uint64 // seed
	done, twice int
	failures    int
	told        time.Time
	total       played
	smallestAt  uint64          // seed
	ages        []time.Duration // of the aged clusters that passed
}

func newTally(s settings, out io.Writer) *tally {
	return &tally{s: s, out: out, began: time.Now(), told: time.Now(), next: s.first, total: played{Smallest: time.Hour, Did: map[string]int{}}}
}

func (t *tally) say(format string, args ...any) { say(t.out, format, args...) }

// play plays all seeds, some side by side.
func (t *tally) play(ctx context.Context) {
	var jobs sync.WaitGroup
	for range t.s.jobs {
		jobs.Go(func() {
			for seed, ok := t.take(ctx); ok; seed, ok = t.take(ctx) {
				t.one(ctx, seed)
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

func (t *tally) one(ctx context.Context, seed uint64) {
	p, output, err := playSeed(ctx, t.s, seed)
	repeated := err == nil && !t.s.plain && t.s.twice > 0 && seed%t.s.twice == 0
	if repeated {
		var second played
		second, output, err = playSeed(ctx, t.s, seed)
		if err == nil && second.Print != p.Print {
			err = fmt.Errorf("a seed is an exact replay: its fingerprint was %x and then %x", p.Print, second.Print)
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
		t.say("%s\nseed %d: %v\nagain: %s\n", output, seed, err, again(t.s, seed))
		return
	}
	t.add(seed, p)
	if time.Since(t.told) > 30*time.Second {
		t.told = time.Now()
		t.say("%d of %d clusters in %v, %d failures; go on from here: -first %d\n",
			t.done, t.s.seeds, time.Since(t.began).Round(time.Second), t.failures, t.next)
	}
}

func (t *tally) add(seed uint64, p played) {
	for word, n := range p.Did {
		t.total.Did[word] += n
	}
	if p.Age > 0 {
		t.ages = append(t.ages, p.Age)
	}
	if p.Smallest < t.total.Smallest {
		t.total.Smallest, t.smallestAt = p.Smallest, seed
	}
	a := &t.total
	a.Calm, a.Drained = max(a.Calm, p.Calm), max(a.Drained, p.Drained)
	a.Looks, a.Verdicts = a.Looks+p.Looks, a.Verdicts+p.Verdicts
	a.Accepted, a.Refused, a.Handovers = a.Accepted+p.Accepted, a.Refused+p.Refused, a.Handovers+p.Handovers
	a.Written, a.Known = a.Written+p.Written, a.Known+p.Known
}

func (t *tally) report() {
	a := &t.total
	faults := 0
	var words []string
	for _, word := range slices.Sorted(maps.Keys(a.Did)) {
		faults += a.Did[word]
		words = append(words, fmt.Sprintf("%s %d", word, a.Did[word]))
	}
	t.say("clusters: seeds %d to %d in %v, %d failures, %d played twice with the same end\n",
		t.s.first, t.s.first+uint64(t.done)-1, time.Since(t.began).Round(time.Second), t.failures, t.twice)
	if len(t.ages) > 0 {
		t.say("%d clusters were aged by %v to %v of log time before their faults, and every node of them recovered\n",
			len(t.ages), slices.Min(t.ages), slices.Max(t.ages))
	}
	t.say("%d faults and requests: %s\n", faults, strings.Join(words, ", "))
	t.say("%d states checked, %d verdicts asked for again, %d calls accepted at the sinks, %d refused, %d handovers, least time between two owners %v (seed %d)\n",
		a.Looks, a.Verdicts, a.Accepted, a.Refused, a.Handovers, a.Smallest, t.smallestAt)
	t.say("%d events took effect, %d were asked for again after that; all ran again after at most %v, everything was downstream after at most %v more\n",
		a.Written, a.Known, a.Calm, a.Drained)
}

// enough: a share of many runs in which nothing happens proves nothing.
const enough = 100

// verdict is an error unless everything was played, nothing failed, and enough happened.
func (t *tally) verdict(ctx context.Context) error {
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("stopped; go on from here: -first %d", t.next-uint64(t.s.jobs))
	case t.failures > 0:
		return fmt.Errorf("%d of %d clusters failed", t.failures, t.done)
	case t.done >= enough && (t.total.Handovers < 3*t.done || t.total.Written == 0 || t.total.Known == 0 || len(t.ages) == 0):
		return errors.New("too little happened: there are too few handovers, events or aged clusters")
	default:
		return nil
	}
}
