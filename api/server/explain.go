package server

import (
	"context"
	"fmt"

	"github.com/weir-project/weir/api/internal/render"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/commands"
)

// ExplainDispatcher implements weir.v1.
func (s *Server) ExplainDispatcher(
	ctx context.Context, req *weirv1.ExplainDispatcherRequest,
) (*weirv1.ExplainDispatcherResponse, error) {
	view, header, err := s.view(ctx, req)
	if err != nil {
		return nil, err
	}
	id := fsm.DispatcherID(req.GetDispatcher())
	row, _ := view.Dispatcher(id)
	table, _ := view.Table(row.Table)
	e, ok := view.ExplainDispatcherIn(notation(ctx, view, table.Changefeed), id)
	if !ok {
		return nil, apierror.UnknownDispatcher(view, req.GetDispatcher())
	}
	return &weirv1.ExplainDispatcherResponse{Header: header, Explanation: explanationToProto(e), Placement: s.explainPlacement(id)}, nil
}

// ExplainOperator implements weir.v1.
func (s *Server) ExplainOperator(
	ctx context.Context, req *weirv1.ExplainOperatorRequest,
) (*weirv1.ExplainOperatorResponse, error) {
	view, header, err := s.view(ctx, req)
	if err != nil {
		return nil, err
	}
	e, ok := view.ExplainOperator(fsm.OpID(req.GetOpId()))
	if !ok {
		return nil, apierror.RejectedAt(fsm.NoSuchOperator, fsm.Facts{Operator: fsm.OpID(req.GetOpId())}, view.Meta().Index)
	}
	return &weirv1.ExplainOperatorResponse{Header: header, Explanation: explanationToProto(e)}, nil
}

// ExplainBarrier implements weir.v1.
func (s *Server) ExplainBarrier(
	ctx context.Context, req *weirv1.ExplainBarrierRequest,
) (*weirv1.ExplainBarrierResponse, error) {
	view, header, err := s.view(ctx, req)
	if err != nil {
		return nil, err
	}
	key, err := commands.BarrierKey(view, req.GetChangefeed(), req.GetRun(), req.GetAt())
	if err != nil {
		return nil, err
	}
	e, ok := view.ExplainBarrierIn(notation(ctx, view, key.Changefeed), key)
	if !ok {
		return nil, unknownBarrier(view, req.GetChangefeed(), key)
	}
	return &weirv1.ExplainBarrierResponse{Header: header, Explanation: explanationToProto(e)}, nil
}

// ExplainRequest implements weir.v1.
func (s *Server) ExplainRequest(
	ctx context.Context, req *weirv1.ExplainRequestRequest,
) (*weirv1.ExplainRequestResponse, error) {
	view, header, err := s.view(ctx, req)
	if err != nil {
		return nil, err
	}
	id := req.GetRequestId()
	r, ok := view.Request(fsm.RequestID(id))
	if _, inParts := view.Request(fsm.RequestID(id + "#0")); !ok && inParts {
		return nil, &apierror.Error{Kind: apierror.UnknownRequest, Text: fmt.Sprintf(
			"request %[1]s was a batch that was decided in parts; explain the request ids %[1]s#0, %[1]s#1 and so on", id)}
	}
	if !ok {
		m := view.Meta()
		return nil, &apierror.Error{
			Kind: apierror.UnknownRequest, Have: view.RequestTimeMS(), Want: m.RequestFloorMS,
			Text:  fmt.Sprintf("no response is cached for request id %s", id),
			Cause: fmt.Sprintf("it was never applied, or it predates log time %d ms and has been evicted", m.RequestFloorMS),
		}
	}
	return &weirv1.ExplainRequestResponse{
		Header: header, Verdict: render.Verdict(view, r.Verdict), RequestTimeMs: r.TimeMS, AnsweredMs: r.KeptMS,
		FingerprintMatches: r.Body == commands.FingerprintDigest(req.GetFingerprint()),
	}, nil
}

func explanationToProto(e fsm.Explanation) *weirv1.Explanation {
	out := &weirv1.Explanation{Subject: e.Subject}
	for _, l := range e.Lines {
		out.Lines = append(out.Lines, &weirv1.ExplanationLine{Index: l.Index, By: l.By, Text: l.Text})
	}
	return out
}
