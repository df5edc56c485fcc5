package run

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/caller"
	"github.com/weir-project/weir/jepsen/internal/changelog"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/fault"
	"github.com/weir-project/weir/jepsen/internal/jsonfile"
	"github.com/weir-project/weir/jepsen/internal/sleep"
	"github.com/weir-project/weir/jepsen/internal/workload"
)

// clientTimeout is how long a client waits during planned operations.
const clientTimeout = 5 * time.Second

const rollsFile = "rolls.jsonl"

// roll records a planned restart.
type roll struct {
	Process string `json:"process"`
	Begun   int64  `json:"begun"`
	Ended   int64  `json:"ended"`
	// Drained is set if the agent's drain completed before it was stopped.
	Drained bool `json:"drained,omitempty"`
}

// rolling is a workload that restarts each process in turn, draining agents first, while clients with short timeouts submit
// operators.
type rolling struct {
	*flow
	rolls []roll
}

func rollingOperations() *Workload {
	return &Workload{
		Name: "rolling", Does: "agents are drained and all processes restarted in turn, with 5 s client timeouts",
		New: func(env *Environment) Execution {
			f := &feed{name: flowFeed, tables: changelog.SmallTables("w", 24), rate: 200}
			return &rolling{flow: &flow{Environment: env, feed: f, rate: 40}}
		},
		Checks: []Check{checkConvergence, checkFlow, checkWatermark, checkRolling}, Forbids: fault.Rewinds | fault.ControlsServers,
	}
}

// Prepare also shortens the client timeouts.
func (w *rolling) Prepare(ctx context.Context) error {
	if err := w.flow.Prepare(ctx); err != nil {
		return err
	}
	for _, c := range w.clients {
		for _, one := range []workload.Doer{c.Doer, c.Twin} {
			if direct, ok := one.(*caller.Caller); ok {
				direct.Total = clientTimeout
			}
		}
	}
	return nil
}

// Load runs the restarts alongside the workload. If faults delayed them, it continues until the minimum count is met.
func (w *rolling) Load(ctx context.Context) error {
	const grace = 30 * time.Second
	load, stop := context.WithCancel(context.WithoutCancel(ctx))
	var wait sync.WaitGroup
	wait.Go(func() {
		defer stop()
		defer context.AfterFunc(ctx, func() {
			sleep.For(load, grace)
			stop()
		})()
		all := w.cluster.Processes()
		for n := 0; load.Err() == nil && (ctx.Err() == nil || !w.enough()); n++ {
			w.restart(load, all[n%len(all)])
			sleep.For(load, 500*time.Millisecond)
		}
	})
	err := w.flow.Load(load)
	stop()
	wait.Wait()
	return err
}

const minimumRolls = 4

func (w *rolling) enough() bool {
	return len(w.rolls) >= minimumRolls && slices.ContainsFunc(w.rolls, func(r roll) bool { return r.Drained })
}

// restart gracefully restarts a process and waits until it serves. If a fault prevents that, the restart is not counted.
func (w *rolling) restart(ctx context.Context, p *cluster.Process) {
	if !p.Running() {
		return
	}
	one := roll{Process: p.Name, Begun: history.Now()}
	if p.Role == cluster.AgentRole {
		one.Drained = w.drain(ctx, p.Name)
		defer w.undrain(ctx, p.Name)
	}
	if ctx.Err() != nil {
		return
	}
	p.Stop(stopTimeout)
	_ = p.Start() // it may already have been restarted
	up := w.awaitServing(ctx, 20*time.Second)
	if p.Role == cluster.ServerRole && up == nil {
		up = fault.CatchUp(ctx, w.admin, w.cluster, p)
	}
	one.Ended = history.Now()
	if up == nil {
		w.rolls = append(w.rolls, one)
	}
}

// drain drains an agent and reports whether the drain completed.
func (w *rolling) drain(ctx context.Context, node string) bool {
	if _, err := w.admin.StartDrain(ctx, node); err != nil {
		return false
	}
	for until := time.Now().Add(20 * time.Second); time.Now().Before(until) && ctx.Err() == nil; {
		if n, err := w.admin.Node(ctx, node, nil); err == nil && n.GetDrain().GetConfirmedAt() != 0 {
			return true
		}
		sleep.For(ctx, 50*time.Millisecond)
	}
	return false
}

func (w *rolling) undrain(ctx context.Context, node string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	_, _ = w.admin.ClearDrain(ctx, node) // Settle does it again
}

// Settle clears all drains and starts any stopped process.
func (w *rolling) Settle(ctx context.Context) error {
	for _, a := range w.cluster.Agents {
		w.undrain(ctx, a.Name)
	}
	return errors.Join(w.cluster.Start(), w.flow.Settle(ctx))
}

// Collect saves the restart records.
func (w *rolling) Collect(ctx context.Context) error {
	return errors.Join(w.flow.Collect(ctx), jsonfile.WriteLines(w.path(rollsFile), w.rolls))
}

func checkRolling(_ context.Context, rec *recording, s *Summary) error {
	ops, err := rec.history()
	if err != nil {
		return err
	}
	rolls, err := jsonfile.ReadLines[roll](rec.path(rollsFile))
	if err != nil {
		return err
	}
	var faults []checker.FaultInterval
	for i := range rec.faults {
		faults = append(faults, checker.FaultInterval{Begun: rec.faults[i].Begun, Mended: rec.faults[i].Mended})
	}
	if calm := checker.PlannedRestarts(ops, faults, clientTimeout); calm.Looked > 0 || len(faults) == 0 {
		s.add(calm)
	} else {
		s.note("every request overlapped a fault, so the effect of planned restarts is unknown")
	}
	drained := 0
	for _, r := range rolls {
		if r.Drained {
			drained++
		}
	}
	s.count("planned restarts", float64(len(rolls)), minimumRolls)
	s.count("restarts of drained agents", float64(drained), 1)
	return nil
}
