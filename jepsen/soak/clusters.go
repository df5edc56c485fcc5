package soak

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"
)

// clusters play runs side by side, each one run after the other.
type clusters struct {
	*Config
	mu sync.Mutex
	// fresh is the least number that no run has had.
	fresh   int
	playing map[int]plan
	failed  []error
}

// mostFailed is how many runs may fail to come to an end before the soak gives up. None of them is forgotten.
const mostFailed = 5

// playAll goes on until all runs together have taken their time. It returns why those did not end that did not.
func (c *Config) playAll(ctx context.Context) error {
	if c.Clusters > 1 {
		c.Out = &shared{to: c.Out}
	}
	all := &clusters{Config: c, playing: map[int]plan{}}
	var wait sync.WaitGroup
	for range max(1, c.Clusters) {
		wait.Go(func() {
			for {
				p, ok := all.take(ctx)
				if !ok {
					return
				}
				all.leave(p, c.playTwice(ctx, p))
			}
		})
	}
	wait.Wait()
	return errors.Join(all.failed...)
}

// take chooses the next run; ok is false when there is none, since the time is over or nothing works.
func (c *clusters) take(ctx context.Context) (p plan, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if ctx.Err() != nil || len(c.failed) >= mostFailed {
		return p, false
	}
	past, err := c.past()
	if err != nil {
		c.failed = append(c.failed, err)
		return p, false
	}
	past.runs = max(past.runs, c.fresh)
	done := past.clock
	for _, other := range c.playing {
		past.clock += c.Each
		past.count(other.workload, other.required)
	}
	pending := slices.ContainsFunc(c.Workloads, func(w string) bool { return past.played[w] < c.MinRuns })
	if past.clock >= c.Total && !pending {
		return p, false
	}
	c.say("soak: run %d, %v of %v done, %d violations so far", past.runs+1, done.Round(time.Second), c.Total, past.violations)
	p = c.next(past)
	c.fresh = p.number + 1
	c.playing[p.number] = p
	return p, true
}

// leave notes that a run is over, and why it did not come to its end.
func (c *clusters) leave(p plan, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.playing, p.number)
	if err != nil {
		c.say("%v", err)
		c.failed = append(c.failed, err)
	}
}

// shared lets several runs write to one place.
type shared struct {
	mu sync.Mutex
	to io.Writer
}

func (s *shared) Write(text []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.to.Write(text) //nolint:wrapcheck // it stands for that writer
}

// titled puts the run's seed before each of its lines, so that those of several runs can be told apart.
type titled struct {
	to   io.Writer
	seed uint64
	rest []byte
}

func (t *titled) Write(text []byte) (int, error) {
	t.rest = append(t.rest, text...)
	for {
		line, rest, whole := bytes.Cut(t.rest, []byte("\n"))
		if !whole {
			return len(text), nil
		}
		if _, err := fmt.Fprintf(t.to, "[%d] %s\n", t.seed, line); err != nil {
			return 0, fmt.Errorf("print what a run says: %w", err)
		}
		t.rest = rest
	}
}
