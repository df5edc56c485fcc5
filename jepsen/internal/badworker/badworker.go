// Package badworker is a worker with every bug that could harm the servers. It ignores all errors, and never backs off.
package badworker

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

const (
	// Each server gets waitingCalls reads that cannot end, and watches that are never read, over connections of their own.
	waitingCalls = 700
	watches      = 1000
	// largest is just below the size limit of a message.
	largest = 8<<20 - 1024
)

// Worker misbehaves with one group's certificate.
type Worker struct {
	Group       string
	Addresses   []string
	Credentials credentials.TransportCredentials

	// hello is that of ignoreOrders, and seq numbers its heartbeats.
	hello *weirv1.Hello
	seq   atomic.Uint64

	registered, rationed, oversized, turnedAway, watching, ignoredOrders atomic.Int64
}

// Count says how often something has happened, and how often it must for a run to mean anything.
type Count struct {
	Name          string
	Have, Minimum int64
}

// Counts returns what the worker has achieved.
func (w *Worker) Counts() []Count {
	return []Count{
		{"registrations", w.registered.Load(), 1000},
		{"registrations beyond a quota", w.rationed.Load(), 100},
		{"maximal messages that were rejected", w.oversized.Load(), 5},
		{"calls beyond the quota of open calls", w.turnedAway.Load(), 100},
		{"watches that were opened", w.watching.Load(), watches},
		{"orders that were never reported on", w.ignoredOrders.Load(), 100},
	}
}

// Run misbehaves at every server until ctx is done.
func (w *Worker) Run(ctx context.Context) error {
	var loops sync.WaitGroup
	defer loops.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if err := w.createGroup(ctx); err != nil {
		return err
	}
	for _, address := range w.Addresses {
		for _, bug := range []struct {
			copies int
			do     func(context.Context, *grpc.ClientConn)
		}{{1, w.ignoreOrders}, {4, w.register}, {1, w.sendMaximal}, {waitingCalls, w.wait}, {watches, w.watch}, {4, w.query}} {
			cc, err := w.dial(ctx, address)
			if err != nil {
				return err
			}
			for range bug.copies {
				loops.Go(func() {
					for ctx.Err() == nil {
						bug.do(ctx, cc)
					}
				})
			}
		}
	}
	<-ctx.Done()
	return nil
}

// dial returns a connection that lasts until ctx is done.
func (w *Worker) dial(ctx context.Context, address string) (*grpc.ClientConn, error) {
	cc, err := grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(w.Credentials), grpc.WithNoProxy())
	if err == nil {
		context.AfterFunc(ctx, func() { _ = cc.Close() })
	}
	return cc, err
}

// createGroup creates the largest group, and registers the worker of ignoreOrders before the storm can crowd it out.
func (w *Worker) createGroup(ctx context.Context) error {
	cc, err := w.dial(ctx, w.Addresses[0])
	if err != nil {
		return err
	}
	_, err = weirv1.NewGroupsClient(cc).CreateGroup(ctx, &weirv1.CreateGroupRequest{Header: header(), Name: w.Group, Count: 10_000})
	if err != nil {
		return fmt.Errorf("create group %s: %w", w.Group, err)
	}
	w.hello, err = w.join(ctx, cc)
	return err
}

func header() *weirv1.RequestHeader { return &weirv1.RequestHeader{RequestId: rand.Text()} }

func (w *Worker) join(ctx context.Context, cc *grpc.ClientConn) (*weirv1.Hello, error) {
	node := w.Group + "/" + rand.Text()
	resp, err := weirv1.NewNodeSessionClient(cc).Register(ctx, &weirv1.RegisterRequest{
		Header: header(), Node: node, Group: w.Group, LeaseMs: 30_000, ClockClass: 1, Protocol: 1, Address: strings.Repeat("a", 128),
	})
	return &weirv1.Hello{Cluster: resp.GetCluster(), Node: node, Incarnation: resp.GetIncarnation(), Protocol: 1}, err
}

// register abandons each worker at once, so that it has to expire.
func (w *Worker) register(ctx context.Context, cc *grpc.ClientConn) {
	switch _, err := w.join(ctx, cc); {
	case err == nil:
		w.registered.Add(1)
	case status.Code(err) == codes.ResourceExhausted:
		w.rationed.Add(1)
	}
}

// ignoreOrders keeps a lease without ever reporting on a shard. A follower rejects the session at once.
func (w *Worker) ignoreOrders(ctx context.Context, cc *grpc.ClientConn) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := weirv1.NewNodeSessionClient(cc).Session(ctx)
	if err != nil {
		return
	}
	_ = stream.Send(&weirv1.SessionRequest{Message: &weirv1.SessionRequest_Hello{Hello: w.hello}})
	var acked atomic.Uint64
	go func() {
		defer cancel()
		for m, err := stream.Recv(); err == nil; m, err = stream.Recv() {
			acked.Store(max(acked.Load(), m.GetAck().GetSeq()))
			w.ignoredOrders.Add(int64(len(m.GetOrders().GetOrders())))
		}
	}()
	for ctx.Err() == nil {
		beat := &weirv1.Heartbeat{Seq: w.seq.Add(1), GateOpen: true, NewestAck: acked.Load()}
		_ = stream.Send(&weirv1.SessionRequest{Message: &weirv1.SessionRequest_Heartbeat{Heartbeat: beat}})
		sleep.For(ctx, 250*time.Millisecond)
	}
}

// sendMaximal sends the longest name, the longest list, and a list that is just within its limit.
func (w *Worker) sendMaximal(ctx context.Context, cc *grpc.ClientConn) {
	const stopped = 4
	element := protowire.AppendBytes(protowire.AppendTag(nil, stopped, protowire.BytesType), nil)
	for _, size := range [][2]int{{largest, 0}, {1, largest / 2}, {1, 249_000}} {
		req := &weirv1.GoodbyeRequest{Header: header(), Node: w.Group + "/" + strings.Repeat("x", size[0]), Incarnation: 1}
		req.ProtoReflect().SetUnknown(bytes.Repeat(element, size[1]))
		if _, err := weirv1.NewNodeSessionClient(cc).Goodbye(ctx, req); status.Code(err) == codes.InvalidArgument {
			w.oversized.Add(1)
		}
	}
}

// wait reads at an index that the log will never reach.
func (w *Worker) wait(ctx context.Context, cc *grpc.ClientConn) {
	_, err := weirv1.NewGroupsClient(cc).GetGroup(ctx, &weirv1.GetGroupRequest{Name: w.Group, Read: &weirv1.ReadOptions{MinIndex: 1 << 40}})
	if status.Code(err) == codes.ResourceExhausted {
		w.turnedAway.Add(1)
	}
	sleep.For(ctx, 20*time.Second) // the calls come in waves, between which the group's other calls get through
}

// watch opens a watch, and never reads from it.
func (w *Worker) watch(ctx context.Context, cc *grpc.ClientConn) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	if _, err := weirv1.NewGroupsClient(cc).WatchOwners(ctx, &weirv1.WatchOwnersRequest{Group: w.Group}); err == nil {
		w.watching.Add(1)
	}
	<-ctx.Done()
}

// query asks for the most expensive response that a worker can get.
func (w *Worker) query(ctx context.Context, cc *grpc.ClientConn) {
	_, _ = weirv1.NewGroupsClient(cc).ListShards(ctx, &weirv1.ListShardsRequest{Group: w.Group, PageSize: 5000})
}
