package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/weir-project/weir/api/weirv1"
)

// restart kills all servers and measures the time until read succeeds, and their memory soon after.
func (c *cluster) restart(ctx context.Context, read func(context.Context) error) error {
	c.kill()
	began := time.Now()
	if err := c.start(ctx); err != nil {
		return err
	}
	if err := retry(ctx, "read after the restart", read); err != nil {
		return err
	}
	c.record(cost("restart until the first read", "s", 0.5), time.Since(began).Seconds())
	time.Sleep(3 * time.Second)
	c.record(cost("memory of a server after the restart", "MB", 0.8), c.sum("status", "VmRSS")*1024/1e6/servers)
	return nil
}

// snapshots measures the slowest read or admission until every server has begun and completed a snapshot.
func (w *weirCluster) snapshots(ctx context.Context) error {
	status, err := w.admin.Status(ctx, false, nil)
	if err != nil {
		return err
	}
	w.learn(status.GetHeader())
	var slowest time.Duration
	reader := weirv1.NewDispatchersClient(w.conn(0))
	for id := uint64(w.size); !w.snapshotsCover(status.GetHeader().GetIndex() + 10); id-- {
		began := time.Now()
		if _, err := reader.GetDispatcher(ctx, &weirv1.GetDispatcherRequest{Dispatcher: id}); err != nil {
			return err
		}
		read := time.Now()
		if err := w.admit(ctx, 0, &weirv1.OperatorSpec{Kind: weirv1.OperatorKind_OPERATOR_KIND_REMOVE, Dispatcher: id}); err != nil {
			return err
		}
		slowest = max(slowest, read.Sub(began), time.Since(read))
		time.Sleep(10 * time.Millisecond)
	}
	w.record(cost("slowest response during a snapshot", "ms", 50), milliseconds(slowest))
	return nil
}

// snapshotsCover reports whether every server has a complete snapshot of at least index.
func (w *weirCluster) snapshotsCover(index uint64) bool {
	for i := range servers {
		all, _ := os.ReadDir(filepath.Join(w.dir, fmt.Sprintf("s%d", i), "snapshots")) // a missing directory covers nothing
		if !slices.ContainsFunc(all, func(e os.DirEntry) bool {
			var term, last uint64
			_, err := fmt.Sscanf(e.Name(), "%d-%d-", &term, &last)
			return err == nil && last >= index && filepath.Ext(e.Name()) != ".tmp"
		}) {
			return false
		}
	}
	return true
}

func weirRestart(ctx context.Context, b *bench) error {
	return b.withWeir(ctx, []string{"--snapshot-threshold=100", "--snapshot-interval=2s"}, func(w *weirCluster) error {
		if err := w.addChangefeed(ctx, "large", b.size, true); err != nil {
			return err
		}
		if err := w.snapshots(ctx); err != nil {
			return err
		}
		return w.restart(ctx, func(ctx context.Context) error {
			conn, err := dial(w.addresses[0]) // an old connection would wait for its backoff
			if err != nil {
				return err
			}
			defer conn.Close() //nolint:errcheck // nothing was written
			_, err = weirv1.NewDispatchersClient(conn).GetDispatcher(ctx, &weirv1.GetDispatcherRequest{Dispatcher: 1})
			return err
		})
	})
}

func etcdRestart(ctx context.Context, b *bench) error {
	return b.withEtcd(ctx, func(e *etcdCluster) error {
		if err := e.put(ctx, b.size); err != nil {
			return err
		}
		time.Sleep(time.Second)
		return e.restart(ctx, func(ctx context.Context) error {
			client, err := e.dial(e.addresses[0]) // an old connection would wait for its backoff
			if err != nil {
				return err
			}
			defer client.Close() //nolint:errcheck // nothing was written
			_, err = client.Get(ctx, etcdKey(1))
			return err
		})
	})
}
