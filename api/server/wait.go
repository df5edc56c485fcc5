package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weir-project/weir/api/internal/apierror"
	"github.com/weir-project/weir/api/internal/host"
	"github.com/weir-project/weir/api/internal/nodewire"
	"github.com/weir-project/weir/api/internal/verification"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/connector/feeduri"
	"github.com/weir-project/weir/internal/health"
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

// WaitChangefeed implements weir.v1.
func (s *Server) WaitChangefeed(ctx context.Context, req *weirv1.WaitChangefeedRequest) (*weirv1.WaitChangefeedResponse, error) {
	view, _, err := s.view(ctx, req)
	if err != nil {
		return nil, err
	}
	feed, err := verification.ComparableFeed(view, req.GetName())
	if err != nil {
		return nil, err
	}
	waiting, cancel := longPoll(ctx, req.GetWaitMs())
	defer cancel()
	at, err := nodewire.ToPosition(req.GetPosition())
	if err != nil {
		return nil, apierror.Malformed("position", "has an unknown stage")
	}
	if nodewire.IsZeroPosition(req.GetPosition()) {
		at, err = s.verifier.SourcePosition(ctx, feed)
		if err != nil {
			return nil, err
		}
	}
	for {
		view, err = s.host.LeaderView()
		if err != nil {
			return nil, err
		}
		lacks, pause, err := s.lacking(ctx, view, req.GetName(), at)
		if err != nil {
			return nil, err
		}
		if lacks == "" || s.host.Sleep(waiting, pause) != nil {
			return &weirv1.WaitChangefeedResponse{
				Header: s.header(view), Position: nodewire.FromPosition(at), Reached: lacks == "", WaitsFor: lacks,
			}, nil
		}
	}
}

// lacking says what keeps the sink from having everything up to a position, and when to look again. It returns "" once the
// sink has everything.
//
// Two conditions must hold. The watermark must have reached the position, which shows that the state knows every table that
// was created before it. That is not enough, because the watermark ignores skipped tables, and a sink can lose what it has
// acknowledged. So an agent must also find each table's resume position at the sink.
func (s *Server) lacking(ctx context.Context, view *fsm.View, name string, at fsm.Position) (lacks string, pause time.Duration, err error) {
	feed, err := verification.ComparableFeed(view, name)
	if err != nil {
		return "", 0, err
	}
	if feed.Watermark.Less(at) {
		return s.describeLag(ctx, view, feed), host.PollPeriod, verification.CheckRunning(view, feed)
	}
	if !feeduri.BuiltInSink(feed.Sink) { // only built-in sinks skip tables
		return "", 0, nil
	}
	task := verification.ReadBackTask(view, feed, weirv1.TaskKind_TASK_KIND_CHECK_POSITION)
	task.Start = nodewire.FromPosition(at)
	for t := range view.Tables(feed.ID) {
		if !t.Trigger && !t.Dropping {
			task.Tables = append(task.Tables, &weirv1.TableSpec{Schema: t.Schema, Name: t.Name})
		}
	}
	result, err := s.tasks.Run(ctx, task)
	if failure, failed := errors.AsType[*apierror.TaskError](err); failed {
		return "the sink cannot be read: " + failure.Error(), time.Second, verification.CheckRunning(view, feed)
	}
	if err != nil || result.GetSlice() == nil {
		return "", 0, err
	}
	found := result.GetSlice().GetFound()
	lacks = fmt.Sprintf("table %s.%s: %s", found.GetTable().GetSchema(), found.GetTable().GetName(), found.GetDetail())
	if !result.GetSlice().GetTemporary() {
		return "", 0, apierror.TaskFailure(health.ReasonTableSkipped, "%s (%s)", lacks, found.GetReason())
	}
	return lacks, sinkPollPeriod, verification.CheckRunning(view, feed)
}

func (s *Server) describeLag(ctx context.Context, view *fsm.View, feed fsm.Changefeed) string {
	if h := s.healthToProto(ctx, view, feed); h.GetReason() != "" {
		return h.GetReason() + ": " + h.GetDetail()
	}
	return "the watermark is at " + feed.Watermark.String()
}
