package shards

import (
	"context"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/shardkey"
	"github.com/weir-project/weir/shards/internal/worker"
)

// presencePoll is how often a worker without shards asks whether its group still exists.
const presencePoll = 30 * time.Second

// groupPresence creates a worker's group, and notices its removal.
type groupPresence struct {
	config Config
	groups weirv1.GroupsClient

	present atomic.Bool // the group existed when the worker last knew
	removed atomic.Bool // it is certain that the group was removed, and not lost in a restore
}

// ensure compares the counts if the group exists. Otherwise it creates the group, if create is set and the worker has a count.
func (g *groupPresence) ensure(ctx context.Context, create bool) (exists bool, err error) {
	get := &weirv1.GetGroupRequest{Name: g.config.Group, SettingsOnly: true}
	found, err := g.groups.GetGroup(ctx, get)
	if client.Reason(err) == fsm.UnknownGroup.String() {
		if !create {
			return false, nil
		}
		if g.config.Count == 0 {
			g.config.Logger.Warn("the group does not exist; waiting for weir group create", "group", g.config.Group)
			return false, nil
		}
		_, err = g.groups.CreateGroup(ctx, &weirv1.CreateGroupRequest{
			Header: &weirv1.RequestHeader{By: string(fsm.WorkerName(g.config.Group, g.config.Name))},
			Name:   g.config.Group, Count: uint32(g.config.Count),
		})
		if err == nil {
			g.notePresence()
			return true, nil
		}
		if client.Reason(err) == fsm.GroupExists.String() {
			found, err = g.groups.GetGroup(ctx, get) // another worker has won the race, perhaps with another count
		}
	}
	switch {
	case err != nil:
		return false, err
	case !isRemoving(found):
		g.notePresence()
		return true, g.checkCount(ctx, found.GetGroup().GetCount())
	case create && g.config.Count > 0:
		return false, fmt.Errorf("%v: the group is created again when its removal has finished", fsm.GroupRemoving)
	default:
		return false, nil
	}
}

// checkCount tells the servers of a mismatch, which would otherwise show only in this worker's log.
func (g *groupPresence) checkCount(ctx context.Context, actual uint32) error {
	err := g.config.checkCount(actual)
	if err != nil {
		ctx = metadata.AppendToOutgoingContext(ctx, shardkey.MetaExpectedCount, strconv.Itoa(g.config.Count))
		_, _ = g.groups.GetGroup(ctx, &weirv1.GetGroupRequest{Name: g.config.Group, SettingsOnly: true})
	}
	return err
}

func isRemoving(found *weirv1.GetGroupResponse) bool {
	return found.GetGroup().GetStatus() == weirv1.GroupStatus_GROUP_STATUS_REMOVING
}

func (g *groupPresence) notePresence() {
	g.present.Store(true)
	g.removed.Store(false)
}

// noteRemoval logs each removal once.
func (g *groupPresence) noteRemoval() {
	if g.present.Swap(false) {
		g.config.Logger.Warn("the group has been removed; this worker stays idle until the group is created again", "group", g.config.Group)
	}
}

// watch looks for a removal until ctx is done. The session only orders each shard to stop, and tells a standby nothing, so the worker
// asks when its last shard has stopped, and now and then while it has none.
func (g *groupPresence) watch(ctx context.Context, w *worker.Worker) {
	ticker := w.Timers.NewTicker(presencePoll)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C():
		case <-w.Emptied:
		}
		if w.Idle() {
			g.check(ctx, w)
		}
	}
}

func (g *groupPresence) check(ctx context.Context, w *worker.Worker) {
	incarnation, leased := w.Node.Liveness()
	if !leased {
		return // the next registration looks for the group
	}
	call, cancel := context.WithTimeout(ctx, g.config.Lease)
	defer cancel()
	found, err := g.groups.GetGroup(call, &weirv1.GetGroupRequest{Name: g.config.Group, SettingsOnly: true})
	switch {
	case isRemoving(found) || client.Reason(err) == fsm.UnknownGroup.String():
		g.noteRemoval()
		// A restored cluster would not renew this incarnation's lease.
		if clock.Sleep(ctx, w.Timers, g.config.Lease) != nil {
			return
		}
		if current, leased := w.Node.Liveness(); leased && current == incarnation && w.Idle() {
			g.removed.Store(true)
		}
	case err == nil:
		g.notePresence()
	}
}
