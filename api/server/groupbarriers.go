package server

import (
	"context"

	"github.com/weir-project/weir/api/internal/render"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

// RequestBarrier implements weir.v1.
func (s *Server) RequestBarrier(ctx context.Context, req *weirv1.RequestBarrierRequest) (*weirv1.RequestBarrierResponse, error) {
	s.awaitTurn(ctx, req)
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	barrier := s.barrierOfVerdict(ctx, v)
	barrier.EndedBeforeRequest = v.Facts.Detail == fsm.BarrierEnded.String()
	return &weirv1.RequestBarrierResponse{Header: s.verdictHeader(v), Barrier: barrier}, nil
}

// turnWaitMS is how long a request waits for one of the interval's checkpoints, if the caller's deadline allows.
const turnWaitMS = 30_000

// awaitTurn holds a request back while one of the interval's checkpoints is open, since a client cannot aim at the gaps between those,
// and while a barrier in the stream is about to open. It is best effort: the proposal that follows meets any error again.
func (s *Server) awaitTurn(ctx context.Context, req *weirv1.RequestBarrierRequest) {
	hasTurn := func(view *fsm.View, group *fsm.Group) bool {
		other, found := view.BarrierInTheWay(&group.Changefeed)
		if endsByItself := other.OfInterval() || other.Status == fsm.BarrierEnded; !found || !endsByItself {
			return true
		}
		b, _ := view.GroupBarrierNamed(&group.Changefeed, req.GetName())
		return b.Begun() || b.Result == fsm.BarrierWritten // a retry, which opens nothing
	}
	if view, ok := s.host.AppliedView(); ok {
		if group, found := view.Group(req.GetGroup()); found && !hasTurn(view, &group) {
			_, _, _, _ = s.awaitGroup(ctx, &weirv1.GetGroupBarrierRequest{Group: req.GetGroup(), WaitMs: turnWaitMS}, hasTurn) //nolint:dogsled // see above
		}
	}
}

// moveWaitMS is the age of a barrier up to which a move waits for it.
const moveWaitMS = 5_000

// awaitArrivals holds the move of a shard back while a barrier is stopping its group. Each move drops an arrival, so a series of them
// would keep the other shards waiting. It is best effort, like awaitTurn.
func (s *Server) awaitArrivals(ctx context.Context, op *weirv1.OperatorSpec) {
	view, ok := s.host.AppliedView()
	if !ok || op.GetKind() != weirv1.OperatorKind_OPERATOR_KIND_MOVE {
		return
	}
	mayMove := func(view *fsm.View, group *fsm.Group) bool {
		b, open := view.OpenGroupBarrier(group.ID)
		return !open || !b.GathersAllShards() || view.Meta().TimeMS-b.OpenedMS >= moveWaitMS
	}
	row, _ := view.Dispatcher(fsm.DispatcherID(op.GetDispatcher()))
	shard, _ := view.Table(row.Table)
	if group, found := view.GroupByID(shard.Changefeed); found && !mayMove(view, &group) {
		_, _, _, _ = s.awaitGroup(ctx, &weirv1.GetGroupBarrierRequest{Group: group.Name, WaitMs: moveWaitMS}, mayMove) //nolint:dogsled // see above
	}
}

// CancelBarrier implements weir.v1.
func (s *Server) CancelBarrier(ctx context.Context, req *weirv1.CancelBarrierRequest) (*weirv1.CancelBarrierResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.CancelBarrierResponse{Header: s.verdictHeader(v), Barrier: s.barrierOfVerdict(ctx, v)}, nil
}

// barrierOfVerdict cannot fail, because the request has been applied.
func (s *Server) barrierOfVerdict(ctx context.Context, v fsm.Verdict) *weirv1.GroupBarrier {
	f := v.Facts
	if view, ok := s.host.AppliedView(); ok {
		if b, known := view.GroupBarrier(fsm.BarrierKey{Changefeed: f.ChangefeedID, Run: f.Run, At: f.At}); known {
			out := render.GroupBarrier(view, f.Changefeed, b, s.config.Wall())
			render.AddArrivals(out, view, b, seesArrivalsOf(ctx, f.Changefeed))
			return out
		}
	}
	return &weirv1.GroupBarrier{Group: f.Changefeed, Name: f.BarrierName(), Number: f.At.TS}
}

// seesArrivalsOf includes the group's workers, since the action gives them the values anyway.
func seesArrivalsOf(ctx context.Context, group string) bool {
	caller, _ := ctx.Value(callerKey{}).(identity.Identity)
	return (caller.Role == identity.Worker && caller.Name == group) || seesTextOf(ctx)(group)
}

// GetGroupBarrier implements weir.v1.
func (s *Server) GetGroupBarrier(ctx context.Context, req *weirv1.GetGroupBarrierRequest) (*weirv1.GetGroupBarrierResponse, error) {
	if err := fsm.CheckBarrierName(req.GetName()); err != nil {
		return nil, apierror.Malformed("name", "is not valid: "+err.Error())
	}
	var b fsm.Barrier
	number, known := req.GetNumber(), false
	view, header, group, err := s.awaitGroup(ctx, req, func(view *fsm.View, group *fsm.Group) bool {
		b, known = findGroupBarrier(view, group, req.GetName(), number)
		if known {
			number = b.Key.At.TS // a shard may reopen a canceled barrier at once, which must not hide its end
		}
		return b.Status == fsm.BarrierEnded || (!known && number != 0)
	})
	switch {
	case err != nil:
		return nil, err
	case !known && (req.GetWaitMs() == 0 || number != 0):
		return nil, apierror.RejectedAt(fsm.UnknownBarrier, fsm.Facts{Changefeed: group.Name, Limit: req.GetName()}, view.Meta().Index)
	case !known:
		return &weirv1.GetGroupBarrierResponse{Header: header}, nil
	}
	done, err := s.accountOf(ctx).Query(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	out := s.renderGroupBarrier(view, group, b)
	render.AddArrivals(out, view, b, seesArrivalsOf(ctx, group.Name))
	if req.GetRecord() {
		out.Record = render.BarrierRecord(view, b)
	}
	return &weirv1.GetGroupBarrierResponse{Header: header, Barrier: out}, nil
}

func findGroupBarrier(view *fsm.View, group *fsm.Group, name string, number uint64) (fsm.Barrier, bool) {
	if number == 0 {
		return view.GroupBarrierNamed(&group.Changefeed, name)
	}
	if b, _ := view.GroupBarrier(group.BarrierKey(number)); b.Name == name {
		return b, true
	}
	for b := range view.GroupBarriers(&group.Changefeed) {
		if b.Name == name && b.HasHadNumber(number) {
			return b, true
		}
	}
	return fsm.Barrier{}, false
}

// ListGroupBarriers implements weir.v1.
func (s *Server) ListGroupBarriers(ctx context.Context, req *weirv1.ListGroupBarriersRequest) (*weirv1.ListGroupBarriersResponse, error) {
	view, header, done, err := s.viewInTurn(ctx, req)
	if err != nil {
		return nil, err
	}
	defer done()
	group, ok := view.Group(req.GetGroup())
	if !ok {
		return nil, apierror.UnknownGroup(view, req.GetGroup())
	}
	resp := &weirv1.ListGroupBarriersResponse{Header: header}
	for b := range view.GroupBarriers(&group.Changefeed) {
		resp.Barriers = append(resp.Barriers, s.renderGroupBarrier(view, group, b))
	}
	return resp, nil
}

// renderGroupBarrier leaves out the arrivals.
func (s *Server) renderGroupBarrier(view *fsm.View, group fsm.Group, b fsm.Barrier) *weirv1.GroupBarrier {
	out := render.GroupBarrier(view, group.Name, b, s.config.Wall())
	if b.Status != fsm.BarrierEnded {
		render.AddBarrierWait(out, s.groupEvaluator(view, group).WaitOf(b))
	}
	return out
}
