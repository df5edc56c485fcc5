package server

import (
	"context"
	"fmt"

	"google.golang.org/grpc"

	"github.com/weir-project/weir/api/internal/watch"
	"github.com/weir-project/weir/api/internal/workertext"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

// Watch implements weir.v1.
func (s *Server) Watch(req *weirv1.WatchRequest, stream grpc.ServerStreamingServer[weirv1.WatchResponse]) error {
	if route := s.routeToLeader(); route.fenced && !req.GetAllowStale() && s.mustRelay(stream.Context(), route) {
		return relayStream(s, weirv1.Changes_Watch_FullMethodName, req, stream, route)
	}
	err := s.checkMinLevel()
	if err == nil {
		send := stream.Send
		if !seesKeys(stream.Context()) {
			send = func(m *weirv1.WatchResponse) error {
				return stream.Send(workertext.WithoutKeys(m).(*weirv1.WatchResponse))
			}
		}
		err = s.watches.Serve(stream.Context(), req, send)
	}
	return s.toStatus(err, false).Err()
}

// ListEntries implements weir.v1. The log holds neither verdicts nor changes, so each page replays a part of it. The page
// token is the index of the border between the entries that have been listed and those that remain.
func (s *Server) ListEntries(ctx context.Context, req *weirv1.ListEntriesRequest) (*weirv1.ListEntriesResponse, error) {
	f := req.GetFilter()
	if err := watch.CheckFilter(f); err != nil {
		return nil, err
	}
	filters := hashStrings("entries", f.GetChangefeed(), f.GetNode(), fmt.Sprint(
		req.GetFromIndex(), req.GetToIndex(), req.GetDescending(), req.GetPeriodic(),
		f.GetKinds(), f.GetDispatcher(), f.GetOperator(), f.GetWatermarks()))
	border, err := parseNumberPage(req.GetPageToken(), filters)
	if err != nil {
		return nil, err
	}
	view, header, err := s.view(ctx, req)
	if err != nil {
		return nil, err
	}
	resp := &weirv1.ListEntriesResponse{Header: header}
	resp.OldestIndex, err = s.replica.OldestIndex()
	if err != nil {
		return nil, err
	}
	after, through, err := entryRange(req, border, resp.GetOldestIndex(), view.Meta().Index)
	if err != nil || after >= through {
		return resp, err
	}
	size := pageSize(req.GetPageSize())
	if req.GetDescending() {
		resp.Entries, border, err = s.watches.NewestEntries(ctx, req, size, after, through)
	} else {
		resp.Entries, border, err = s.watches.OldestEntries(ctx, req, size, after, through)
	}
	if after < border && border < through {
		resp.NextPageToken = numberPage(filters, border)
	}
	return resp, err
}

// entryRange returns the entries that remain to be listed: from after+1 to through.
func entryRange(req *weirv1.ListEntriesRequest, border, oldest, newest uint64) (after, through uint64, err error) {
	from, to := req.GetFromIndex(), req.GetToIndex()
	switch {
	case to != 0 && to < from:
		return 0, 0, apierror.Malformed("to_index", "is less than from_index")
	case border > newest: // another server sent the previous page
		return 0, 0, &apierror.Error{Kind: apierror.IndexNotReached, Have: newest, Want: border}
	}
	after, through = oldest, newest
	if from != 0 {
		after = max(from-1, 1) // entry 1 is Raft's configuration
	}
	if to != 0 {
		through = min(to, newest)
	}
	switch {
	case border == 0:
	case req.GetDescending():
		through = min(through, border)
	default:
		after = border
	}
	if after < oldest {
		return 0, 0, &apierror.Error{
			Kind: apierror.IndexTooOld, Have: oldest, Want: after + 1,
			Text:     fmt.Sprintf("entry %d cannot be replayed", after+1),
			Cause:    "the log is compacted",
			NextStep: fmt.Sprintf("use entry %d or later", oldest+1),
		}
	}
	return after, through, nil
}
