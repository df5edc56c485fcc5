package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/weir-project/weir/bench/internal/results"
)

// etcdValue is about the size of an encoded dispatcher or operator.
var etcdValue = strings.Repeat("x", 128)

// etcdCluster is a running etcd cluster with connections to its leader.
type etcdCluster struct {
	*cluster
	clients []*clientv3.Client
	tls     *tls.Config // nil for plaintext
}

// withEtcd runs use on a new cluster. Its settings are the defaults, except that transactions may be larger.
func (b *bench) withEtcd(ctx context.Context, use func(*etcdCluster) error) error {
	c, err := b.newCluster(results.Baseline)
	if err != nil {
		return err
	}
	scheme := "http://"
	if b.shape.tls {
		scheme = "https://"
	}
	var peers []string
	for i := range servers {
		peers = append(peers, fmt.Sprintf("s%d=%s", i, scheme+b.address(i, 1)))
	}
	for i := range servers {
		id, clients, peer := fmt.Sprintf("s%d", i), scheme+c.addresses[i], scheme+b.address(i, 1)
		c.commands = append(c.commands, []string{
			b.etcd, "--name", id, "--data-dir", filepath.Join(c.dir, id), "--initial-cluster", strings.Join(peers, ","),
			"--listen-client-urls", clients, "--advertise-client-urls", clients, "--listen-peer-urls", peer,
			"--initial-advertise-peer-urls", peer, "--log-level", "error", "--max-txn-ops", "2000",
		})
	}
	e := &etcdCluster{cluster: c}
	if b.shape.tls {
		if err := e.secure(); err != nil {
			return err
		}
	}
	defer e.close()
	return c.run(ctx, func() error {
		if err := retry(ctx, "find the leader", e.findLeader); err != nil {
			return err
		}
		for range connections {
			client, err := e.dial(c.addresses[c.leader])
			if err != nil {
				return err
			}
			e.clients = append(e.clients, client)
		}
		return use(e)
	})
}

func (e *etcdCluster) dial(addresses ...string) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{Endpoints: addresses, TLS: e.tls, Logger: zap.NewNop(), DialOptions: windows()})
}

func (e *etcdCluster) close() {
	for _, client := range e.clients {
		_ = client.Close()
	}
}

func (e *etcdCluster) findLeader(ctx context.Context) error {
	client, err := e.dial(e.addresses...)
	if err != nil {
		return err
	}
	defer client.Close() //nolint:errcheck // nothing was written
	e.leader = slices.IndexFunc(e.addresses, func(address string) bool {
		status, err := client.Status(ctx, address)
		return err == nil && status.Leader == status.Header.GetMemberId()
	})
	if e.leader < 0 {
		return errors.New("no server leads")
	}
	return nil
}

func (e *etcdCluster) client(client int) *clientv3.Client { return e.clients[client%connections] }

func etcdKey(i int) string { return fmt.Sprintf("/dispatcher/%07d", i) }

// put writes the keys 0 to n-1.
func (e *etcdCluster) put(ctx context.Context, n int) error {
	const perTransaction = 1000
	for first := 0; first < n; first += perTransaction {
		var puts []clientv3.Op
		for i := first; i < min(n, first+perTransaction); i++ {
			puts = append(puts, clientv3.OpPut(etcdKey(i), etcdValue))
		}
		if _, err := e.client(0).Txn(ctx).Then(puts...).Commit(); err != nil {
			return err
		}
	}
	return nil
}

// compareAndSet returns a call that does the work of batch admissions in one transaction: for each it compares a dispatcher's
// revision, and writes the dispatcher and an operator. Each client cycles through its own keys, so that no comparison fails.
func (e *etcdCluster) compareAndSet(ctx context.Context, clients, batch int) func(client int) error {
	const cycle = 100
	turns, revisions := make([]int, clients), make([][cycle]int64, clients)
	return func(client int) error {
		turn := turns[client] % cycle
		turns[client]++
		conditions, puts := make([]clientv3.Cmp, batch), make([]clientv3.Op, 0, 2*batch)
		for i := range batch {
			key := fmt.Sprintf("/%d/%d/%03d/%02d/%03d", clients, batch, client, turn, i)
			conditions[i] = clientv3.Compare(clientv3.ModRevision(key), "=", revisions[client][turn])
			puts = append(puts, clientv3.OpPut(key, etcdValue), clientv3.OpPut(key+"/operator", etcdValue))
		}
		r, err := e.client(client).Txn(ctx).If(conditions...).Then(puts...).Commit()
		if err != nil {
			return err
		}
		if !r.Succeeded {
			return errors.New("a comparison failed")
		}
		revisions[client][turn] = r.Header.GetRevision()
		return nil
	}
}
