package main

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/weir-project/weir/api/weirv1"
)

const (
	watchers           = 1000
	watchedDispatchers = 100_000
)

// weirWatch measures what a console needs of one follower: ownership lists and watches. Three nodes keep the log ticking.
func weirWatch(ctx context.Context, b *bench) error {
	return b.withWeir(ctx, nil, func(w *weirCluster) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		if err := w.addChangefeed(ctx, "large", watchedDispatchers, true); err != nil {
			return err
		}
		if err := w.findLeader(ctx); err != nil {
			return err
		}
		nodes, err := w.startNodes(ctx, 3, 10_000)
		if err != nil {
			return err
		}
		follower := (w.leader + 1) % servers
		without := cpuPercentsDuring(4*time.Second, w.processes[follower])[0]
		index, err := w.measureOwnership(ctx, w.addresses[follower])
		if err != nil {
			return err
		}
		var notified sync.WaitGroup
		failures := make([]error, watchers)
		for i := range failures {
			next, err := openWatch(ctx, w.addresses[follower], index)
			if err != nil {
				return err
			}
			notified.Go(func() { failures[i] = next() })
		}
		time.Sleep(2 * time.Second) // so that collecting the garbage of the lists does not count as the watchers' cost
		with := cpuPercentsDuring(10*time.Second, w.processes[follower])[0]
		w.record(cost("CPU that 1,000 idle watchers add to a server", "% of a core", 10), with-without)
		began := time.Now()
		if _, err := weirv1.NewNodesClient(w.conn(0)).StartDrain(ctx, &weirv1.StartDrainRequest{Header: w.header(), Name: nodes[0].name}); err != nil {
			return err
		}
		notified.Wait()
		w.record(cost("from a request to the last of 1,000 watchers", "ms", 1000), time.Since(began).Seconds()*1000)
		return errors.Join(failures...)
	})
}

// measureOwnership times a list of all owners, now and at an earlier log index. It returns the log index of the first list.
func (w *weirCluster) measureOwnership(ctx context.Context, address string) (uint64, error) {
	conn, err := dial(address)
	if err != nil {
		return 0, err
	}
	defer conn.Close() //nolint:errcheck // nothing was written
	list := func(name string, at uint64) (uint64, error) {
		req := &weirv1.ListOwnershipRequest{AtIndex: at, Read: &weirv1.ReadOptions{Consistency: weirv1.Consistency_CONSISTENCY_STALE}}
		for began := time.Now(); ; {
			page, err := weirv1.NewOverviewClient(conn).ListOwnership(ctx, req)
			req.PageToken = page.GetNextPageToken()
			if req.GetPageToken() == "" {
				w.record(cost(name, "ms", 0), time.Since(began).Seconds()*1000)
				return page.GetAtIndex(), err
			}
		}
	}
	now, err := list("list 100,000 owners", 0)
	if err == nil {
		_, err = list("list 100,000 owners at an earlier index", now-2)
	}
	return now, err
}

// openWatch starts a watch on its own connection. next returns at its first change.
func openWatch(ctx context.Context, address string, after uint64) (next func() error, _ error) {
	conn, err := dial(address)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	stream, err := weirv1.NewChangesClient(conn).Watch(ctx, &weirv1.WatchRequest{AfterIndex: after})
	if err != nil {
		return nil, err
	}
	_, err = stream.Recv()
	return func() error {
		for {
			if resp, err := stream.Recv(); err != nil || len(resp.GetChanges()) > 0 {
				return err
			}
		}
	}, err
}
