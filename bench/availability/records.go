package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/weir-project/weir/internal/testing/availability"
	"github.com/weir-project/weir/jepsen/cluster"
)

// patience bounds each wait for something that Weir must do. It is far beyond all targets.
const patience = 90 * time.Second

type interval = availability.Interval

// placement is the record of one call of a handler.
type placement struct {
	shard string
	pid   int
	held  interval
	steps []interval
}

// ledger is what the workers of a group have recorded.
type ledger struct {
	placements map[uint64]*placement // by token
	offsets    map[string]int64      // how much of each worker's file has been read
}

func newLedger() ledger {
	return ledger{placements: map[uint64]*placement{}, offsets: map[string]int64{}}
}

func (l *ledger) add(r record) {
	p := l.placements[r.Token]
	if p == nil {
		p = &placement{shard: r.Shard, pid: r.PID, held: interval{From: r.From}}
		l.placements[r.Token] = p
	}
	p.held.To = r.To
	if r.To > r.From {
		p.steps = append(p.steps, interval{From: r.From, To: r.To})
	}
}

// resumed returns, for each shard, its first successful step that began since the given time, outside the processes that have
// left. A shard is missing if it has not worked since.
func (l *ledger) resumed(since time.Duration, left map[int]bool) map[string]interval {
	first := map[string]interval{}
	for _, p := range l.placements {
		for _, step := range p.steps {
			earlier, found := first[p.shard]
			if step.From >= since && !left[p.pid] && (!found || step.From < earlier.From) {
				first[p.shard] = step
			}
		}
	}
	return first
}

// workingAt returns the shards that a process has worked on in the second before the given time, and had not released.
func (l *ledger) workingAt(pid int, at time.Duration) (shards []string) {
	for _, p := range l.placements {
		if last := len(p.steps) - 1; p.pid == pid && last >= 0 && p.steps[last].To == p.held.To && p.held.To > at-time.Second {
			shards = append(shards, p.shard)
		}
	}
	return shards
}

// read adds the lines that the workers have written since the last call.
func (g *group) read() error {
	for _, p := range g.processes {
		text, err := readFrom(filepath.Join(g.dir, recordsFile(p.Name)), g.offsets[p.Name])
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		text = text[:bytes.LastIndexByte(text, '\n')+1] // the last line may be incomplete
		g.offsets[p.Name] += int64(len(text))
		for line := range bytes.Lines(text) {
			var r record
			if err := json.Unmarshal(line, &r); err != nil {
				return fmt.Errorf("records of %s: %w", p.Name, err)
			}
			g.add(r)
		}
	}
	return nil
}

func readFrom(path string, offset int64) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(io.NewSectionReader(file, offset, math.MaxInt64-offset))
	return text, errors.Join(err, file.Close())
}

// awaitWork waits until every shard has resumed, as [ledger.resumed] defines it.
func (g *group) awaitWork(ctx context.Context, since time.Duration, left map[int]bool) (map[string]interval, error) {
	for deadline := now() + patience; ; sleep(ctx, 250*time.Millisecond) {
		if err := errors.Join(g.read(), ctx.Err()); err != nil {
			return nil, err
		}
		first := g.resumed(since, left)
		if len(first) == g.shards {
			return first, nil
		}
		if now() > deadline {
			return nil, fmt.Errorf("after %v, only %d of the %d shards of group %s have worked", patience, len(first), g.shards, g.name)
		}
	}
}

// measure returns the statistics of a span, without the poison shard. They count all of the span: no outage excuses a gap.
func (g *group) measure(ctx context.Context, span interval) (availability.Measures, error) {
	sleep(ctx, 2*stepTime) // for the steps that cross the end of the span
	if err := g.read(); err != nil {
		return availability.Measures{}, err
	}
	run := availability.Run{Group: g.name, Span: span, Lease: lease}
	for _, p := range g.processes {
		for _, life := range p.Incarnations() {
			run.Workers = append(run.Workers, availability.Worker{ID: strconv.Itoa(life.PID), Alive: alive(life)})
		}
	}
	for i := range g.shards {
		if name := strconv.Itoa(i); !g.Poison || name != poisonShard {
			run.Shards = append(run.Shards, availability.Shard{Name: name, Ownerships: g.ownerships(name)})
		}
	}
	m := availability.Measure(run)
	m.Owed = time.Duration(len(run.Shards)) * span.Length() // Measure leaves out the time in which no worker was alive
	return m, nil
}

func alive(life cluster.Incarnation) interval {
	if life.Gone == 0 {
		life.Gone = int64(now())
	}
	return interval{From: time.Duration(life.Started), To: time.Duration(life.Gone)}
}

func (l *ledger) ownerships(shard string) (all []availability.Ownership) {
	for _, p := range l.placements {
		if p.shard != shard {
			continue
		}
		var times []time.Duration
		for _, step := range p.steps {
			times = append(times, step.From, step.To)
		}
		all = append(all, availability.Ownership{Worker: strconv.Itoa(p.pid), Held: p.held, Work: availability.Steps(times, time.Second)})
	}
	return all
}
