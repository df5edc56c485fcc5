package server

import (
	"context"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

// view reads the state at the query's consistency and min_index, and returns it with its response header.
func (s *Server) view(ctx context.Context, q query) (*fsm.View, *weirv1.ResponseHeader, error) {
	switch read := q.GetRead(); read.GetConsistency() {
	case weirv1.Consistency_CONSISTENCY_STALE:
		view, age, err := s.host.StaleView(ctx, read.GetMinIndex())
		if err != nil {
			return nil, nil, err
		}
		h := s.header(view)
		h.Stale, h.AgeMs = true, uint64(max(age, 0).Milliseconds())
		return view, h, nil
	case weirv1.Consistency_CONSISTENCY_UNSPECIFIED, weirv1.Consistency_CONSISTENCY_LINEARIZABLE:
		view, err := s.host.LinearizableView(ctx, read.GetMinIndex())
		if err != nil {
			return nil, nil, err
		}
		return view, s.header(view), nil
	default:
		return nil, nil, apierror.Malformed("read.consistency", "is not known")
	}
}

func (s *Server) header(view *fsm.View) *weirv1.ResponseHeader {
	m := view.Meta()
	return &weirv1.ResponseHeader{Index: m.Index, Term: m.Term, LogTimeMs: view.RequestTimeMS(), Server: string(s.config.ID)}
}
