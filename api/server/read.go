package server

import (
	"context"
	"errors"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

// pollPeriod is how often a waiting call rechecks the state.
const pollPeriod = 20 * time.Millisecond

// view reads the state at the query's consistency and min_index, and returns it with its response header.
func (s *Server) view(ctx context.Context, q query) (*fsm.View, *weirv1.ResponseHeader, error) {
	read := q.GetRead()
	switch read.GetConsistency() {
	case weirv1.Consistency_CONSISTENCY_STALE:
		return s.staleView(ctx, read.GetMinIndex())
	case weirv1.Consistency_CONSISTENCY_UNSPECIFIED, weirv1.Consistency_CONSISTENCY_LINEARIZABLE:
	default:
		return nil, nil, malformed("read.consistency", "is not known")
	}
	for {
		view, err := s.replica.Read(ctx)
		if err != nil {
			return nil, nil, err
		}
		if view.Meta().Index >= read.GetMinIndex() {
			return view, s.header(view), nil
		}
		if err := s.sleep(ctx, pollPeriod); err != nil {
			return nil, nil, notReached(err, view, read.GetMinIndex())
		}
	}
}

func (s *Server) staleView(ctx context.Context, minIndex uint64) (*fsm.View, *weirv1.ResponseHeader, error) {
	for {
		view, age, ok := s.replica.Local()
		if !ok {
			return nil, nil, &Error{Kind: NotReady}
		}
		if view.Meta().Index >= minIndex {
			h := s.header(view)
			h.Stale, h.AgeMs = true, uint64(max(age, 0).Milliseconds())
			return view, h, nil
		}
		if err := s.sleep(ctx, pollPeriod); err != nil {
			return nil, nil, notReached(err, view, minIndex)
		}
	}
}

// notReached returns IndexNotReached for an interrupted wait, unless the server is shutting down.
func notReached(err error, view *fsm.View, minIndex uint64) error {
	if apiErr, ok := errors.AsType[*Error](err); ok {
		return apiErr
	}
	return &Error{Kind: IndexNotReached, Have: view.Meta().Index, Want: minIndex, Err: err}
}

func (s *Server) header(view *fsm.View) *weirv1.ResponseHeader {
	m := view.Meta()
	return &weirv1.ResponseHeader{Index: m.Index, Term: m.Term, LogTimeMs: view.RequestTimeMS(), Server: string(s.config.ID)}
}
