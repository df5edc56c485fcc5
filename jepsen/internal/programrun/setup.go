package programrun

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/hosts"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// setUp returns when every shard runs, and no job is late. The run's time starts then.
func (r *run) setUp(ctx context.Context) (err error) {
	r.log.Print(r.program)
	if r.store, err = startStore(ctx, r.program, r.onClose); err != nil {
		return err
	}
	if err := errors.Join(replaceFile(r.path(lagsFile), []byte("{}")), r.startServers(ctx)); err != nil {
		return err
	}
	if err := r.createGroup(ctx); err != nil {
		return err
	}
	if r.workers, err = startWorkers(ctx, r); err != nil {
		return err
	}
	err = sleep.Until(ctx, time.Minute, func() error {
		g, err := r.observer.Group(ctx, group, nil)
		if err == nil && (g.GetHealth() != "ok" || int(g.GetRunning()) != r.size()) {
			return fmt.Errorf("the group has not started: %v", g)
		}
		return err
	})
	if err == nil && r.program.Has("failover") {
		err = r.store.pair.Follow(ctx)
	}
	if err == nil && r.program.Has("every") && !r.program.Has("midnight") {
		err = sleep.Until(ctx, time.Minute, func() error { return r.checkJobsAreOnTime(ctx) })
	}
	r.begin(r.keys())
	r.log.Print("the run begins")
	return err
}

// checkJobsAreOnTime keeps the periods that have ended during the setup from counting against the run.
func (r *run) checkJobsAreOnTime(ctx context.Context) error {
	newest, err := r.store.progress(ctx)
	for key := 0; err == nil && key < r.size(); key++ {
		if time.Since(time.UnixMilli(newest[work{checker.PeriodSource, key}])) > r.longestPeriod()+sampleInterval {
			return fmt.Errorf("the job of key %d is late", key)
		}
	}
	return err
}

// size is the number of shards at the start.
func (r *run) size() int {
	if r.program.Has("many") {
		return 24
	}
	return 8
}

// keys is the number of tenants at the start.
func (r *run) keys() int {
	if r.program.Has("named") {
		return r.size()
	}
	return checker.ProgramKeys
}

func (r *run) startServers(ctx context.Context) (err error) {
	config := cluster.Config{
		Dir: r.Dir, Binary: r.Binary, Servers: 3, Agents: 3, Profile: "fast", Group: group, SnapshotThreshold: 1000, SnapshotInterval: time.Second,
		Env:    []string{"WEIR_LOCK_DIR=" + r.Dir},
		Worker: func(name string) []string { return []string{"/bin/sh", name + ".sh"} }, // which a deploy rewrites
	}
	if r.net, err = hosts.New(config.Names(), []uint16{cluster.RaftPort, cluster.GRPCPort}, 1); err != nil {
		return err
	}
	r.onClose(r.net.Close)
	config.Hosts = r.net
	if r.cluster, err = cluster.New(config); err != nil {
		return err
	}
	r.onClose(func() error {
		for _, p := range r.cluster.Processes() {
			_, _ = p.Kill() // it may already be down
		}
		return nil
	})
	for _, server := range r.cluster.Servers {
		err = errors.Join(err, server.Start())
	}
	var observerErr, clientErr error
	r.observer, observerErr = r.newClient(new(atomic.Bool))
	r.client, clientErr = r.newClient(&r.store.relay.losesResponses)
	if err := errors.Join(err, observerErr, clientErr); err != nil {
		return err
	}
	return sleep.Until(ctx, time.Minute, func() error {
		status, err := r.observer.Status(ctx, false, nil)
		if err == nil && status.GetLevel() == 1 {
			return errors.New("the new cluster has not raised its feature level")
		}
		return err
	})
}

// newClient connects from an address that no partition affects.
func (r *run) newClient(losesResponses *atomic.Bool) (*client.Client, error) {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(r.net.Address(hosts.Control))}, Timeout: time.Second}
	c, err := client.New(client.Config{Addresses: r.cluster.Addresses(), Dial: func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := dialer.DialContext(ctx, "tcp", address)
		return &lossyConn{Conn: conn, loses: losesResponses, oneIn: 5}, err
	}})
	if err == nil {
		r.onClose(func() error {
			c.Close()
			return nil
		})
	}
	return c, err
}

// longResponse is the size in bytes from which a read is taken for one of the many parts of a response.
const longResponse = 4096

// lossyConn breaks at random, just when a response has arrived. If each part counted, a bulk action would hardly ever succeed.
type lossyConn struct {
	net.Conn
	loses *atomic.Bool
	oneIn int
}

func (c *lossyConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if isShort := n > 0 && n < longResponse; isShort && c.loses.Load() && rand.IntN(c.oneIn) == 0 {
		return 0, errors.Join(net.ErrClosed, c.Close())
	}
	return n, err
}

func (r *run) createGroup(ctx context.Context) error {
	policy, err := r.observer.Policy(ctx, nil)
	if err != nil {
		return err
	}
	// A run is shorter than the default time after which a shard's failures are forgotten. The limit of a drain has the same ratio to
	// the shards as the default has in a large group.
	policy.HealthyMs, policy.DrainAtOnce = 3000, 2
	if r.program.Has("impatient") {
		policy.BarrierDeadlineMs = 3000
	}
	if _, err := r.observer.SetPolicy(ctx, &weirv1.SetPolicyRequest{Policy: policy}); err != nil {
		return err
	}
	request := &weirv1.CreateGroupRequest{Name: group, Count: uint32(r.size())}
	if r.program.Has("named") {
		request.Count = 0
		for key := range r.size() {
			request.Shards = append(request.Shards, strconv.Itoa(key))
		}
	}
	_, err = r.observer.CreateGroup(ctx, request)
	return err
}
