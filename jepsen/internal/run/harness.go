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
	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/caller"
	"github.com/weir-project/weir/jepsen/internal/evidence"
	"github.com/weir-project/weir/jepsen/internal/hosts"
	"github.com/weir-project/weir/jepsen/internal/sleep"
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

// startHarness builds the program, starts the cluster and waits until it serves.
func startHarness(ctx context.Context, o *Options, name string, configure func(*cluster.Config) error) (*harness, error) {
	dir, binary, err := o.prepareDir(ctx, name)
	if err != nil {
		return nil, err
	}
	b := &harness{options: o, summary: &Summary{
		Run: name, Seed: o.Seed, Folder: dir, Rerun: cmp.Or(o.rerun, o.Rerun(name)),
	}}
	o.printf("%s: seed %d, directory %s", name, o.Seed, dir)
	cfg := cluster.Config{Dir: dir, Binary: binary, Servers: 3, Agents: 3}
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
	if err := b.start(ctx); err != nil {
		return nil, errors.Join(err, b.close())
	}
	if err := b.awaitServing(ctx, 60*time.Second); err != nil {
		return nil, errors.Join(err, b.close())
	}
	return b, nil
}

// start starts all processes. The workers of a group start only when the new cluster has raised its feature level, which they need.
func (h *harness) start(ctx context.Context) error {
	if h.config.Group == "" {
		return h.cluster.Start()
	}
	for _, server := range h.cluster.Servers {
		if err := server.Start(); err != nil {
			return err
		}
	}
	err := sleep.Until(ctx, time.Minute, func() error {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		status, err := h.admin.Status(ctx, false, nil)
		if status.GetLevel() == 1 {
			return errors.New("the feature level is still 1")
		}
		return err
	})
	if err != nil {
		return err
	}
	return h.cluster.Start()
}

// newClient returns a Go client that no network fault reaches.
func (h *harness) newClient(by string) (*client.Client, error) {
	c, err := client.New(client.Config{Addresses: h.cluster.Addresses(), By: by, Dial: h.dialControl, Credentials: h.cluster.Credentials()})
	if err == nil {
		h.onClose(func() error {
			c.Close()
			return nil
		})
	}
	return c, err
}

// onClose registers a function for the end of the run. The last one registered runs first.
func (h *harness) onClose(release func() error) { h.closers = append(h.closers, release) }

// resolving makes a dialer follow servers to their current addresses.
func (h *harness) resolving(d *net.Dialer) func(ctx context.Context, network, address string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		address, err := h.cluster.Resolve(address)
		if err != nil {
			return nil, err
		}
		return d.DialContext(ctx, network, address)
	}
}

func (h *harness) dialControl(ctx context.Context, address string) (net.Conn, error) {
	return h.resolving(&h.control)(ctx, "tcp", address)
}

// controlLinks connects to all servers and spares, unaffected by network faults.
func (h *harness) controlLinks() (*caller.Links, error) {
	var servers []caller.Server
	for _, p := range h.cluster.Machines() {
		servers = append(servers, caller.Server{ID: p.Name, Address: h.cluster.Address(p)})
	}
	return h.connect(servers, &h.control)
}

// dial makes the connections of one more client.
func (h *harness) dial() (*caller.Links, error) { return h.connect(h.servers, &net.Dialer{}) }

func (h *harness) connect(servers []caller.Server, d *net.Dialer) (*caller.Links, error) {
	l, err := caller.Dial(servers, h.cluster.Credentials(), h.resolving(d))
	if err == nil {
		h.onClose(l.Close)
	}
	return l, err
}

// awaitServing waits until a leader serves and every agent is registered and live.
func (h *harness) awaitServing(ctx context.Context, bound time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, bound)
	defer cancel()
	for {
		live, err := h.liveNodes(ctx)
		if err == nil && live == len(h.cluster.Agents) {
			return nil
		}
		if crashed := h.cluster.Crashed(); len(crashed) > 0 {
			return fmt.Errorf("start the cluster: %s", crashed[0])
		}
		if !sleep.For(ctx, 100*time.Millisecond) {
			return errors.Join(fmt.Errorf("after %v, %d of %d agents are live", bound, live, len(h.cluster.Agents)), err)
		}
	}
}

func (h *harness) liveNodes(ctx context.Context) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	page, err := weirv1.NewNodesClient(h.admin).ListNodes(ctx, &weirv1.ListNodesRequest{Group: h.config.Group})
	live := 0
	for _, n := range page.GetNodes() {
		if n.GetStatus() == weirv1.NodeStatus_NODE_STATUS_LIVE {
			live++
		}
	}
	return live, err
}

// path names a file of the run.
func (h *harness) path(name string) string { return filepath.Join(h.summary.Folder, name) }

// sinkURI names a SQLite file of the run with a ledger.
func (h *harness) sinkURI(name string) string { return "sqlite:" + h.path(name) + "?ledger=true" }

// sourceURI names a growing change log of the run.
func (h *harness) sourceURI(name string) string { return "wal2json:" + h.path(name) + "?follow=true" }

// ledgers reads the agent ledgers. They are complete only after the cluster has stopped.
func (h *harness) ledgers() (*evidence.Agents, error) {
	var paths []string
	for _, a := range h.cluster.Agents {
		paths = append(paths, h.cluster.Ledger(a.Name))
	}
	return evidence.ReadLedgers(paths)
}

// incarnations returns the incarnations of all processes.
func (h *harness) incarnations() []cluster.Incarnation {
	var all []cluster.Incarnation
	for _, p := range h.cluster.WithSpares() {
		all = append(all, p.Incarnations()...)
	}
	return all
}

// stop shuts the cluster down gracefully. Timeouts and earlier crashes are violations.
func (h *harness) stop() {
	for _, name := range h.cluster.Stop(stopTimeout) {
		h.summary.violate("%s did not stop within %v of SIGTERM", name, stopTimeout)
	}
	for _, text := range h.cluster.Crashed() {
		h.summary.violate("%s", text)
	}
}

// close releases all resources. It is safe in any state.
func (h *harness) close() error {
	h.cluster.Stop(2 * time.Second)
	var errs []error
	for _, release := range slices.Backward(h.closers) {
		errs = append(errs, release())
	}
	h.closers = nil
	return errors.Join(errs...)
}

// removeBinary deletes the built binary from the run directory to save space.
func (h *harness) removeBinary() {
	if h.options.Binary == "" {
		_ = os.Remove(h.path("weir")) // best-effort cleanup
	}
}
