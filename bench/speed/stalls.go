package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"github.com/weir-project/weir/jepsen/disk"
)

const (
	stallTime    = 400 * time.Millisecond
	stallClients = 16
	// longestStall is the time without a commit after which a leader closes its sessions. The simulated nodes do not reconnect.
	longestStall = 600 * time.Millisecond
	// stallDiskSize has room for the logs of three busy servers. A leader that is low on space would transfer its leadership.
	stallDiskSize = 4 << 30
)

// checkStalls puts all servers on one file system that is frozen again and again, while clients move dispatchers as fast as they
// can. It fails if a worker with a short lease expires, or if a request fails.
func (b *bench) checkStalls(ctx context.Context, duration time.Duration) (err error) {
	dir, err := os.MkdirTemp(b.dir, "stalls-")
	if err != nil {
		return err
	}
	defer func() {
		if err == nil { // an error names the servers' log in this directory
			err = os.RemoveAll(dir)
		}
	}()
	b.dir = filepath.Join(dir, "disk")
	shared, err := disk.MakeSized(ctx, b.dir, stallDiskSize)
	if err != nil {
		return fmt.Errorf("%w; -stalls needs root and mkfs.xfs", err)
	}
	defer func() { err = errors.Join(err, shared.Close(context.WithoutCancel(ctx))) }()
	return b.withGroup(ctx, "ready", func(w *weirCluster) error {
		return withShardWorkers(ctx, w.shardWorker(failoverShards, shortLease), func(_ []*shardWorker, owners *ownerTable) error {
			if err := owners.await(ctx, failoverShards); err != nil {
				return err
			}
			if err := retry(ctx, "register the workers", w.requireFirstIncarnations); err != nil {
				return err
			}
			return w.moveDuringStalls(ctx, shared, duration)
		})
	})
}

func (w *weirCluster) moveDuringStalls(ctx context.Context, shared *disk.Disk, duration time.Duration) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if err := w.command(ctx, "policy", "set", "balance_off=true"); err != nil { // balancing would conflict with the clients
		return err
	}
	move, err := w.prepareMoves(ctx)
	if err != nil {
		return err
	}
	stalls, moves := 0, 0
	for began := time.Now(); time.Since(began) < duration; {
		stalled := make(chan error, 1)
		time.AfterFunc(rand.N(time.Second), func() { stalled <- stall(shared) })
		latencies, err := loop(stallClients, 2*time.Second, move)
		if err := errors.Join(err, <-stalled, w.requireFirstIncarnations(ctx)); err != nil {
			return fmt.Errorf("in stall %d: %w", stalls+1, err)
		}
		stalls++
		moves += len(latencies)
		if stalls%30 == 0 || time.Since(began) >= duration {
			fmt.Printf("%v: %d stalls of %v, %d moves, no expiry\n", time.Since(began).Round(time.Second), stalls, stallTime, moves)
		}
	}
	return nil
}

// stall blocks all writes for stallTime, which includes the flush with which a freeze begins.
func stall(d *disk.Disk) error {
	began := time.Now()
	if err := d.Freeze(); err != nil {
		return err
	}
	time.Sleep(stallTime - time.Since(began))
	if err := d.Heal(); err != nil {
		return err
	}
	if took := time.Since(began); took >= longestStall {
		return fmt.Errorf("the stall took %v instead of %v; stop other load, or pass -dir /dev/shm", took.Round(time.Millisecond), stallTime)
	}
	return nil
}
