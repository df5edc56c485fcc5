package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/weir-project/weir/api/weirv1"
)

const scalingNodes = 100

// weirScaling measures the leader with a growing number of running dispatchers. Placing them takes longer than all
// measurements, so one cluster serves every round.
func weirScaling(ctx context.Context, b *bench) error {
	if b.scaled {
		return nil
	}
	b.scaled = true
	return b.withWeir(ctx, nil, func(w *weirCluster) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		nodes, err := w.startNodes(ctx, scalingNodes, 30_000) // the leases must outlast the overload of placing
		if err != nil {
			return err
		}
		for _, n := range []int{1000, b.size} {
			if err := w.grow(ctx, nodes, n); err != nil {
				return err
			}
			for range b.rounds {
				w.record(cpuPercent("leader CPU with "+humanize.Comma(int64(n))+" running dispatchers", 0), w.cpuPercents(w.processes[w.leader])[0])
			}
		}
		return nil
	})
}

func running(nodes []*node) (sum int) {
	for _, n := range nodes {
		sum += n.running()
	}
	return sum
}

// awaitPlaced waits until the nodes run at least n dispatchers.
func awaitPlaced(ctx context.Context, nodes []*node, n int) error {
	return retry(ctx, "place the dispatchers", func(context.Context) error {
		if have := running(nodes); have < n {
			return fmt.Errorf("%d of %d are running", have, n)
		}
		return nil
	})
}

// grow adds a changefeed, so that the nodes run n dispatchers in all. The scheduler places only 5,000 dispatchers per second,
// starting at the lowest id. To save time, grow also places them itself, starting at the highest id, until the two meet.
func (w *weirCluster) grow(ctx context.Context, nodes []*node, n int) error {
	before := running(nodes)
	if err := w.addChangefeed(ctx, fmt.Sprintf("up-to-%d", n), n-before-1, false); err != nil { // its trigger is one more
		return err
	}
	for placed := 0; n-placed > before && running(nodes) < n; {
		if running(nodes) < before+placed-10*batchSize { // bounds the operators in progress
			time.Sleep(10 * time.Millisecond)
			continue
		}
		var adds []*weirv1.OperatorSpec
		for ; len(adds) < batchSize && n-placed > before; placed++ {
			to := nodes[placed/(batchSize/10)%len(nodes)].name
			adds = append(adds, &weirv1.OperatorSpec{Kind: weirv1.OperatorKind_OPERATOR_KIND_ADD, Dispatcher: uint64(n - placed), To: to})
		}
		err := w.admitMany(ctx, 0, adds)
		if errors.Is(err, errRejected) {
			break // the scheduler was first
		}
		if err != nil {
			return err
		}
	}
	err := awaitPlaced(ctx, nodes, n)
	time.Sleep(3 * time.Second) // for the garbage collector
	return err
}
