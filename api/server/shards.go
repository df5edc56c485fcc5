package server

import (
	"context"
	"iter"
	"strconv"

	"google.golang.org/grpc"

	"github.com/weir-project/weir/api/internal/apierror"
	"github.com/weir-project/weir/api/internal/render"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/shardkey"
)

// ListShards implements weir.v1.
func (s *Server) ListShards(ctx context.Context, req *weirv1.ListShardsRequest) (*weirv1.ListShardsResponse, error) {
	filters := hashStrings("shards", req.GetGroup(), strconv.FormatBool(req.GetNotRunning()))
	after, err := parseNumberPage(req.GetPageToken(), filters)
	if err != nil {
		return nil, err
	}
	view, header, done, err := s.viewInTurn(ctx, req)
	if err != nil {
		return nil, err
	}
	defer done()
	group, ok := view.Group(req.GetGroup())
	if !ok {
		return nil, apierror.UnknownGroup(view, req.GetGroup())
	}
	resp := &weirv1.ListShardsResponse{Header: header}
	evaluator := s.groupEvaluator(view, group)
	for t, d := range shardsAfter(view, group.ID, fsm.TableID(after)) {
		working := evaluator.Working(d)
		if req.GetNotRunning() && working {
			continue
		}
		if len(resp.GetShards()) == pageSize(req.GetPageSize()) {
			resp.NextPageToken = numberPage(filters, after)
			break
		}
		shard := render.Shard(view, t, d)
		s.addProgress(shard, d)
		shard.Working = working
		if reason, detail, found := evaluator.Obstacle(t, d); found {
			shard.Reason, shard.Detail = reason, render.ValidText(detail)
		}
		resp.Shards = append(resp.Shards, shard)
		after = uint64(t.ID)
	}
	return resp, nil
}

// shardsAfter is View.Shards from a page's start on. It does not look up the dispatchers of earlier pages.
func shardsAfter(view *fsm.View, group fsm.ChangefeedID, after fsm.TableID) iter.Seq2[fsm.Table, fsm.Dispatcher] {
	return func(yield func(fsm.Table, fsm.Dispatcher) bool) {
		for t := range view.Tables(group) {
			if t.ID <= after || t.Dropping {
				continue
			}
			for d := range view.DispatchersOfTable(t.ID) {
				if !yield(t, d) {
					return
				}
			}
		}
	}
}

// addProgress adds what the shard's current owner has reported in its heartbeats.
func (s *Server) addProgress(shard *weirv1.Shard, d fsm.Dispatcher) {
	if s.config.Soft == nil {
		return
	}
	p, ok := s.config.Soft.Progress(d.ID)
	if !ok || p.Epoch != d.Epoch {
		return
	}
	shard.Load = p.Rows
	if shard.GetReason() == "" {
		shard.Reason, shard.Detail = fsm.DisplayText(p.StallReason), fsm.DisplayText(p.StallDetail)
	}
}

// GetOwner implements weir.v1.
func (s *Server) GetOwner(ctx context.Context, req *weirv1.GetOwnerRequest) (*weirv1.GetOwnerResponse, error) {
	if req.GetSubject() == nil {
		return nil, apierror.Malformed("key", "is missing").Next("set key or shard")
	}
	view, header, err := s.view(ctx, req)
	if err != nil {
		return nil, err
	}
	group, ok := view.Group(req.GetGroup())
	if !ok {
		return nil, apierror.UnknownGroup(view, req.GetGroup())
	}
	name := req.GetShard()
	if _, byKey := req.GetSubject().(*weirv1.GetOwnerRequest_Key); byKey {
		name = shardkey.ShardOf(req.GetKey(), group.Group.Count)
	}
	t, d, ok := view.Shard(group, name)
	if !ok {
		return nil, apierror.RejectedAt(fsm.UnknownShard, fsm.Facts{Changefeed: group.Name, Table: name}, view.Meta().Index)
	}
	return &weirv1.GetOwnerResponse{Header: header, Owner: render.Owner(view, t, d)}, nil
}

// WatchOwners implements weir.v1.
func (s *Server) WatchOwners(req *weirv1.WatchOwnersRequest, stream grpc.ServerStreamingServer[weirv1.WatchOwnersResponse]) error {
	err := s.requireLog()
	if err == nil {
		err = s.watches.ServeOwners(stream.Context(), req.GetGroup(), s.accountOf(stream.Context()).Query, stream.Send)
	}
	return s.toStatus(err, false).Err()
}
