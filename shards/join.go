package shards

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/noderuntime"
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

// groupDialer adds the rules of a group to a node's connection. The runtime retries nearly every error, which suits an agent. An
// application should learn that it can never get work, so groupDialer ends the worker after a permanent error.
type groupDialer struct {
	noderuntime.Dialer

	config  Config
	groups  weirv1.GroupsClient
	node    *noderuntime.Node
	fail    func(error)
	cluster string // of the first registration; the tokens of another cluster would not be comparable
	// levelDeadline is the node's elapsed time at which waitForLevel ends, or zero if that wait has not begun.
	levelDeadline time.Duration
}

// Register implements noderuntime.Dialer.
func (d *groupDialer) Register(ctx context.Context, r session.Registration) (session.Registered, error) {
	registered, err := d.join(ctx, r)
	if permanent(err) && !d.levelMayRise(err) {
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

// join looks for the group before every registration, because the cluster may have been restored from a backup that lacks it.
func (d *groupDialer) join(ctx context.Context, r session.Registration) (session.Registered, error) {
	if err := d.ensureGroup(ctx); err != nil {
		return session.Registered{}, err
	}
	r.Cluster = d.cluster
	registered, err := d.Dialer.Register(ctx, r)
	if err != nil {
		return session.Registered{}, err
	}
	if registered.Group != r.Group {
		// The server has registered an ordinary node, and would send it changefeeds. If the goodbye fails, that node expires.
		_ = d.Goodbye(ctx, fsm.Goodbye{Node: r.Node, Incarnation: registered.Incarnation})
		return session.Registered{}, &client.Error{
			Class: client.Rejected, Reason: reasonFeatureLevel,
			Message: "the servers do not support shard groups; upgrade every server, then run weir cluster upgrade",
		}
	}
	d.cluster, d.levelDeadline = registered.Cluster, 0
	return registered, nil
}

// Open implements noderuntime.Dialer. While the lease lasts, no error is permanent: it may come from one misconfigured server.
func (d *groupDialer) Open(ctx context.Context, hello session.Hello) (session.NodeStream, error) {
	stream, err := d.Dialer.Open(ctx, hello)
	if permanent(err) && d.node.Current().Gate.Allow(0) != nil {
		d.fail(err)
	}
	return stream, err
}

// ensureGroup creates the group if it is missing and has a count, and otherwise compares the counts.
func (d *groupDialer) ensureGroup(ctx context.Context) error {
	get := &weirv1.GetGroupRequest{Name: d.config.Group}
	found, err := d.groups.GetGroup(ctx, get)
	if client.Reason(err) == fsm.UnknownGroup.String() {
		if d.config.Count == 0 {
			d.config.Logger.Warn("the group does not exist; waiting for weir group create", "group", d.config.Group)
			return nil
		}
		_, err = d.groups.CreateGroup(ctx, &weirv1.CreateGroupRequest{Name: d.config.Group, Count: uint32(d.config.Count)})
		if client.Reason(err) != fsm.GroupExists.String() {
			return err
		}
		found, err = d.groups.GetGroup(ctx, get) // another worker has won the race, perhaps with another count
	}
	if err != nil {
		return err
	}
	if d.config.Count > 0 && found.GetGroup().GetStatus() == weirv1.GroupStatus_GROUP_STATUS_REMOVING {
		return fmt.Errorf("%v: the group is created again when its removal has finished", fsm.GroupRemoving)
	}
	return d.config.checkCount(found.GetGroup().GetCount())
}

func (c Config) checkCount(actual uint32) error {
	switch {
	case c.Count == 0 || c.Count == int(actual):
		return nil
	case actual == 0:
		return fmt.Errorf("%w: the group has named shards, but this process expects a count of %d; omit the count", ErrCountMismatch, c.Count)
	default:
		return fmt.Errorf("%w: the group has a count of %d, but this process expects %d; correct the process, or change the count: "+
			"stop all workers, run weir group remove %s, and start them with the new count", ErrCountMismatch, actual, c.Count, c.Group)
	}
}
