package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/bench/internal/results"
	"github.com/weir-project/weir/internal/base/identity"
)

// weirCluster is a running Weir cluster with connections to its leader.
type weirCluster struct {
	*cluster
	admin    *client.Client
	conns    []*grpc.ClientConn
	logTime  atomic.Uint64
	requests atomic.Uint64
}

// withWeir runs use on a new cluster. flags are further flags for the servers.
func (b *bench) withWeir(ctx context.Context, flags []string, use func(*weirCluster) error) error {
	c, err := b.newCluster(results.Weir)
	if err != nil {
		return err
	}
	var peers []string
	for i := range servers {
		peers = append(peers, fmt.Sprintf("s%d=%s=%s", i, b.address(i, 1), c.addresses[i]))
	}
	for i := range servers {
		id := fmt.Sprintf("s%d", i)
		command := []string{b.weir, "server", "--id", id, "--data", filepath.Join(c.dir, id), "--peer", strings.Join(peers, ",")}
		if own := c.certificate(id, identity.Server); b.shape.tls {
			command = append(command, "--tls-ca", own.CA, "--tls-cert", own.Cert, "--tls-key", own.Key)
		} else {
			command = append(command, "--plaintext")
		}
		if b.profiles {
			command = append(command, "--metrics", b.address(i, 2))
		}
		c.commands = append(c.commands, slices.Concat(command, flags, b.weirFlags))
	}
	w := &weirCluster{cluster: c}
	w.admin, err = client.New(client.Config{Addresses: c.addresses, By: "bench", TLS: client.TLSFiles(c.certificate("bench", identity.Operator))})
	if err != nil {
		return err
	}
	defer w.close()
	return c.run(ctx, func() error {
		if err := retry(ctx, "find the leader", w.findLeader); err != nil {
			return err
		}
		for range connections {
			conn, err := dial(c.addresses[c.leader])
			if err != nil {
				return err
			}
			w.conns = append(w.conns, conn)
		}
		return use(w)
	})
}

func dial(address string) (*grpc.ClientConn, error) {
	return grpc.NewClient(address, append(windows(), grpc.WithTransportCredentials(insecure.NewCredentials()))...)
}

// windows fixes gRPC's flow-control windows for the clients of both systems. Otherwise gRPC would send pings to estimate them.
func windows() []grpc.DialOption {
	return []grpc.DialOption{grpc.WithStaticStreamWindowSize(1 << 20), grpc.WithStaticConnWindowSize(4 << 20)}
}

func (w *weirCluster) close() {
	w.admin.Close()
	for _, conn := range w.conns {
		_ = conn.Close()
	}
}

func (w *weirCluster) findLeader(ctx context.Context) error {
	status, err := w.admin.Status(ctx, false, nil)
	if err != nil {
		return err
	}
	w.learn(status.GetHeader())
	w.leader = slices.Index(w.addresses, status.GetLeaderAddress())
	if w.leader < 0 {
		return errors.New("the leader has not announced its address")
	}
	return nil
}

func (w *weirCluster) conn(client int) *grpc.ClientConn { return w.conns[client%connections] }

// header returns a header with a new request id, which is as long as a UUID.
func (w *weirCluster) header() *weirv1.RequestHeader {
	id := "00000000-0000-0000-" + strconv.FormatUint(1e16+w.requests.Add(1), 10)
	return &weirv1.RequestHeader{RequestId: id, RequestTimeMs: w.logTime.Load(), By: "bench"}
}

func (w *weirCluster) learn(h *weirv1.ResponseHeader) { w.logTime.Store(h.GetLogTimeMs()) }

// addChangefeed creates a changefeed with n dispatchers and 16-byte keys. It names no real source or sink.
func (w *weirCluster) addChangefeed(ctx context.Context, name string, n int, paused bool) error {
	const spansPerTable = 5000
	_, err := w.admin.CreateChangefeed(ctx, &weirv1.CreateChangefeedRequest{
		Name: name, Source: "wal2json:/nowhere", Sink: "sqlite:/nowhere-" + name, SinkFenced: true, Start: &weirv1.Position{Ts: 1},
	})
	if err == nil && paused {
		_, err = w.admin.PauseChangefeed(ctx, name)
	}
	for t := 0; err == nil && t*spansPerTable < n; t++ {
		table := &weirv1.TableSpec{Schema: "public", Name: fmt.Sprintf("t%06d", t)}
		for k := 1; k < min(spansPerTable, n-t*spansPerTable); k++ {
			table.SplitKeys = append(table.SplitKeys, fmt.Appendf(nil, "%08d-%07d", k, t))
		}
		_, err = w.admin.AddTables(ctx, &weirv1.AddTablesRequest{Changefeed: name, Tables: []*weirv1.TableSpec{table}})
	}
	return err
}

// dispatchers lists the dispatchers of a changefeed's tables.
func (w *weirCluster) dispatchers(ctx context.Context, changefeed string) (all []*weirv1.Dispatcher, _ error) {
	for d, err := range w.admin.Dispatchers(ctx, &weirv1.ListDispatchersRequest{Changefeed: changefeed, PageSize: 10000}) {
		if err != nil {
			return nil, err
		}
		if !d.GetTrigger() {
			all = append(all, d)
		}
	}
	return all, w.findLeader(ctx)
}

// pausedDispatchers creates n dispatchers that no node runs, and returns their ids.
func (w *weirCluster) pausedDispatchers(ctx context.Context, n int) ([]uint64, error) {
	if err := w.addChangefeed(ctx, "paused", n, true); err != nil {
		return nil, err
	}
	all, err := w.dispatchers(ctx, "paused")
	ids := make([]uint64, len(all))
	for i, d := range all {
		ids[i] = d.GetId()
	}
	return ids, err
}

func (w *weirCluster) admit(ctx context.Context, client int, operator *weirv1.OperatorSpec) error {
	r, err := weirv1.NewOperatorsClient(w.conn(client)).AdmitOperator(ctx, &weirv1.AdmitOperatorRequest{Header: w.header(), Operator: operator})
	if err == nil {
		w.learn(r.GetHeader())
	}
	return err
}
