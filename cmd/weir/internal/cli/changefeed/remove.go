package changefeed

import (
	"cmp"
	"context"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/dispatcher/changefeed/health"
	"github.com/weir-project/weir/dispatcher/changefeed/taskreason"
	"github.com/weir-project/weir/fsm"
)

const cleanupPoll = 50 * time.Millisecond

type changefeedRemove struct {
	call.Mutation

	Name     string `arg:"" help:"Name of the changefeed."`
	KeepSlot bool   `help:"Do not drop the replication slot, for a source that is gone for good. Also completes a removal that is stuck."`
	Clean    bool   `help:"Wait for the removal, then delete the changefeed's metadata at the sink. Replica tables stay."`
	Sink     string `placeholder:"URI" help:"With --clean: the sink of a changefeed that has already been removed."`
}

// Run removes a changefeed.
func (c *changefeedRemove) Run(x *call.Call) (err error) {
	var sink string
	if c.Sink != "" {
		if !c.Clean {
			return call.Usage("--sink applies only to a cleanup").Next("add --clean, or omit --sink")
		}
		sink, err = sinkURI("--sink", c.Sink)
		if err != nil {
			return err
		}
	}
	req := &weirv1.RemoveChangefeedRequest{Name: c.Name, KeepSlot: c.KeepSlot}
	return x.Mutate(c.Mutation, req, func(ctx context.Context) error {
		feed, _ := x.API.Changefeed(ctx, c.Name, nil) // the request itself reports a missing changefeed
		r, err := weirv1.NewChangefeedsClient(x.API).RemoveChangefeed(ctx, req)
		switch reason := client.Reason(err); {
		case c.Clean && (reason == fsm.ChangefeedRemoving.String() || reason == fsm.UnknownChangefeed.String()):
		case err != nil:
			return err
		case feed.GetCreatedAt() >= r.GetHeader().GetIndex(): // it was created after the removal, and only shares the name
			feed = nil
		case !c.KeepSlot && fsm.HasSlot(feed.GetSource()):
			cleanUp(ctx, x, feed)
		}
		if c.Clean {
			return c.clean(ctx, x, r.GetHeader(), feed, cmp.Or(sink, feed.GetSink()))
		}
		left, err := leftovers(ctx, x, c.Name, feed.GetSink())
		defer noteLeftovers(x, c.Name, feed, left, err)
		return x.PrintDone(r.GetHeader(), call.Done{Changefeed: c.Name},
			"changefeed %s is being removed; its name is free when these operators have ended: weir operator list --changefeed %s", c.Name, c.Name)
	})
}

// cleanUp waits for an agent to drop a removed changefeed's slot, or drops it if no agent can.
func cleanUp(ctx context.Context, x *call.Call, feed *weirv1.Changefeed) {
	name := feed.GetName()
	left := awaitCleanup(ctx, x.API, feed)
	if left.GetReason() == taskreason.NoAgent && x.DropSlotLocally(ctx, x.API, feed.GetSource(), name) {
		abandon := &weirv1.RemoveChangefeedRequest{Name: name, KeepSlot: true, ExpectId: feed.GetId()}
		if _, err := weirv1.NewChangefeedsClient(x.API).RemoveChangefeed(ctx, abandon); err == nil {
			return
		}
	}
	if left != nil {
		x.Note("weir: the replication slot has not been dropped yet, and the cluster keeps trying; see: weir changefeed get %s", name)
	}
}

// awaitCleanup waits until a removed changefeed is gone, so that a script can go on to drop the database. It returns nil
// then. If an attempt to drop the slot fails or the time runs out, it returns the changefeed.
func awaitCleanup(ctx context.Context, api *client.Client, feed *weirv1.Changefeed) *weirv1.Changefeed {
	for {
		switch now, err := api.Changefeed(ctx, feed.GetName(), nil); {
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
