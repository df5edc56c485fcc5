package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"runtime/debug"
	"strconv"
	"sync"
	"time"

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

func weirShards(ctx context.Context, b *bench) error {
	return b.withWeir(ctx, nil, func(w *weirCluster) error {
		if err := w.createNamedGroup(ctx, "ready"); err != nil {
			return err
		}
		return w.measureShards(ctx, w.shardWorker(shardCount, shardLease))
	})
}

// weirManyShards creates named shards as fast as one client can. Its workers have an agent's short lease, which none may lose.
func weirManyShards(ctx context.Context, b *bench) error {
	const total, lease = 100_000, 2 * time.Second
	// All workers share this process. A garbage collection would scan the stacks of all their shards, which can take as long as the
	// lease, whereas a real worker scans only its own.
	runtime.GC()
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	return b.withWeir(ctx, nil, func(w *weirCluster) error {
		if err := w.createNamedGroup(ctx, "bench"); err != nil {
			return err
		}
		return withShardWorkers(ctx, w.shardWorker(0, lease), func(_ []*shardWorker, owners *ownerTable) error {
			time.Sleep(time.Second)
			began := time.Now()
			for first := 0; first < total; first += fsm.MaxShardsPerCommand {
				request := &weirv1.ChangeShardsRequest{Group: "bench", Add: shardNames(first, fsm.MaxShardsPerCommand)}
				if _, err := weirv1.NewGroupsClient(w.admin).ChangeShards(ctx, request); err != nil {
					return err
				}
			}
			w.record(cost("shards: create 100,000", "s", 0), time.Since(began).Seconds())
			if err := owners.await(ctx, total); err != nil {
				return err
			}
			w.record(cost("shards: create and place 100,000", "s", 0), time.Since(began).Seconds())
			time.Sleep(2 * lease) // an expiry that the last placements have caused would come only now
			return w.requireFirstIncarnations(ctx)
		})
	})
}

// requireFirstIncarnations fails if a worker has expired, whether or not it has registered again.
func (w *weirCluster) requireFirstIncarnations(ctx context.Context) error {
	for i := range shardWorkers {
		name := string(fsm.WorkerName("bench", strconv.Itoa(i)))
		r, err := weirv1.NewNodesClient(w.admin).GetNode(ctx, &weirv1.GetNodeRequest{Name: name})
		if err != nil {
			return err
		}
		if n := r.GetNode(); n.GetStatus() != weirv1.NodeStatus_NODE_STATUS_LIVE || n.GetIncarnation()%(1<<fsm.SequenceBits) > shardWorkers {
			return fmt.Errorf("worker %s has expired: incarnation %s is %v", name, n.GetIncarnationText(), n.GetStatus())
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
