package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/hashicorp/go-hclog"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/shards"
)

func (w *weirCluster) shardWorker(count int, lease time.Duration) func(context.Context, *shardWorker) error {
	return func(ctx context.Context, worker *shardWorker) error {
		config := shards.Config{
			Group: "bench", Count: count, Name: strconv.Itoa(worker.id), Servers: w.addresses, Dial: worker.dial, Lease: lease,
			Logger: hclog.NewNullLogger(),
		}
		return shards.Run(ctx, config, func(ctx context.Context, s *shards.Shard) error {
			worker.own(ctx, s.Name())
			return nil
		})
	}
}

// createNamedGroup retries until the new cluster has raised its feature level.
func (w *weirCluster) createNamedGroup(ctx context.Context, name string) error {
	return retry(ctx, "create a group", func(ctx context.Context) error {
		_, err := weirv1.NewGroupsClient(w.admin).CreateGroup(ctx, &weirv1.CreateGroupRequest{Name: name})
		return err
	})
}

// withGroup runs use on a new cluster that has a group without shards. Workers can then create their own groups, too.
func (b *bench) withGroup(ctx context.Context, name string, use func(*weirCluster) error) error {
	return b.withWeir(ctx, nil, func(w *weirCluster) error {
		if err := w.createNamedGroup(ctx, name); err != nil {
			return err
		}
		return use(w)
	})
}

func weirShards(ctx context.Context, b *bench) error {
	return b.withGroup(ctx, "ready", func(w *weirCluster) error {
		return w.measureShards(ctx, w.shardWorker(shardCount, shardLease))
	})
}

// weirManyShards creates named shards as fast as one client can.
func weirManyShards(ctx context.Context, b *bench) error {
	const total = 100_000
	return b.withGroup(ctx, "bench", func(w *weirCluster) error {
		return withShardWorkers(ctx, w.shardWorker(0, shardLease), func(_ []*shardWorker, owners *ownerTable) error {
			time.Sleep(time.Second)
			began := time.Now()
			if err := w.addShards(ctx, total); err != nil {
				return err
			}
			w.record(cost("shards: create 100,000", "s", 0), time.Since(began).Seconds())
			if err := owners.await(ctx, total); err != nil {
				return err
			}
			w.record(cost("shards: create and place 100,000", "s", 5), time.Since(began).Seconds())
			return w.requireNoExpiry(ctx)
		})
	})
}

func (w *weirCluster) addShards(ctx context.Context, total int) error {
	for first := 0; first < total; first += fsm.MaxShardsPerCommand {
		request := &weirv1.ChangeShardsRequest{Group: "bench", Add: shardNames(first, min(total-first, fsm.MaxShardsPerCommand))}
		if _, err := weirv1.NewGroupsClient(w.admin).ChangeShards(ctx, request); err != nil {
			return err
		}
	}
	return nil
}

// weirMillionShards compares two sizes. Its workers only speak the protocol, because a million handlers would not fit into this process.
func weirMillionShards(ctx context.Context, b *bench) error {
	var took []float64
	for _, total := range []int{b.size / 10, b.size} {
		err := b.withGroup(ctx, "bench", func(w *weirCluster) error {
			placed, err := w.placeOnLightWorkers(ctx, total)
			took = append(took, placed.Seconds())
			if err == nil && total == b.size {
				size := humanize.Comma(int64(total))
				w.record(cost("shards: create and place "+size+" on light workers", "s", 0), placed.Seconds())
				w.record(cost("shards: the same against a tenth as many", "times", 12), took[1]/took[0])
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (w *weirCluster) placeOnLightWorkers(ctx context.Context, total int) (time.Duration, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	nodes, err := w.startNodesIn(ctx, "bench", shardWorkers, uint32(shardLease.Milliseconds()))
	if err != nil {
		return 0, err
	}
	time.Sleep(time.Second)
	began := time.Now()
	if err := w.addShards(ctx, total); err != nil {
		return 0, err
	}
	if err := awaitRunning(ctx, nodes, total); err != nil {
		return 0, err
	}
	placed := time.Since(began)
	if total == w.size {
		if err := w.pauseLightWorkers(ctx, nodes); err != nil {
			return 0, err
		}
	}
	return placed, w.requireNoExpiry(ctx)
}

// pauseLightWorkers also fails if the leader changes, because light workers do not reconnect.
func (w *weirCluster) pauseLightWorkers(ctx context.Context, nodes []*node) error {
	began := time.Now()
	for _, n := range nodes {
		n.longestSilence()
	}
	if _, err := weirv1.NewGroupsClient(w.admin).PauseGroup(ctx, &weirv1.PauseGroupRequest{Name: "bench"}); err != nil {
		return fmt.Errorf("pause the group: %w", err)
	}
	if err := awaitRunning(ctx, nodes, 0); err != nil {
		return err
	}
	w.record(cost("shards: pause "+humanize.Comma(int64(w.size))+" until all have stopped", "s", 0), time.Since(began).Seconds())
	var silence time.Duration
	for _, n := range nodes {
		silence = max(silence, n.longestSilence())
	}
	w.record(cost("shards: longest time between two renewals in that pause", "s", shardLease.Seconds()), silence.Seconds())
	return nil
}

// awaitRunning waits for as long as the nodes' number of placements keeps changing.
func awaitRunning(ctx context.Context, nodes []*node, want int) error {
	for last, changed := -1, time.Now(); ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
		switch have := running(nodes); {
		case have == want:
			return nil
		case have != last:
			last, changed = have, time.Now()
		case time.Since(changed) > 3*shardLease:
			return fmt.Errorf("%d placements are running instead of %d", have, want)
		}
	}
	return ctx.Err()
}

// requireNoExpiry fails if a worker has expired or is about to, whether or not it has registered again.
func (w *weirCluster) requireNoExpiry(ctx context.Context) error {
	time.Sleep(shardLease)
	return w.requireFirstIncarnations(ctx)
}

func (w *weirCluster) requireFirstIncarnations(ctx context.Context) error {
	resp, err := weirv1.NewNodesClient(w.admin).ListNodes(ctx, &weirv1.ListNodesRequest{Group: "bench"})
	if err != nil {
		return err
	}
	return checkFirstIncarnations(resp.GetNodes())
}

// checkFirstIncarnations relies on the workers being the first nodes that have registered with the cluster.
func checkFirstIncarnations(workers []*weirv1.Node) error {
	if len(workers) != shardWorkers {
		return fmt.Errorf("%d workers are registered instead of %d", len(workers), shardWorkers)
	}
	for _, n := range workers {
		if n.GetStatus() != weirv1.NodeStatus_NODE_STATUS_LIVE || n.GetIncarnation()%(1<<fsm.SequenceBits) > shardWorkers {
			return fmt.Errorf("worker %s has expired: incarnation %s is %v", n.GetName(), n.GetIncarnationText(), n.GetStatus())
		}
	}
	return nil
}

func etcdShards(ctx context.Context, b *bench) error {
	return b.withEtcd(ctx, func(e *etcdCluster) error { return e.measureShards(ctx, e.shardWorker(shardCount, shardLease)) })
}

func (e *etcdCluster) shardWorker(count int, lease time.Duration) func(context.Context, *shardWorker) error {
	return func(ctx context.Context, worker *shardWorker) error { return e.campaign(ctx, worker, count, lease) }
}

// limitTransactions lets a worker enter 32 elections at a time. Without a limit, etcd rejects some of the 10,000 campaigns as too
// many requests, and the first worker to connect wins nearly every shard.
func limitTransactions() grpc.UnaryClientInterceptor {
	slots := make(chan struct{}, 32)
	return func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, call grpc.UnaryInvoker, o ...grpc.CallOption) error {
		if method == "/etcdserverpb.KV/Txn" {
			slots <- struct{}{}
			defer func() { <-slots }()
		}
		return call(ctx, method, req, reply, cc, o...)
	}
}

// campaign enters the election of every shard under one session. Each worker does so in its own random order, which spreads the
// shards. At a shutdown it revokes its lease, which resigns all elections in one request.
func (e *etcdCluster) campaign(ctx context.Context, worker *shardWorker, count int, lease time.Duration) error {
	client, err := clientv3.New(clientv3.Config{
		Endpoints: e.addresses, Logger: zap.NewNop(),
		DialOptions: append(windows(), grpc.WithContextDialer(worker.dial), grpc.WithChainUnaryInterceptor(limitTransactions())),
	})
	if err != nil {
		return err
	}
	var campaigns sync.WaitGroup
	defer campaigns.Wait()
	defer client.Close() //nolint:errcheck // it only ends the campaigns
	session, err := concurrency.NewSession(client, concurrency.WithTTL(int(lease.Seconds())))
	if err != nil {
		return err
	}
	names := shardNames(0, count)
	for _, i := range rand.Perm(count) {
		campaigns.Go(func() { //nolint:contextcheck // a canceled campaign would resign with a request of its own
			err := concurrency.NewElection(session, "/"+names[i]).Campaign(client.Ctx(), strconv.Itoa(worker.id))
			switch {
			case ctx.Err() != nil:
			case err != nil:
				worker.owners.fail(err)
			default:
				worker.own(ctx, names[i])
			}
		})
	}
	select {
	case <-ctx.Done():
		return session.Close()
	case <-session.Done():
		worker.stop()
		return errors.New("the session has expired")
	}
}
