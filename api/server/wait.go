package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/connector/slotname"
	"github.com/weir-project/weir/internal/health"
	"github.com/weir-project/weir/internal/planning"
	"github.com/weir-project/weir/internal/position"
)

const (
	// maxLongPoll bounds wait_ms.
	maxLongPoll = 30 * time.Second
	// sinkPollPeriod is the pause between two tasks that ask the sink for its position.
	sinkPollPeriod = 200 * time.Millisecond
)

// longPoll returns a context that ends after wait_ms, or early enough for a response to meet the call's deadline.
func longPoll(ctx context.Context, waitMS uint32) (context.Context, context.CancelFunc) {
	limit := min(time.Duration(waitMS)*time.Millisecond, maxLongPoll)
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)*9/10) //nolint:forbidigo // context deadlines use the system clock
	}
	return context.WithTimeout(ctx, limit)
}

// comparableFeed returns a changefeed whose source an agent can query.
func comparableFeed(view *fsm.View, name string) (fsm.Changefeed, error) {
	feed, exists := view.Changefeed(name)
	switch {
	case !exists || feed.Status == fsm.ChangefeedIsCreating:
		return feed, rejectedAt(fsm.UnknownChangefeed, fsm.Facts{Changefeed: name}, view.Meta().Index)
	case feed.Status == fsm.ChangefeedIsRemoving:
		return feed, rejectedAt(fsm.ChangefeedRemoving, fsm.Facts{Changefeed: name, ChangefeedID: feed.ID}, view.Meta().Index)
	default:
		return feed, checkQueryable(feed)
	}
}

func checkQueryable(feed fsm.Changefeed) error {
	if fsm.HasSlot(feed.Source) {
		return nil
	}
	return jobFailure(planning.ReasonNotComparable,
		"changefeed %s does not read a PostgreSQL database, so its source cannot be queried; watch its watermark instead", feed.Name)
}

// readBackTask starts a task that reads a changefeed's source and sink.
func readBackTask(view *fsm.View, feed fsm.Changefeed, kind weirv1.TaskKind) *weirv1.Task {
	cluster := view.Meta().Cluster
	return &weirv1.Task{
		Kind: kind, Source: feed.Source, Sink: feed.Sink, Cluster: cluster, Changefeed: feed.Name, Run: feed.Run,
		Slot: slotname.Of(cluster, feed.Name),
	}
}

// sourcePosition returns a position that follows every commit at the changefeed's source.
func (s *Server) sourcePosition(ctx context.Context, feed fsm.Changefeed) (fsm.Position, error) {
	result, err := s.runTask(ctx, &weirv1.Task{Kind: weirv1.TaskKind_TASK_KIND_SOURCE_POSITION, Source: feed.Source})
	if err != nil {
		return fsm.Position{}, err
	}
	return position.Decode(result.GetStart())
}

// WaitChangefeed implements weir.v1.
func (s *Server) WaitChangefeed(ctx context.Context, req *weirv1.WaitChangefeedRequest) (*weirv1.WaitChangefeedResponse, error) {
	view, _, err := s.view(ctx, req)
	if err != nil {
		return nil, err
	}
	feed, err := comparableFeed(view, req.GetName())
	if err != nil {
		return nil, err
	}
	waiting, cancel := longPoll(ctx, req.GetWaitMs())
	defer cancel()
	at, err := position.Decode(req.GetPosition())
	if err != nil {
		return nil, malformed("position", "has an unknown stage")
	}
	if position.IsZero(req.GetPosition()) {
		at, err = s.sourcePosition(ctx, feed)
		if err != nil {
			return nil, err
		}
	}
	for {
		view, err = s.leaderView()
		if err != nil {
			return nil, err
		}
		lacks, pause, err := s.lacking(ctx, view, req.GetName(), at)
		if err != nil {
			return nil, err
		}
		if lacks == "" || s.sleep(waiting, pause) != nil {
			return &weirv1.WaitChangefeedResponse{Header: s.header(view), Position: position.Encode(at), Reached: lacks == "", WaitsFor: lacks}, nil
		}
	}
}

// lacking says what keeps the sink from having everything up to a position, and when to ask again. It returns "" if nothing does.
//
// The watermark shows that the state has every table that was created up to there. It does not show that the sink has them: it
// ignores skipped tables, and a sink can lose what it has acknowledged. So the sink is asked too.
func (s *Server) lacking(ctx context.Context, view *fsm.View, name string, at fsm.Position) (what string, pause time.Duration, err error) {
	feed, err := comparableFeed(view, name)
	if err != nil {
		return "", 0, err
	}
	if feed.Watermark.Less(at) {
		return s.describeLag(ctx, view, feed), pollPeriod, checkRunning(view, feed)
	}
	if !planning.BuiltInSink(feed.Sink) { // only built-in sinks skip tables
		return "", 0, nil
	}
	task := readBackTask(view, feed, weirv1.TaskKind_TASK_KIND_CHECK_POSITION)
	task.Start = position.Encode(at)
	for t := range view.Tables(feed.ID) {
		if !t.Trigger && !t.Dropping {
			task.Tables = append(task.Tables, &weirv1.TableSpec{Schema: t.Schema, Name: t.Name})
		}
	}
	result, err := s.runTask(ctx, task)
	if failure, failed := errors.AsType[*taskError](err); failed {
		return "the sink cannot be read: " + failure.Error(), time.Second, checkRunning(view, feed)
	}
	if err != nil || result.GetSlice() == nil {
		return "", 0, err
	}
	found := result.GetSlice().GetFound()
	what = fmt.Sprintf("table %s.%s: %s", found.GetTable().GetSchema(), found.GetTable().GetName(), found.GetDetail())
	if !result.GetSlice().GetTemporary() {
		return "", 0, jobFailure(health.ReasonTableSkipped, "%s (%s)", what, found.GetReason())
	}
	return what, sinkPollPeriod, checkRunning(view, feed)
}

func (s *Server) describeLag(ctx context.Context, view *fsm.View, feed fsm.Changefeed) string {
	if h := s.healthToProto(ctx, view, feed); h.GetReason() != "" {
		return h.GetReason() + ": " + h.GetDetail()
	}
	return "the watermark is at " + feed.Watermark.String()
}

func checkRunning(view *fsm.View, feed fsm.Changefeed) error {
	facts := fsm.Facts{Changefeed: feed.Name, ChangefeedID: feed.ID}
	switch feed.Status { //nolint:exhaustive // comparableFeed rejects the others
	case fsm.ChangefeedIsPaused:
		return rejectedAt(fsm.ChangefeedPaused, facts, view.Meta().Index)
	case fsm.ChangefeedIsFailed:
		return rejectedAt(fsm.ChangefeedFailed, facts, view.Meta().Index)
	default:
		return nil
	}
}
