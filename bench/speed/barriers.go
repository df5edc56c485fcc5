package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/weir-project/weir/bench/internal/results"
	"github.com/weir-project/weir/internal/testing/process"
)

const (
	barrierAgents, barrierSpans = 3, 6
	barriersOfEachKind          = 10
	syncPointEvery              = 100
)

// weirBarriers lets sync points and schema changes alternate, and times them with the agents' ledgers.
func weirBarriers(ctx context.Context, b *bench) error {
	return b.withWeir(ctx, nil, func(w *weirCluster) error {
		return w.withAgents(ctx, barrierAgents, true, func([]*process.Process) error {
			log, err := w.newChangeLog()
			if err != nil {
				return err
			}
			if err := w.replicate(ctx, log.uri(), barrierSpans, "--sync-point-every", fmt.Sprint(syncPointEvery)); err != nil {
				return err
			}
			for i := range 2 * barriersOfEachKind {
				if err := w.passBarrier(ctx, log, i); err != nil {
					return err
				}
			}
			return w.recordBarriers()
		})
	})
}

// passBarrier appends barrier number i to the log and waits until every span has passed it.
func (w *weirCluster) passBarrier(ctx context.Context, log *changeLog, i int) error {
	step, line := syncPointEvery, `"action":"M","transactional":true,"prefix":"other","content":""`
	if i%2 == 1 {
		change := fmt.Sprintf(`{"tag":"ALTER TABLE","object":"public.t","sql":"ALTER TABLE t ADD COLUMN c%d integer"}`, i)
		step, line = 2, fmt.Sprintf(`"action":"M","transactional":true,"prefix":"ddl","content":%q`, change)
	}
	if err := log.commit(step, line); err != nil {
		return err
	}
	return retry(ctx, "pass a barrier", func(context.Context) error {
		time.Sleep(100 * time.Millisecond)
		all, err := w.barrierTimes()
		if err == nil && len(all) <= i {
			return fmt.Errorf("only %d barriers have passed", len(all))
		}
		return err
	})
}

func (w *weirCluster) recordBarriers() error {
	all, err := w.barrierTimes()
	if err != nil {
		return err
	}
	var schemaChanges, syncPoints []float64
	for key, took := range all {
		if strings.HasSuffix(key, "ddl") {
			schemaChanges = append(schemaChanges, milliseconds(took))
		} else {
			syncPoints = append(syncPoints, milliseconds(took))
		}
	}
	if len(schemaChanges) != barriersOfEachKind || len(syncPoints) != barriersOfEachKind {
		return fmt.Errorf("%d schema changes and %d sync points have passed, want %d each", len(schemaChanges), len(syncPoints), barriersOfEachKind)
	}
	w.record(cost("sync point from reached to passed", "ms", 20), results.Median(syncPoints))
	w.record(cost("schema change from reached to passed", "ms", 20), results.Median(schemaChanges))
	return nil
}

// barrierTimes returns, for each completed barrier, the time from the last dispatcher's arrival until the last has passed.
func (w *weirCluster) barrierTimes() (map[string]time.Duration, error) {
	type step struct{ key, name string }
	latest, count := map[step]time.Duration{}, map[step]int{}
	for agent := range barrierAgents {
		text, err := os.ReadFile(w.ledger(agent))
		if err != nil {
			return nil, err
		}
		for raw := range bytes.Lines(text) {
			var line struct {
				Key, Step string
				At        time.Duration
			}
			if err := json.Unmarshal(raw, &line); err != nil {
				return nil, err
			}
			s := step{line.Key, line.Step}
			latest[s], count[s] = max(latest[s], line.At), count[s]+1
		}
	}
	times := map[string]time.Duration{}
	for s, passed := range latest {
		if waiting := (step{s.key, "waiting"}); s.name == "passed" && count[s] == count[waiting] {
			times[s.key] = passed - latest[waiting]
		}
	}
	return times, nil
}
