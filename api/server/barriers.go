package server

import (
	"context"
	"encoding/binary"
	"iter"

	"github.com/weir-project/weir/api/internal/render"
	"github.com/weir-project/weir/api/internal/scope"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/commands"
)

// ListBarriers implements weir.v1.
func (s *Server) ListBarriers(
	ctx context.Context, req *weirv1.ListBarriersRequest,
) (*weirv1.ListBarriersResponse, error) {
	parts := []string{"barriers", req.GetChangefeed()}
	if req.GetEnded() {
		parts[0] = "ended barriers"
	}
	filters := hashStrings(parts...)
	after, first, err := parsePage(req.GetPageToken(), filters)
	if err != nil {
		return nil, err
	}
	if !first && len(after) != barrierCursorBytes {
		return nil, apierror.Malformed("page_token", "is invalid")
	}
	view, header, err := s.view(ctx, req)
	if err != nil {
		return nil, err
	}
	if scope.Of(ctx).Limited() { // a team has no changefeeds
		return &weirv1.ListBarriersResponse{Header: header}, nil
	}
	only := fsm.ChangefeedID(0)
	if name := req.GetChangefeed(); name != "" {
		feed, err := commands.ChangefeedNamed(view, name)
		if err != nil {
			return nil, err
		}
		only = feed.ID
	}
	resp, size, last := &weirv1.ListBarriersResponse{Header: header}, pageSize(req.GetPageSize()), ""
	for b := range barriersOf(view, req.GetEnded(), only) {
		key := barrierCursor(b, req.GetEnded())
		if !first && key <= after {
			continue
		}
		if len(resp.GetBarriers()) == size {
			resp.NextPageToken = pageToken{filters: filters, after: last}.String()
			break
		}
		resp.Barriers = append(resp.Barriers, s.renderBarrier(view, b))
		last = key
	}
	return resp, nil
}

// barriersOf yields open barriers in key order, or ended barriers newest first. A non-zero only filters by changefeed.
func barriersOf(view *fsm.View, ended bool, only fsm.ChangefeedID) iter.Seq[fsm.Barrier] {
	all := view.BarrierRecords()
	if !ended {
		all = openBarriers(view)
	}
	return func(yield func(fsm.Barrier) bool) {
		for b := range all {
			if (only == 0 || only == b.Key.Changefeed) && !yield(b) {
				return
			}
		}
	}
}

func openBarriers(view *fsm.View) iter.Seq[fsm.Barrier] {
	return func(yield func(fsm.Barrier) bool) {
		for feed := range view.Changefeeds() {
			for b := range view.Barriers(feed.ID) {
				if !yield(b) {
					return
				}
			}
		}
	}
}

const barrierCursorBytes = 4 * 8

// barrierCursor returns a pagination key that sorts in list order: the barrier key, or for ended barriers the inverted
// sequence number.
func barrierCursor(b fsm.Barrier, ended bool) string {
	cursor := [4]uint64{uint64(b.Key.Changefeed), b.Key.Run, b.Key.At.TS, uint64(b.Key.At.Stage)}
	if ended {
		cursor = [4]uint64{^b.Seq}
	}
	var out []byte
	for _, n := range cursor {
		out = binary.BigEndian.AppendUint64(out, n)
	}
	return string(out)
}

// GetBarrier implements weir.v1.
func (s *Server) GetBarrier(ctx context.Context, req *weirv1.GetBarrierRequest) (*weirv1.GetBarrierResponse, error) {
	view, header, err := s.view(ctx, req)
	if err != nil {
		return nil, err
	}
	key, err := commands.BarrierKey(view, req.GetChangefeed(), req.GetRun(), req.GetAt())
	if err != nil {
		return nil, err
	}
	b, open := view.Barrier(key)
	if !open {
		ended := false
		b, ended = view.BarrierRecord(key)
		if !ended {
			return nil, unknownBarrier(view, req.GetChangefeed(), key)
		}
	}
	row := s.renderBarrier(view, b)
	if req.GetRecord() {
		row.Record = render.BarrierRecord(view, b)
	}
	if open {
		render.ListMissing(view, b, row, int(req.GetMissing()))
	}
	return &weirv1.GetBarrierResponse{Header: header, Barrier: row}, nil
}

func (s *Server) renderBarrier(view *fsm.View, b fsm.Barrier) *weirv1.Barrier {
	row := render.Barrier(view, b)
	row.OpenedUnixMs = view.WallMS(b.OpenedMS, s.config.Wall())
	return row
}

func unknownBarrier(view *fsm.View, feed string, key fsm.BarrierKey) error {
	return apierror.RejectedAt(fsm.UnknownBarrier,
		fsm.Facts{Changefeed: feed, ChangefeedID: key.Changefeed, Run: key.Run, At: key.At}, view.Meta().Index)
}

// DecideBarrier implements weir.v1.
func (s *Server) DecideBarrier(
	ctx context.Context, req *weirv1.DecideBarrierRequest,
) (*weirv1.DecideBarrierResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.DecideBarrierResponse{Header: s.verdictHeader(v)}, nil
}
