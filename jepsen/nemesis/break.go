package nemesis

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/evidence"
	"github.com/weir-project/weir/jepsen/link"
)

// Additional fault classes of [Breaker].
const (
	Pause     Class = "pause"
	SourceCut Class = "source cut"
	SinkCut   Class = "sink cut"
)

// Fault records a fault that was injected and healed.
type Fault struct {
	Class  Class
	Victim string
	// For is how long it lasted.
	For time.Duration
	// Calls is the number of sink calls in flight at injection.
	Calls int
}

func (f Fault) String() string {
	return fmt.Sprintf("%s of %s for %v, %d writes in flight", f.Class, f.Victim, f.For.Round(time.Millisecond), f.Calls)
}

// Breaker injects one fault at a time, each while a sink write is in flight.
type Breaker struct {
	Cluster *cluster.Cluster
	// Leader returns the current leader, or "".
	Leader func(ctx context.Context) string
	Rand   *rand.Rand
	// Want is the minimum count per class. Once it is met, classes are chosen at random.
	Want  map[Class]int
	Links map[Class]*link.Link
	// Tell is called after each fault is healed.
	Tell func(Fault)
}

// Run injects faults until ctx is done, and returns once the last is healed.
func (b *Breaker) Run(ctx context.Context) (found []Fault, err error) {
	had := map[Class]int{}
	for ctx.Err() == nil {
		pause(ctx, time.Duration(300+b.Rand.IntN(1200))*time.Millisecond)
		class := b.choose(had)
		victim := b.victim(ctx, class)
		calls, err := b.awaitInFlight(ctx, victim)
		if err != nil {
			return found, err
		}
		if calls == 0 {
			continue
		}
		begun := time.Now()
		if err := b.inject(ctx, class, victim); err != nil {
			return found, err
		}
		f := Fault{Class: class, Victim: victim, For: time.Since(begun), Calls: calls}
		found = append(found, f)
		had[class]++
		b.Tell(f)
	}
	return found, nil
}

// choose returns the class furthest below its minimum count, breaking ties at random.
func (b *Breaker) choose(had map[Class]int) Class {
	classes := []Class{Owner, Leader, Pause, SourceCut, SinkCut}
	b.Rand.Shuffle(len(classes), func(i, j int) { classes[i], classes[j] = classes[j], classes[i] })
	return slices.MaxFunc(classes, func(x, y Class) int { return max(0, b.Want[x]-had[x]) - max(0, b.Want[y]-had[y]) })
}

func (b *Breaker) victim(ctx context.Context, class Class) string {
	if class == Leader {
		return b.Leader(ctx)
	}
	if side, cut := strings.CutSuffix(string(class), " cut"); cut {
		return side
	}
	return b.Cluster.Agents[b.Rand.IntN(len(b.Cluster.Agents))].Name
}

// awaitInFlight waits for sink calls in flight and returns their number. It watches the victim if that is an agent, and
// otherwise all agents.
func (b *Breaker) awaitInFlight(ctx context.Context, victim string) (calls int, err error) {
	var ledgers []string
	for _, a := range b.Cluster.Agents {
		if a.Name == victim || !slices.ContainsFunc(b.Cluster.Agents, func(o *cluster.Process) bool { return o.Name == victim }) {
			ledgers = append(ledgers, b.Cluster.Ledger(a.Name))
		}
	}
	for deadline := time.Now().Add(inFlightTimeout); victim != "" && ctx.Err() == nil && time.Now().Before(deadline); time.Sleep(200 * time.Microsecond) {
		for _, ledger := range ledgers {
			open, err := evidence.LastIsAttempt(ledger)
			if err != nil {
				return 0, err
			}
			if open {
				calls++
			}
		}
		if calls > 0 {
			return calls, nil
		}
	}
	return 0, nil
}

// inject injects and heals one fault.
func (b *Breaker) inject(ctx context.Context, class Class, victim string) error {
	if k := b.Links[class]; k != nil {
		k.Cut()
		pause(ctx, time.Duration(500+b.Rand.IntN(4000))*time.Millisecond)
		k.Mend(b.Rand.IntN(2) == 0)
		return nil
	}
	at := slices.IndexFunc(b.Cluster.Processes(), func(p *cluster.Process) bool { return p.Name == victim })
	if at < 0 {
		return nil
	}
	p := b.Cluster.Processes()[at]
	if class == Pause { // usually longer than a lease, so the work is reassigned
		return p.Pause(ctx, time.Duration(500+b.Rand.IntN(6000))*time.Millisecond)
	}
	if _, err := p.Kill(); err != nil {
		return err
	}
	pause(ctx, time.Duration(b.Rand.IntN(2000))*time.Millisecond)
	return p.Start()
}
