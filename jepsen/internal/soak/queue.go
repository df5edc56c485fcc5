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

// runQueue hands out runs to the goroutines that each drive one cluster.
type runQueue struct {
	*Config
	mu sync.Mutex
	// nextNumber is the next unused run number.
	nextNumber int
	running    map[int]plan
	failed     []error
}

// maxAborted is the number of aborted runs that stops the soak. All are reported.
const maxAborted = 5

// runAll executes runs until their total duration is reached, and returns the errors of aborted runs.
func (c *Config) runAll(ctx context.Context) error {
	if c.Clusters > 1 {
		c.Out = &lockedWriter{to: c.Out}
	}
	all := &runQueue{Config: c, running: map[int]plan{}}
	var wait sync.WaitGroup
	for range max(1, c.Clusters) {
		wait.Go(func() {
			for {
				p, ok := all.take(ctx)
				if !ok {
					return
				}
				all.finish(p, c.runWithRetry(ctx, p))
			}
		})
	}
	wait.Wait()
	return errors.Join(all.failed...)
}

// take plans the next run. ok is false when the soak is complete or must stop.
func (q *runQueue) take(ctx context.Context) (p plan, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if ctx.Err() != nil || len(q.failed) >= maxAborted {
		return p, false
	}
	progress, err := q.progress()
	if err != nil {
		q.failed = append(q.failed, err)
		return p, false
	}
	progress.runs = max(progress.runs, q.nextNumber)
	done := progress.clock
	for _, other := range q.running {
		progress.clock += q.Each
		progress.count(other.workload, other.required)
	}
	pending := slices.ContainsFunc(q.Workloads, func(w string) bool { return progress.runsOf[w] < q.MinRuns })
	if progress.clock >= q.Total && !pending {
		return p, false
	}
	q.printf("soak: run %d, %v of %v done, %d violations so far", progress.runs+1, done.Round(time.Second), q.Total, progress.violations)
	p = q.next(progress)
	q.nextNumber = p.number + 1
	q.running[p.number] = p
	return p, true
}

// finish records the end of a run, and its error if it aborted.
func (q *runQueue) finish(p plan, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	delete(q.running, p.number)
	if err != nil {
		q.printf("%v", err)
		q.failed = append(q.failed, err)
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
