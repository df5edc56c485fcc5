package server

import (
	"context"

	"github.com/weir-project/weir/api/internal/render"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/leader/grouphealth"
)

// GetStateAt implements weir.v1.
func (s *Server) GetStateAt(ctx context.Context, req *weirv1.GetStateAtRequest) (*weirv1.GetStateAtResponse, error) {
	view, header, err := s.viewAt(ctx, req, req.GetIndex())
	if err != nil {
		return nil, err
	}
	return &weirv1.GetStateAtResponse{Header: header, State: Summary(view)}, nil
}

// viewAt is like view, but returns the historical state at a non-zero index. The header always describes the current state.
func (s *Server) viewAt(ctx context.Context, q query, index uint64) (*fsm.View, *weirv1.ResponseHeader, error) {
	view, header, err := s.view(ctx, q)
	if err != nil {
		return nil, nil, err
	}
	switch now := view.Meta().Index; {
	case index == 0 || index == now:
		return view, header, nil
	case index > now:
		return nil, nil, &apierror.Error{Kind: apierror.IndexNotYet, Have: now, Want: index}
	}
	view, err = s.replica.StateAt(ctx, index)
	return view, header, err
}

// Summary returns the GetStateAt summary of a view. It scans every dispatcher.
func Summary(view *fsm.View) *weirv1.StateSummary {
	m := view.Meta()
	out := &weirv1.StateSummary{
		Index: m.Index, RaftTerm: m.RaftTerm, Hash: render.Digest(view.Hash()), Cluster: m.Cluster, Generation: uint64(m.Generation),
		Level: m.Level, Term: m.Term, Leader: string(m.Leader), TimeMs: m.TimeMS,
	}
	for d := range view.Dispatchers() {
		if isShard(view, d) {
			continue
		}
		out.Dispatchers++
		switch d.Phase {
		case fsm.Absent:
			out.Absent++
		case fsm.Starting:
			out.Starting++
		case fsm.Running:
			out.Running++
		case fsm.Stopping:
			out.Stopping++
		default:
		}
	}
	sumChangefeeds(view, out)
	for op := range view.Operators() {
		if render.IsShardOperator(view, &op) {
			continue
		}
		out.Operators++
		if op.StuckAt != 0 {
			out.StuckOperators++
		}
	}
	sumNodes(view, out)
	sumGroups(view, out)
	return out
}

func sumNodes(view *fsm.View, out *weirv1.StateSummary) {
	for n := range view.Nodes() {
		if n.Group != "" {
			continue
		}
		out.Nodes++
		if n.Status == fsm.NodeStatusLive {
			out.LiveNodes++
		}
	}
}

func sumGroups(view *fsm.View, out *weirv1.StateSummary) {
	for group := range view.Groups() {
		out.Groups = append(out.Groups, countedGroup(view, group, new(grouphealth.New(grouphealth.Input{View: view}, group).Evaluate())))
	}
}

func sumChangefeeds(view *fsm.View, out *weirv1.StateSummary) {
	for feed := range view.Changefeeds() {
		out.Changefeeds++
		for t := range view.Tables(feed.ID) {
			if !t.Trigger {
				out.Tables++
			}
		}
		for b := range view.Barriers(feed.ID) {
			out.Barriers++
			if b.StuckAt != 0 {
				out.StuckBarriers++
			}
			if b.Status == fsm.BarrierUndecided {
				out.UndecidedBarriers++
			}
		}
	}
}
