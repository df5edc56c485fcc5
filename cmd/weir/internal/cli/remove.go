package cli

import (
	"context"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/plane"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/health"
	"github.com/weir-project/weir/internal/planning"
)

const cleanupPoll = 50 * time.Millisecond

type changefeedRemove struct {
	Mutation

	Name     string `arg:"" help:"Name of the changefeed."`
	KeepSlot bool   `help:"Do not drop the replication slot, for a source that is gone for good. Also completes a removal that is stuck."`
}

// Run removes a changefeed.
func (c *changefeedRemove) Run(x *call) error {
	header, err := x.header(c.Mutation)
	if err != nil {
		return err
	}
	req := &weirv1.RemoveChangefeedRequest{Header: header, Name: c.Name, KeepSlot: c.KeepSlot}
	return x.mutate(c.Mutation, req, func(ctx context.Context, _ plane.Plane) error {
		h, err := c.remove(ctx, x, header)
		if err != nil {
			return err
		}
		return x.printDone(h, Done{Changefeed: c.Name},
			"changefeed %s is being removed; its name is free when these operators have ended: weir operator list --changefeed %s", c.Name, c.Name)
	})
}

func (c *changefeedRemove) remove(ctx context.Context, x *call, header *weirv1.RequestHeader) (*weirv1.ResponseHeader, error) {
	p := x.plane
	agents, err := plane.AgentsOf(ctx, p, nil)
	if err != nil {
		return nil, err
	}
	if c.KeepSlot && agents != nil {
		return agents.AbandonChangefeed(client.WithRequest(ctx, header), c.Name, 0)
	}
	feed, _ := p.Changefeed(ctx, c.Name, nil) // the request itself reports a missing changefeed
	h, err := p.Remove(ctx, header, c.Name)
	// A changefeed created after the removal was applied only shares the name.
	if err != nil || c.KeepSlot || !fsm.HasSlot(feed.GetSource()) || feed.GetCreatedAt() >= h.GetIndex() {
		return h, err
	}
	if agents == nil {
		x.dropSlotLocally(ctx, p, feed.GetSource(), c.Name)
		return h, nil
	}
	left := awaitCleanup(ctx, p, feed)
	if left.GetReason() == planning.ReasonNoAgent && x.dropSlotLocally(ctx, p, feed.GetSource(), c.Name) {
		if _, err := agents.AbandonChangefeed(ctx, c.Name, feed.GetId()); err == nil {
			left = nil
		}
	}
	if left != nil {
		x.note("weir: the replication slot has not been dropped yet, and the cluster keeps trying; see: weir changefeed get %s", c.Name)
	}
	return h, nil
}

// awaitCleanup waits until the changefeed is gone, so that a script can go on to drop the database. After a failed
// attempt or the timeout it returns the changefeed.
func awaitCleanup(ctx context.Context, p plane.Plane, feed *weirv1.Changefeed) *weirv1.Changefeed {
	for {
		switch now, err := p.Changefeed(ctx, feed.GetName(), nil); {
		case err != nil && client.Reason(err) != fsm.UnknownChangefeed.String():
			return feed
		case now.GetId() != feed.GetId():
			return nil
		case now.GetHealth().GetReason() == health.ReasonCleanupFailed:
			return now
		}
		time.Sleep(cleanupPoll)
	}
}
