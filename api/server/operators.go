package server

import (
	"context"
	"iter"
	"strconv"
	"time"

	"github.com/weir-project/weir/api/internal/render"
	"github.com/weir-project/weir/api/internal/scope"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/host"
)

// CancelOperator implements weir.v1.
func (s *Server) CancelOperator(
	ctx context.Context, req *weirv1.CancelOperatorRequest,
) (*weirv1.CancelOperatorResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.CancelOperatorResponse{Header: s.verdictHeader(v)}, nil
}

// GetOperator implements weir.v1.
func (s *Server) GetOperator(ctx context.Context, req *weirv1.GetOperatorRequest) (*weirv1.GetOperatorResponse, error) {
	view, header, err := s.view(ctx, req)
	if err != nil {
		return nil, err
	}
	op, err := operatorOf(view, req.GetOpId())
	if err != nil {
		return nil, err
	}
	return &weirv1.GetOperatorResponse{Header: header, Operator: render.Operator(view, op)}, nil
}

func operatorOf(view *fsm.View, id uint64) (fsm.Operator, error) {
	op, ok := view.Operator(fsm.OpID(id))
	if !ok {
		return op, apierror.RejectedAt(fsm.NoSuchOperator, fsm.Facts{Operator: fsm.OpID(id)}, view.Meta().Index)
	}
	return op, nil
}

// ListOperators implements weir.v1.
func (s *Server) ListOperators(
	ctx context.Context, req *weirv1.ListOperatorsRequest,
) (*weirv1.ListOperatorsResponse, error) {
	filters := hashStrings(
		"operators", strconv.Itoa(int(req.GetState())), req.GetChangefeed(), strconv.FormatUint(req.GetDispatcher(), 10),
		req.GetNode(),
	)
	after, err := parseNumberPage(req.GetPageToken(), filters)
	if err != nil {
		return nil, err
	}
	view, header, err := s.view(ctx, req)
	if err != nil {
		return nil, err
	}
	operators, err := operatorsAfter(view, req.GetState(), after)
	if err != nil {
		return nil, err
	}
	resp, size := &weirv1.ListOperatorsResponse{Header: header}, pageSize(req.GetPageSize())
	shards := req.GetIncludeGroups() || req.GetChangefeed() != "" || req.GetDispatcher() != 0 || req.GetNode() != ""
	visible := scope.Of(ctx)
	for op := range operators {
		if !operatorMatches(req, op) || !shards && render.IsShardOperator(view, &op) || !visible.HasOperator(view, &op) {
			continue
		}
		if n := len(resp.GetOperators()); n == size {
			resp.NextPageToken = numberPage(filters, resp.GetOperators()[n-1].GetId())
			break
		}
		resp.Operators = append(resp.Operators, render.Operator(view, op))
	}
	return resp, nil
}

// operatorsAfter yields the operators that follow the given id: running ones in id order, finished ones most recent first.
// If that finished operator has been evicted, so have all older ones, and the sequence is empty.
func operatorsAfter(view *fsm.View, state weirv1.OperatorState, after uint64) (iter.Seq[fsm.Operator], error) {
	switch state {
	case weirv1.OperatorState_OPERATOR_STATE_UNSPECIFIED, weirv1.OperatorState_OPERATOR_STATE_RUNNING:
		return func(yield func(fsm.Operator) bool) {
			for op := range view.Operators() {
				if uint64(op.ID) > after && !yield(op) {
					return
				}
			}
		}, nil
	case weirv1.OperatorState_OPERATOR_STATE_FINISHED:
		return func(yield func(fsm.Operator) bool) {
			skip := after != 0
			for op := range view.FinishedOperators() {
				if skip {
					skip = uint64(op.ID) != after
					continue
				}
				if !yield(op) {
					return
				}
			}
		}, nil
	default:
		return nil, apierror.Malformed("state", "is not known")
	}
}

func operatorMatches(req *weirv1.ListOperatorsRequest, op fsm.Operator) bool {
	node := fsm.NodeName(req.GetNode())
	return (req.GetChangefeed() == "" || req.GetChangefeed() == op.Changefeed) &&
		(req.GetDispatcher() == 0 || req.GetDispatcher() == uint64(op.Dispatcher)) &&
		(node == "" || node == op.From || node == op.To)
}

// responseMargin is the part of its deadline that a long poll reserves for delivering the response.
const responseMargin = 100 * time.Millisecond

// WaitOperator implements weir.v1. Only the first read uses the requested consistency. After that it polls the local state,
// which is safe because an operator's result is final.
func (s *Server) WaitOperator(
	ctx context.Context, req *weirv1.WaitOperatorRequest,
) (*weirv1.WaitOperatorResponse, error) {
	view, header, err := s.view(ctx, req)
	if err != nil {
		return nil, err
	}
	op, err := operatorOf(view, req.GetOpId())
	if err != nil {
		return nil, err
	}
	wait := s.limits.Wait
	if requested := time.Duration(req.GetWaitMs()) * time.Millisecond; requested > 0 {
		wait = min(wait, requested)
	}
	over := s.config.Timers.NewTimer(wait)
	defer over.Stop()
	early, cancel := s.withResponseMargin(ctx)
	defer cancel()
	ticker := s.config.Timers.NewTicker(host.PollPeriod)
	defer ticker.Stop()
	respond := func() (*weirv1.WaitOperatorResponse, error) {
		return &weirv1.WaitOperatorResponse{Header: header, Operator: render.Operator(view, op), Ended: op.Result != 0}, nil
	}
	for op.Result == 0 {
		select {
		case <-early.Done():
			return respond()
		case <-over.C():
			return respond()
		case <-s.host.Stopped():
			return nil, &apierror.Error{Kind: apierror.ShuttingDown}
		case <-ticker.C():
		}
		view, header, err = s.refreshView(view, header)
		if err != nil {
			return nil, err
		}
		op, err = operatorOf(view, req.GetOpId())
		if err != nil {
			return nil, err
		}
	}
	return respond()
}

// withResponseMargin returns a context that expires responseMargin before ctx.
func (s *Server) withResponseMargin(ctx context.Context) (context.Context, context.CancelFunc) {
	if deadline, ok := ctx.Deadline(); ok {
		return context.WithDeadline(ctx, deadline.Add(-responseMargin))
	}
	return context.WithCancel(ctx)
}

// refreshView returns the local state if it is newer than view, and otherwise view. Unless the read is stale, it fails once
// the server has lost contact with the leader.
func (s *Server) refreshView(
	view *fsm.View, header *weirv1.ResponseHeader,
) (*fsm.View, *weirv1.ResponseHeader, error) {
	if ok, _ := s.replica.Contact(); !ok && !header.GetStale() {
		return nil, nil, &apierror.Error{Kind: apierror.Fenced}
	}
	now, age, ok := s.replica.Local()
	if !ok || now.Meta().Index <= view.Meta().Index {
		return view, header, nil
	}
	h := s.header(now)
	h.Stale = header.GetStale()
	if h.GetStale() {
		h.AgeMs = uint64(max(age, 0).Milliseconds())
	}
	return now, h, nil
}
