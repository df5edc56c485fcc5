// Package shardstest runs a Weir cluster inside a test, so that the test can move a shard or cut a lease under its own handler.
//
// The cluster has Weir's real state machine, scheduler, leases and API. Its log and its connections are in memory. It does not balance,
// so a shard stays with its worker until the test moves it, or the shard or the worker stops.
//
//	cluster := shardstest.New(t)
//	config := shards.Config{Group: "outbox", Count: 4}
//	a := cluster.Start(config, relay)
//	b := cluster.Start(config, relay)
//	cluster.Move("0", b)
//	b.CutLease()
//	if cluster.Owner("outbox", "0") != a { ... }
//
// Inside [testing/synctest.Test], leases and backoffs take no real time. Each cluster has its own id, so give each its own database.
// The methods fail the test if their result does not occur within a minute, and must be called from the test's goroutine.
package shardstest

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc/test/bufconn"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/testing/memlog"
	"github.com/weir-project/weir/leader"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/internal/worker"
)

const (
	defaultLease = 2 * time.Second
	waitLimit    = time.Minute
)

// Cluster is a cluster that lasts until its test ends.
type Cluster struct {
	t        testing.TB
	clock    clock.Clock
	log      *memlog.Log
	listener *bufconn.Listener
	network  link // of all workers and routers
	leader   *leader.Leader
	api      *client.Client
	workers  map[fsm.NodeName]*Worker

	schedules worker.TestClock
}

// New starts a cluster without groups.
func New(t testing.TB) *Cluster {
	t.Helper()
	clk := testClock{clock.Wall()}
	c := &Cluster{t: t, clock: clk, log: memlog.New(clk), listener: bufconn.Listen(1 << 16), workers: map[fsm.NodeName]*Worker{}}
	c.serve()
	var err error
	c.api, err = client.New(client.Config{Addresses: []string{serverAddress}, Dial: c.dial, By: "shardstest"})
	c.must(err)
	t.Cleanup(c.api.Close)
	return c
}

// Client returns a client for everything else that a cluster can do, such as draining a worker or pausing a group.
func (c *Cluster) Client() *client.Client { return c.api }

// Config connects a configuration to the cluster, for [shards.NewRouter] or for code that calls [shards.Run] itself. It also changes
// three defaults: the lease is 2 s, warnings go to the test's log, and a hung handler fails the test instead of exiting.
// To test the handover that precedes the exit, set a Process with an Exit function.
func (c *Cluster) Config(config shards.Config) shards.Config {
	config.Servers, config.Dial, config.TLS = []string{serverAddress}, c.dialAsWorker, shards.TLSFiles{}
	config.Clock = workerClock{c.clock, &c.schedules}
	config.Lease = cmp.Or(config.Lease, defaultLease+config.MaxWrite)
	if config.Logger == nil {
		config.Logger = hclog.New(&hclog.LoggerOptions{Output: c.t.Output(), Level: hclog.Warn})
	}
	if config.Abort == nil && (config.Process == nil || config.Process.Exit == nil) {
		config.Abort = func(err error) { c.t.Errorf("shardstest: %v", err) }
	}
	return config
}

// CreateGroup creates a group of named shards. A group with a count is created by its first worker.
func (c *Cluster) CreateGroup(group string, names ...string) {
	c.t.Helper()
	_, err := c.api.CreateGroup(c.t.Context(), &weirv1.CreateGroupRequest{Name: group, Shards: names})
	c.must(err)
}

// Owner waits until a shard is running, and returns its worker, or nil if that was not created by [Cluster.Start].
func (c *Cluster) Owner(group, shard string) *Worker {
	c.t.Helper()
	_, node := c.awaitRunning(group, shard)
	return c.workers[node]
}

// Move moves a shard of the worker's group to that worker, unless it is there already. It returns when the old handler has returned
// and the new one has been started.
func (c *Cluster) Move(shard string, to *Worker) {
	c.t.Helper()
	id, from := c.awaitRunning(to.group, shard)
	if from == to.node {
		return
	}
	move := c.beginMove(id, from, to)
	c.await("the move of shard "+shard+" to end", func(view *fsm.View) bool {
		row, _ := view.Dispatcher(id)
		return row.Slot != move
	})
	if _, node := c.awaitRunning(to.group, shard); node != to.node {
		c.t.Fatalf("shardstest: shard %q has failed on %s, and runs on %s", shard, to.node, node)
	}
}

// BeginMove begins a move without waiting for it, so that the test can act while the destination warms up. The function that it returns
// cancels the move.
func (c *Cluster) BeginMove(shard string, to *Worker) (cancel func()) {
	c.t.Helper()
	id, from := c.awaitRunning(to.group, shard)
	move := c.beginMove(id, from, to)
	return func() { c.apply(&fsm.CancelOperator{Op: move}) }
}

func (c *Cluster) beginMove(id fsm.DispatcherID, from fsm.NodeName, to *Worker) fsm.OpID {
	c.t.Helper()
	return c.apply(&fsm.AdmitOperator{Op: fsm.OpMove, Dispatcher: id, From: from, To: to.node}).Facts.Operator
}

// Resize changes a group's count, and waits until all its new shards run. Its workers need Config.Resizable.
func (c *Cluster) Resize(group string, count int) {
	c.t.Helper()
	c.BeginResize(group, count)
	c.awaitShards(group)
}

// BeginResize begins a resize without waiting for it, so that the test can act while the new shards warm up.
func (c *Cluster) BeginResize(group string, count int) {
	c.t.Helper()
	c.apply(&fsm.ResizeGroup{Name: group, Count: uint32(count)})
}

// Reshard replaces some running shards by those of another count that have the same keys, and waits until all shards run. In a group of
// 4, Reshard(group, 8, "1") splits shard 1 into 1 and 5, and Reshard(group, 2, "1", "3") merges those two into 1.
func (c *Cluster) Reshard(group string, count int, names ...string) {
	c.t.Helper()
	command := &fsm.Reshard{Count: uint32(count)}
	for _, name := range names {
		id, _ := c.awaitRunning(group, name)
		command.Sources = append(command.Sources, id)
	}
	id := c.apply(command).Facts.Operator
	c.awaitShards(group)
	if op, _ := c.log.View().Operator(id); op.Result != fsm.OpDone {
		c.t.Fatalf("shardstest: the %s has ended as %s: %s", op.Kind, op.Result, op.Reason)
	}
}

func (c *Cluster) awaitShards(group string) {
	c.t.Helper()
	c.await("the shards of group "+group+" to be replaced and run", func(view *fsm.View) bool {
		g, _ := view.Group(group)
		for _, row := range view.Shards(g.ID) {
			if row.Phase != fsm.Running || row.Slot != 0 {
				return false
			}
		}
		return g.Resizing.Left == 0
	})
}

func (c *Cluster) awaitRunning(group, shard string) (id fsm.DispatcherID, node fsm.NodeName) {
	c.t.Helper()
	c.await(fmt.Sprintf("shard %q of group %s to run", shard, group), func(view *fsm.View) bool {
		g, _ := view.Group(group)
		_, row, exists := view.Shard(g, shard)
		owner, _ := view.NodeOf(row.Incarnation)
		id, node = row.ID, owner.Name
		return exists && row.Phase == fsm.Running
	})
	return id, node
}

// await tests the condition after each log entry, and so at least once per tick.
func (c *Cluster) await(what string, done func(*fsm.View) bool) {
	c.t.Helper()
	late := clock.SystemTimers{}.NewTimer(waitLimit)
	defer late.Stop()
	for changed := c.log.Changed(); !done(c.log.View()); changed = c.log.Changed() {
		select {
		case <-changed:
		case <-late.C():
			c.t.Fatalf("shardstest: waited %v for %s", waitLimit, what)
		}
	}
}

func (c *Cluster) dial(ctx context.Context, _ string) (net.Conn, error) {
	return c.listener.DialContext(ctx)
}

func (c *Cluster) dialAsWorker(ctx context.Context, address string) (net.Conn, error) {
	return c.network.admit(c.dial(ctx, address))
}

func (c *Cluster) apply(command fsm.Command) fsm.Verdict {
	c.t.Helper()
	v := c.log.Do(command)
	if !v.OK() {
		c.t.Fatalf("shardstest: %s", v.Sentence())
	}
	return v
}

func (c *Cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatalf("shardstest: %v", err)
	}
}
