package nemesis

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/fault"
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

// Quota returns the schedule for Want.
func (b *Breaker) Quota() *fault.Quota {
	kinds := []*fault.Kind{
		fault.Named("kill-agent").Lasting(0, 2*time.Second),
		fault.Named("kill-leader").Lasting(0, 2*time.Second),
		fault.Named("pause-agent").Lasting(500*time.Millisecond, 6500*time.Millisecond), // usually longer than a lease
	}
	for _, class := range []Class{SourceCut, SinkCut} {
		if l := b.Links[class]; l != nil {
			kinds = append(kinds, fault.LinkCut(strings.TrimSuffix(string(class), " cut"), l))
		}
	}
	q := &fault.Quota{Concurrency: 1, PauseMin: 300 * time.Millisecond, PauseMax: 1500 * time.Millisecond, AnyWriter: true}
	for _, k := range kinds {
		q.Goals = append(q.Goals, fault.Goal{Kind: k, Count: b.Want[classOf(k.Name)]})
	}
	return q
}

// Run injects faults until ctx is done, and returns once the last is healed.
func (b *Breaker) Run(ctx context.Context) ([]Fault, error) {
	q := b.Quota()
	q.More = func(context.Context) bool { return true }
	return fill(ctx, &fault.Conductor{Scene: &fault.Scene{Cluster: b.Cluster, Leader: b.Leader}, Seed: b.Rand.Uint64()}, q, faultOf, b.Tell)
}

func faultOf(r fault.Record) Fault {
	victim, isLink := strings.CutSuffix(r.Kind, "-cut")
	if !isLink {
		victim = r.Targets[0]
	}
	return Fault{Class: classOf(r.Kind), Victim: victim, For: time.Duration(r.Mended - r.Begun), Calls: r.Calls}
}
