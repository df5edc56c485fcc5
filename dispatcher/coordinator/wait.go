package coordinator

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/feeduri"
	"github.com/weir-project/weir/dispatcher/changefeed/health"
	"github.com/weir-project/weir/dispatcher/changefeed/inspection"
	"github.com/weir-project/weir/dispatcher/changefeed/taskreason"
	"github.com/weir-project/weir/dispatcher/coordinator/reconciler"
	"github.com/weir-project/weir/dispatcher/coordinator/taskboard"
	"github.com/weir-project/weir/dispatcher/coordinator/verification"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/host"
	"github.com/weir-project/weir/internal/rpc/nodewire"
)

// sinkPollPeriod is the pause between two tasks that ask the sink for its position.
const sinkPollPeriod = 200 * time.Millisecond

func (c *coordinator) Wait(
	ctx, waiting context.Context, view *fsm.View, req *weirv1.WaitChangefeedRequest,
) (*weirv1.WaitChangefeedResponse, *fsm.View, error) {
	feed, err := verification.ComparableFeed(view, req.GetName())
	if err != nil {
		return nil, nil, err
	}
	at, err := nodewire.ToPosition(req.GetPosition())
	if err != nil {
		return nil, nil, apierror.Malformed("position", "has an unknown stage")
	}
	if nodewire.IsZeroPosition(req.GetPosition()) {
		at, err = c.sourceEnd(ctx, feed)
		if err != nil {
			return nil, nil, err
		}
	}
	for {
		view, err = c.host.LeaderView()
		if err != nil {
			return nil, nil, err
		}
		lacks, pause, err := c.lacking(ctx, view, req.GetName(), at)
		if err != nil {
			return nil, nil, err
		}
		if over := lacks == "" || c.host.Sleep(waiting, pause) != nil; over {
			return &weirv1.WaitChangefeedResponse{Position: nodewire.FromPosition(at), Reached: lacks == "", WaitsFor: lacks}, view, nil
		}
	}
}

// sourceEnd returns the end of the source's WAL. It fails if that is before the changefeed's earlier watermark: the source has then
// gone back, and the sink would seem to have all its transactions. The start of a copy lies 1 behind the WAL's end.
func (c *coordinator) sourceEnd(ctx context.Context, feed fsm.Changefeed) (fsm.Position, error) {
	end, err := c.verifier.SourcePosition(ctx, feed)
	if err == nil && end.TS+1 < feed.Watermark.TS {
		return end, apierror.TaskFailure(inspection.ReasonBeyondWAL,
			"the source's WAL ends at %d, before the watermark %v of changefeed %s, as after a restore or a failover", end.TS, feed.Watermark, feed.Name).
			Next("save the rows that only the sink has, pause the changefeed if it is running, and resume it with --recopy")
	}
	return end, err
}

// lacking says what keeps the sink from having everything up to a position, and when to look again. It returns "" once the
// sink has everything.
//
// Three conditions must hold. The watermark must have reached the position, which shows that the state knows every table whose
// creation was logged before it. That is not enough, because the watermark ignores skipped tables, and a sink can lose what it has
// acknowledged. So an agent must also find each table's resume position at the sink. Finally, the tables must agree with the catalogs.
func (c *coordinator) lacking(ctx context.Context, view *fsm.View, name string, at fsm.Position) (lacks string, pause time.Duration, err error) {
	feed, err := verification.ComparableFeed(view, name)
	if err != nil {
		return "", 0, err
	}
	at = at.Max(feed.Catalog.RepairedAt) // the changes that a repair brings may be older than the position
	if feed.Watermark.Less(at) {
		return c.describeLag(ctx, view, feed), host.PollPeriod, verification.CheckRunning(view, feed)
	}
	if !feeduri.BuiltInSink(feed.Sink) {
		return c.lackingAtCustomSink(ctx, view, feed)
	}
	task := verification.ReadBackTask(view, feed, weirv1.TaskKind_TASK_KIND_CHECK_POSITION)
	task.Start = nodewire.FromPosition(at)
	for t := range view.Tables(feed.ID) {
		if !t.Trigger && !t.Dropping {
			task.Tables = append(task.Tables, &weirv1.TableSpec{Schema: t.Schema, Name: t.Name})
		}
	}
	result, err := c.tasks.Run(ctx, task)
	if failure, failed := errors.AsType[*apierror.TaskError](err); failed {
		return "the sink cannot be read: " + failure.Error(), time.Second, verification.CheckRunning(view, feed)
	}
	if err != nil {
		return "", 0, err
	}
	if result.GetSlice() == nil {
		return c.differing(ctx, view, feed)
	}
	found := result.GetSlice().GetFound()
	lacks = fmt.Sprintf("table %s.%s: %s", found.GetTable().GetSchema(), found.GetTable().GetName(), found.GetDetail())
	if !result.GetSlice().GetTemporary() && !c.reconciler.MayRepair(ctx, feed.ID, found.GetTable()) {
		return "", 0, apierror.TaskFailure(health.ReasonTableSkipped, "%s (%s)", lacks, found.GetReason())
	}
	if h := c.health(ctx, view, feed); h.GetReason() != "" && found.GetReason() == taskreason.SinkBehind {
		lacks += "; " + h.GetReason() + ": " + h.GetDetail()
	}
	return lacks, sinkPollPeriod, verification.CheckRunning(view, feed)
}

// lackingAtCustomSink is the part of lacking for a sink that no agent can read. Only its dispatchers tell of a skipped table or a copy,
// and only the marks of reconciliations tell of a doubt.
func (c *coordinator) lackingAtCustomSink(ctx context.Context, view *fsm.View, feed fsm.Changefeed) (lacks string, pause time.Duration, err error) {
	h := c.health(ctx, view, feed)
	if h.GetReason() == health.ReasonTableSkipped {
		return "", 0, apierror.TaskFailure(health.ReasonTableSkipped, "%s", h.GetDetail())
	}
	if h.GetState() != weirv1.HealthState_HEALTH_STATE_OK && mayBeCopying(view, feed) {
		return c.describeLag(ctx, view, feed), sinkPollPeriod, verification.CheckRunning(view, feed)
	}
	lacks, pause, err = c.differing(ctx, view, feed)
	if err != nil {
		return "", 0, err
	}
	view, err = c.host.LeaderView() // a round may have marked a table meanwhile
	if err != nil {
		return "", 0, err
	}
	for t := range view.Tables(feed.ID) {
		if t.Difference.At != 0 && !t.Dropping {
			why := health.Unverifiable(feed.Name, fsm.TableRef{Schema: t.Schema, Name: t.Name})
			return "", 0, apierror.TaskFailure(inspection.ReasonUnverified, "%s", why.Problem()).Next("%s", why.NextStep)
		}
	}
	return lacks, pause, nil
}

// mayBeCopying reports whether the state has a table at the start of its copy. That start lies beyond the end of the WAL, so the watermark
// has passed every commit of an idle source before the copy has even begun.
func mayBeCopying(view *fsm.View, feed fsm.Changefeed) bool {
	for t := range view.Tables(feed.ID) {
		for row := range view.DispatchersOfTable(t.ID) {
			if isReplicated := !t.Trigger && !t.Dropping; isReplicated && health.AwaitsCopy(row.Position.Max(feed.Watermark)) {
				return true
			}
		}
	}
	return false
}

// differing is the part of lacking that compares the changefeed's tables with the catalogs.
func (c *coordinator) differing(ctx context.Context, view *fsm.View, feed fsm.Changefeed) (lacks string, pause time.Duration, err error) {
	outcome, err := c.reconciler.Round(ctx, feed.ID)
	if _, failed := errors.AsType[*apierror.TaskError](err); failed || errors.Is(err, taskboard.ErrObsolete) {
		return "the catalogs cannot be compared: " + err.Error(), time.Second, verification.CheckRunning(view, feed)
	}
	if err != nil {
		return "", 0, err
	}
	describe := func(d *weirv1.CatalogDifference) string {
		return fmt.Sprintf("table %s.%s: %s", d.GetTable().GetSchema(), d.GetTable().GetName(), reconciler.Describe(d))
	}
	for _, d := range outcome.Reported {
		if !d.GetUnselected() {
			return "", 0, apierror.TaskFailure(d.GetReason(), "%s", describe(d))
		}
	}
	if len(outcome.Unsettled) > 0 {
		pause = sinkPollPeriod
		if outcome.Verifying() {
			pause = time.Second
		}
		return describe(outcome.Unsettled[0]), pause, verification.CheckRunning(view, feed)
	}
	// A round in the background may have repaired a table since the sink's positions were read.
	if outcome.Changed(feed) {
		return "a table is being repaired", sinkPollPeriod, nil
	}
	return "", 0, nil
}

func (c *coordinator) describeLag(ctx context.Context, view *fsm.View, feed fsm.Changefeed) string {
	if h := c.health(ctx, view, feed); h.GetReason() != "" {
		return h.GetReason() + ": " + h.GetDetail()
	}
	return "the watermark is at " + feed.Watermark.String()
}
