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

// clusters hands out runs to concurrent workers.
type clusters struct {
	*Config
	mu sync.Mutex
	// fresh is the next unused run number.
	fresh   int
	running map[int]plan
	failed  []error
}

// maxAborted is the number of aborted runs that stops the soak. All are reported.
const maxAborted = 5

// runAll executes runs until their total duration is reached, and returns the errors of aborted runs.
func (c *Config) runAll(ctx context.Context) error {
	if c.Clusters > 1 {
		c.Out = &lockedWriter{to: c.Out}
	}
	all := &clusters{Config: c, running: map[int]plan{}}
	var wait sync.WaitGroup
	for range max(1, c.Clusters) {
		wait.Go(func() {
			for {
				p, ok := all.take(ctx)
				if !ok {
					return
				}
				all.leave(p, c.runWithRetry(ctx, p))
			}
		})
	}
	wait.Wait()
	return errors.Join(all.failed...)
}

// take plans the next run. ok is false when the soak is complete or must stop.
func (c *clusters) take(ctx context.Context) (p plan, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if ctx.Err() != nil || len(c.failed) >= maxAborted {
		return p, false
	}
	past, err := c.past()
	if err != nil {
		c.failed = append(c.failed, err)
		return p, false
	}
	past.runs = max(past.runs, c.fresh)
	done := past.clock
	for _, other := range c.running {
		past.clock += c.Each
		past.count(other.workload, other.required)
	}
	pending := slices.ContainsFunc(c.Workloads, func(w string) bool { return past.played[w] < c.MinRuns })
	if past.clock >= c.Total && !pending {
		return p, false
	}
	c.printf("soak: run %d, %v of %v done, %d violations so far", past.runs+1, done.Round(time.Second), c.Total, past.violations)
	p = c.next(past)
	c.fresh = p.number + 1
	c.running[p.number] = p
	return p, true
}

// leave records the end of a run, and its error if it aborted.
func (c *clusters) leave(p plan, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.running, p.number)
	if err != nil {
		c.printf("%v", err)
		c.failed = append(c.failed, err)
	}
}

// lockedWriter serializes the output of concurrent runs.
type lockedWriter struct {
	mu sync.Mutex
	to io.Writer
}

func (s *lockedWriter) Write(text []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.to.Write(text) //nolint:wrapcheck // transparent wrapper
}

// prefixWriter prefixes each line with the run's seed.
type prefixWriter struct {
	to   io.Writer
	seed uint64
	rest []byte
}

func (t *prefixWriter) Write(text []byte) (int, error) {
	t.rest = append(t.rest, text...)
	for {
		line, rest, whole := bytes.Cut(t.rest, []byte("\n"))
		if !whole {
			return len(text), nil
		}
		if _, err := fmt.Fprintf(t.to, "[%d] %s\n", t.seed, line); err != nil {
			return 0, fmt.Errorf("write run output: %w", err)
		}
		t.rest = rest
	}
}
