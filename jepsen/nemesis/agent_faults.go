package nemesis

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/evidence"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/network"
)

// Kind is a type of non-fatal agent fault.
type Kind string

// The kinds.
const (
	// Cut partitions the agent from the servers in one or both directions.
	Cut Kind = "cut"
	// Stop pauses the agent with SIGSTOP during a write.
	Stop Kind = "stop"
	// Edge partitions the agent, and pauses or resumes it within milliseconds of its lease expiry.
	Edge Kind = "edge"
)

// Trouble records an agent fault. Times are CLOCK_BOOTTIME, or 0 for steps that did not occur.
type Trouble struct {
	N       int    `json:"n"`
	Kind    Kind   `json:"kind"`
	Victim  string `json:"victim"`
	Way     string `json:"way,omitempty"`
	Cut     int64  `json:"cut,omitempty"`
	Healed  int64  `json:"healed,omitempty"`
	Stopped int64  `json:"stopped,omitempty"`
	Resumed int64  `json:"resumed,omitempty"`
}

// Begun returns the injection time.
func (t *Trouble) Begun() int64 {
	if t.Cut != 0 {
		return t.Cut
	}
	return t.Stopped
}

// Troubler partitions and pauses several agents concurrently.
type Troubler struct {
	Cluster *cluster.Cluster
	Seed    uint64
	// Want is how often each kind happens.
	Want map[Kind]int
	// Together is the number of concurrent faults.
	Together int
	// Lease and Heartbeat are those of the agents.
	Lease, Heartbeat time.Duration
	// Ready reports whether an agent is back and has work.
	Ready func(ctx context.Context, agent string) bool
	// LogFile receives one JSON line per fault.
	LogFile string
	// Tell is an optional callback for each fault.
	Tell func(Trouble)

	mu       sync.Mutex
	begun    int
	busy     map[string]bool
	troubles []Trouble
}

// Run injects the faults in Want until ctx is done, and returns all faults so far. It may be called again with a new Want.
func (t *Troubler) Run(ctx context.Context) ([]Trouble, error) {
	t.busy = map[string]bool{}
	var all sync.WaitGroup
	errs, before := make([]error, t.Together), uint64(t.begun)
	for w := range t.Together {
		all.Go(func() {
			r := rand.New(rand.NewPCG(t.Seed, before<<8|uint64(w)))
			for errs[w] == nil && ctx.Err() == nil {
				n, kind, victim := t.next(r)
				if kind == "" {
					return
				}
				errs[w] = t.trouble(ctx, r, n, kind, victim)
			}
		})
	}
	all.Wait()
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.troubles, errors.Join(append(errs, ctx.Err(), writeLines(t.LogFile, t.troubles))...)
}

// next picks a fault and a victim. kind is empty when Want is exhausted.
func (t *Troubler) next(r *rand.Rand) (n int, kind Kind, victim *cluster.Process) {
	t.mu.Lock()
	defer t.mu.Unlock()
	var lots []Kind
	for _, k := range []Kind{Cut, Stop, Edge} {
		for range t.Want[k] {
			lots = append(lots, k)
		}
	}
	if len(lots) == 0 {
		return 0, "", nil
	}
	kind = lots[r.IntN(len(lots))]
	t.Want[kind]--
	t.begun++
	var idle []*cluster.Process
	for _, p := range t.Cluster.Agents {
		if !t.busy[p.Name] {
			idle = append(idle, p)
		}
	}
	victim = idle[r.IntN(len(idle))]
	t.busy[victim.Name] = true
	return t.begun, kind, victim
}

// recoveryTimeout is how long an agent may take to get work again.
const recoveryTimeout = 60 * time.Second

func (t *Troubler) trouble(ctx context.Context, r *rand.Rand, n int, kind Kind, victim *cluster.Process) error {
	for deadline := time.Now().Add(recoveryTimeout); !t.Ready(ctx, victim.Name); pause(ctx, 50*time.Millisecond) {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("agent %s is not back at work after %v", victim.Name, recoveryTimeout)
		}
	}
	what := Trouble{N: n, Kind: kind, Victim: victim.Name}
	var err error
	switch kind {
	case Cut:
		t.cut(ctx, r, &what)
	case Stop:
		t.awaitCall(ctx, victim.Name, t.Lease/2)
		err = t.stop(ctx, victim, &what, time.Now().Add(t.length(r)))
	case Edge:
		err = t.edge(ctx, r, victim, &what)
	}
	t.mu.Lock()
	t.troubles = append(t.troubles, what)
	delete(t.busy, victim.Name)
	t.mu.Unlock()
	if t.Tell != nil {
		t.Tell(what)
	}
	return err
}

// length returns a random duration of 0.1 to 3 leases.
func (t *Troubler) length(r *rand.Rand) time.Duration {
	return t.Lease/10 + time.Duration(r.Int64N(int64(t.Lease*29/10)))
}

func (t *Troubler) cut(ctx context.Context, r *rand.Rand, what *Trouble) {
	way := []network.Way{network.Both, network.Both, network.Both, network.ToServers, network.ToAgent}[r.IntN(5)]
	t.awaitCall(ctx, what.Victim, t.Lease/2)
	what.Way, what.Cut = way.String(), history.Now()
	t.Cluster.Network.Cut(what.Victim, way)
	pause(ctx, t.length(r))
	t.heal(what)
}

func (t *Troubler) heal(what *Trouble) {
	what.Healed = history.Now()
	t.Cluster.Network.Heal(what.Victim)
}

// stop pauses the victim until the given time.
func (t *Troubler) stop(ctx context.Context, victim *cluster.Process, what *Trouble, until time.Time) error {
	if err := victim.Freeze(); err != nil {
		return err
	}
	what.Stopped = history.Now()
	pause(ctx, time.Until(until))
	what.Resumed = history.Now()
	return victim.Thaw()
}

// edge partitions the agent between two heartbeats, which fixes its lease expiry, and pauses or resumes it at that time.
func (t *Troubler) edge(ctx context.Context, r *rand.Rand, victim *cluster.Process, what *Trouble) error {
	beat, ok := time.Time{}, false
	for patience := time.Now().Add(t.Lease); ctx.Err() == nil && time.Now().Before(patience); pause(ctx, time.Millisecond) {
		beat, ok = t.Cluster.Network.Beat(victim.Name, t.Heartbeat)
		if since := time.Since(beat); ok && since > t.Heartbeat*7/10 && since < t.Heartbeat*9/10 {
			break
		}
	}
	if !ok { // no regular heartbeat without a leader, so the expiry is unknown
		beat = time.Now()
	}
	what.Way, what.Cut = network.Both.String(), history.Now()
	t.Cluster.Network.Cut(victim.Name, network.Both)
	defer t.heal(what)
	edge := beat.Add(t.Lease + time.Duration(r.IntN(10_000)-5_000)*time.Microsecond)
	var err error
	if r.IntN(2) == 0 {
		pause(ctx, time.Until(edge)-time.Duration(20+r.IntN(100))*time.Millisecond)
		t.awaitCall(ctx, victim.Name, time.Until(edge)/2)
		err = t.stop(ctx, victim, what, edge)
	} else {
		pause(ctx, time.Until(edge))
		err = t.stop(ctx, victim, what, edge.Add(t.length(r)))
	}
	pause(ctx, time.Duration(r.Int64N(int64(t.Lease))))
	return err
}

// awaitCall waits until the agent is in the middle of a call to a sink, but not for long.
func (t *Troubler) awaitCall(ctx context.Context, agent string, most time.Duration) {
	for end := time.Now().Add(most); ctx.Err() == nil && time.Now().Before(end); time.Sleep(200 * time.Microsecond) {
		if busy, err := evidence.LastIsAttempt(t.Cluster.Ledger(agent)); busy || err != nil {
			return
		}
	}
}

// writeLines writes a line for each element.
func writeLines[T any](path string, list []T) error {
	file, err := os.Create(path)
	if err != nil {
		return fmt.Errorf("write nemesis log: %w", err)
	}
	encoder := json.NewEncoder(file)
	for i := range list {
		if err == nil {
			err = encoder.Encode(list[i])
		}
	}
	if err := errors.Join(err, file.Close()); err != nil {
		return fmt.Errorf("write nemesis log: %w", err)
	}
	return nil
}
