package shards

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/node/noderuntime"
)

// ErrCountMismatch matches the error of a process whose Config.Count differs from its group's count. Such a process would map keys
// to other shards than its peers do.
var ErrCountMismatch = errors.New("SHARD_COUNT_MISMATCH")

const (
	reasonFeatureLevel = "FEATURE_LEVEL"
	// waitForLevel is how long a low feature level is tolerated. A new cluster serves requests before it has raised its level, so
	// workers that start together with their servers would otherwise fail.
	waitForLevel = 15 * time.Second
)

var errNoCheckpoints = advice.Errorf("%s: the worker uses checkpoints, and the servers have none", reasonFeatureLevel).
	Next("upgrade the servers, and run: weir cluster upgrade")

// groupDialer adds the rules of a group to a node's connection. The runtime retries nearly every error, which suits an agent. An
// application should learn that it can never get work, so groupDialer ends the worker after a permanent error. A worker that
// has joined once waits for a rejected certificate to be renewed, because it reloads its files.
type groupDialer struct {
	noderuntime.Dialer

	api     *connection
	proof   *exitProof
	config  Config
	group   *groupPresence
	node    *noderuntime.Node
	fail    func(error) // ends the worker with a permanent error
	cluster string      // of the first registration; the tokens of another cluster would not be comparable
	// generation is that of the latest registration. A restore begins a new one.
	generation fsm.Generation
	// levelDeadline is the node's elapsed time at which waitForLevel ends, or zero if that wait has not begun.
	levelDeadline time.Duration
}

// Register implements noderuntime.Dialer.
func (d *groupDialer) Register(ctx context.Context, r session.Registration) (session.Registered, error) {
	if err := d.api.registering.Acquire(ctx, 1); err != nil {
		return session.Registered{}, fmt.Errorf("wait for the registrations of this process's other workers: %w", err)
	}
	defer d.api.registering.Release(1)
	registered, err := d.join(ctx, r)
	if err == nil {
		d.proof.record(r.Node, registered.Incarnation)
	}
	if permanent(err) && !d.levelMayRise(err) && (d.generation == 0 || !isCertificateError(err)) {
		d.fail(err)
	}
	return registered, err
}

func (d *groupDialer) levelMayRise(err error) bool {
	if client.Reason(err) != reasonFeatureLevel {
		return false
	}
	if d.levelDeadline == 0 {
		d.levelDeadline = d.node.Elapsed() + waitForLevel
	}
	return d.node.Elapsed() < d.levelDeadline
}

// join creates a missing group at the worker's first registration. Later, a missing group has been removed on purpose, unless the
// cluster was restored from a backup that lacks it. Only the registration's generation shows that, so it has to come first.
func (d *groupDialer) join(ctx context.Context, r session.Registration) (session.Registered, error) {
	first := d.generation == 0
	exists, err := d.group.ensure(ctx, first)
	if err != nil {
		return session.Registered{}, err
	}
	r.Cluster = d.cluster
	registered, err := d.Dialer.Register(ctx, r)
	if err != nil {
		return session.Registered{}, err
	}
	if d.config.usesCheckpoints() && !registered.Checkpoints { // a server of release 0.7.0 ignores the request
		_ = d.Goodbye(ctx, fsm.Goodbye{Node: r.Node, Incarnation: registered.Incarnation}) // or else it expires
		d.fail(errNoCheckpoints)
		return session.Registered{}, errNoCheckpoints
	}
	generation := registered.Incarnation.Generation()
	switch {
	case exists || first:
	case generation == d.generation:
		d.group.noteRemoval()
		d.group.removed.Store(true)
	case !d.group.removed.Load():
		if _, err := d.group.ensure(ctx, true); err != nil {
			_ = d.Goodbye(ctx, fsm.Goodbye{Node: r.Node, Incarnation: registered.Incarnation}) // or else it expires
			return session.Registered{}, err
		}
	}
	d.cluster, d.generation, d.levelDeadline = registered.Cluster, generation, 0
	return registered, nil
}

// Open implements noderuntime.Dialer. While the lease or failsafe mode lasts, no error is permanent: it may come from one misconfigured
// server, or from a proxy that has lost its servers.
func (d *groupDialer) Open(ctx context.Context, hello session.Hello) (session.NodeStream, error) {
	if err := d.api.opening.Acquire(ctx, 1); err != nil {
		return nil, fmt.Errorf("wait for the sessions of this process's other workers: %w", err)
	}
	defer d.api.opening.Release(1)
	stream, err := d.Dialer.Open(ctx, hello)
	if permanent(err) && !isCertificateError(err) && d.node.Current().Gate.Allow(0) != nil && !d.node.Current().InFailsafe() {
		d.fail(err)
	}
	return stream, err
}

func (c Config) checkCount(actual uint32) error {
	switch {
	case c.Count == 0 || c.Count == int(actual) || (c.Resizable && actual != 0):
		return nil
	case actual == 0:
		return advice.Errorf("%w: the group has named shards, but this process expects a count of %d", ErrCountMismatch, c.Count).
			Next("omit the count")
	default:
		return advice.Errorf("%w: the group has a count of %d, but this process expects %d", ErrCountMismatch, actual, c.Count).
			Next("correct the process, or declare that it supports resizing and run: weir group resize %s --shards %d", c.Group, c.Count)
	}
}
