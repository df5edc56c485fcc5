package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/caller"
	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/evidence"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/hosts"
)

// harness holds a cluster and the clients, recorder and summary that every run needs.
type harness struct {
	options  *Options
	summary  *Summary
	cluster  *cluster.Cluster
	recorder *history.Recorder
	admin    *client.Client
	servers  []caller.Server
	config   cluster.Config
	// closers release connections and databases after the cluster has stopped.
	closers []func() error
	// idle is a Go client that makes no call between aging and the end of the run.
	idle *client.Client
	// control dials from an address that network faults do not affect.
	control net.Dialer
}

// stopTimeout bounds a graceful shutdown.
const stopTimeout = 20 * time.Second

func defaultCluster() cluster.Config { return cluster.Config{Servers: 3, Agents: 3} }

// newHarness builds the program, starts the cluster and waits until it serves.
func newHarness(ctx context.Context, o *Options, name string, tune func(*cluster.Config)) (*harness, error) {
	return startHarness(ctx, o, name, func(cfg *cluster.Config) error {
		if tune != nil {
			tune(cfg)
		}
		return nil
	})
}

// startHarness is newHarness with a configuration step that can fail.
func startHarness(ctx context.Context, o *Options, name string, configure func(*cluster.Config) error) (*harness, error) {
	dir, binary, err := o.folder(ctx, name)
	if err != nil {
		return nil, err
	}
	b := &harness{options: o, summary: &Summary{
		Run: name, Seed: o.Seed, Folder: dir, Rerun: cmp.Or(o.rerun, o.Rerun(name)),
	}}
	o.printf("%s: seed %d, directory %s", name, o.Seed, dir)
	cfg := defaultCluster()
	cfg.Dir, cfg.Binary = dir, binary
	if err := configure(&cfg); err != nil {
		return nil, err
	}
	b.config = cfg
	b.recorder, err = history.NewRecorder(filepath.Join(dir, "history.jsonl"))
	if err != nil {
		return nil, err
	}
	b.cluster, err = cluster.New(cfg)
	if err != nil {
		return nil, err
	}
	for i, address := range b.cluster.Addresses() {
		b.servers = append(b.servers, caller.Server{ID: b.cluster.Servers[i].Name, Address: address})
	}
	if cfg.Hosts != nil {
		b.control.LocalAddr = &net.TCPAddr{IP: net.ParseIP(cfg.Hosts.Address(hosts.Control))}
	}
	b.admin, err = b.newClient("jepsen-admin")
	if err != nil {
		return nil, errors.Join(err, b.close())
	}
	if err := b.cluster.Start(); err != nil {
		return nil, errors.Join(err, b.close())
	}
	if err := b.awaitServing(ctx, 60*time.Second); err != nil {
		return nil, errors.Join(err, b.close())
	}
	return b, nil
}

// newClient returns a Go client that no network fault reaches.
func (b *harness) newClient(by string) (*client.Client, error) {
	c, err := client.New(client.Config{Addresses: b.cluster.Addresses(), By: by, Dial: b.dialControl, Credentials: b.cluster.Credentials()})
	if err == nil {
		b.onClose(func() error {
			c.Close()
			return nil
		})
	}
	return c, err
}

// onClose registers a function for the end of the run. The last one registered runs first.
func (b *harness) onClose(release func() error) { b.closers = append(b.closers, release) }

// resolving makes a dialer follow servers to their current addresses.
func (b *harness) resolving(d *net.Dialer) func(ctx context.Context, network, address string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		address, err := b.cluster.Resolve(address)
		if err != nil {
			return nil, err
		}
		return d.DialContext(ctx, network, address)
	}
}

func (b *harness) dialControl(ctx context.Context, address string) (net.Conn, error) {
	return b.resolving(&b.control)(ctx, "tcp", address)
}

// controlLinks connects to all servers and spares, unaffected by network faults.
func (b *harness) controlLinks() (*caller.Links, error) {
	var servers []caller.Server
	for _, p := range b.cluster.Machines() {
		servers = append(servers, caller.Server{ID: p.Name, Address: b.cluster.Address(p)})
	}
	l, err := caller.DialWith(servers, b.cluster.Credentials(), b.resolving(&b.control))
	if err != nil {
		return nil, err
	}
	b.onClose(l.Close)
	return l, nil
}

// dial makes the connections of one more client.
func (b *harness) dial() (*caller.Links, error) {
	l, err := caller.DialWith(b.servers, b.cluster.Credentials(), b.resolving(&net.Dialer{}))
	if err != nil {
		return nil, err
	}
	b.onClose(l.Close)
	return l, nil
}

// awaitServing waits until a leader serves and every agent is registered and live.
func (b *harness) awaitServing(ctx context.Context, bound time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, bound)
	defer cancel()
	for {
		live, err := b.liveNodes(ctx)
		if err == nil && live == len(b.cluster.Agents) {
			return nil
		}
		if crashed := b.cluster.Crashed(); len(crashed) > 0 {
			return fmt.Errorf("start the cluster: %s", crashed[0])
		}
		select {
		case <-ctx.Done():
			return errors.Join(fmt.Errorf("after %v, %d of %d agents are live", bound, live, len(b.cluster.Agents)), err)
		case <-time.After(100 * time.Millisecond):
		}
	}
}

func (b *harness) liveNodes(ctx context.Context) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	nodes, err := b.admin.Nodes(ctx, nil)
	live := 0
	for _, n := range nodes {
		if n.GetStatus() == weirv1.NodeStatus_NODE_STATUS_LIVE {
			live++
		}
	}
	return live, err
}

// path names a file of the run.
func (b *harness) path(name string) string { return filepath.Join(b.summary.Folder, name) }

// sinkURI names a SQLite file of the run with a ledger.
func (b *harness) sinkURI(name string) string { return "sqlite:" + b.path(name) + "?ledger=true" }

// sourceURI names a growing change log of the run.
func (b *harness) sourceURI(name string) string { return "wal2json:" + b.path(name) + "?follow=true" }

// ledgers reads the agent ledgers. They are complete only after the cluster has stopped.
func (b *harness) ledgers() (*evidence.Agents, error) {
	var paths []string
	for _, a := range b.cluster.Agents {
		paths = append(paths, b.cluster.Ledger(a.Name))
	}
	return evidence.ReadLedgers(paths)
}

// lives returns the incarnations of all processes.
func (b *harness) lives() []cluster.Life {
	var all []cluster.Life
	for _, p := range b.cluster.WithSpares() {
		all = append(all, p.Lives()...)
	}
	return all
}

// stop shuts the cluster down gracefully. Timeouts and earlier crashes are violations.
func (b *harness) stop() {
	for _, name := range b.cluster.Stop(stopTimeout) {
		b.summary.violate("%s did not stop within %v of SIGTERM", name, stopTimeout)
	}
	for _, text := range b.cluster.Crashed() {
		b.summary.violate("%s", text)
	}
}

// close releases all resources. It is safe in any state.
func (b *harness) close() error {
	var errs []error
	if b.cluster != nil {
		b.cluster.Stop(2 * time.Second)
	}
	for _, release := range slices.Backward(b.closers) {
		errs = append(errs, release())
	}
	b.closers = nil
	return errors.Join(errs...)
}

// remove deletes the built binary from the run directory to save space.
func (b *harness) remove() {
	if b.options.Binary == "" {
		_ = os.Remove(b.path("weir")) // best-effort cleanup
	}
}
