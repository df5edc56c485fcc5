package server

import (
	"context"
	"iter"
	"strconv"
	"strings"
	"sync"

	"google.golang.org/grpc"

	"github.com/weir-project/weir/api/internal/render"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/shardkey"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/leader/grouphealth"
)

// ListShards implements weir.v1.
func (s *Server) ListShards(ctx context.Context, req *weirv1.ListShardsRequest) (*weirv1.ListShardsResponse, error) {
	filters := hashStrings("shards", req.GetGroup(), strconv.FormatBool(req.GetNotRunning()), req.GetNameContains())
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
		return nil, s.explainUnknownGroup(view, req.GetGroup())
	}
	resp := &weirv1.ListShardsResponse{Header: header}
	evaluator := s.groupEvaluator(view, group)
	nowMS, part := s.config.Wall(), strings.ToLower(req.GetNameContains())
	attempts := sync.OnceValue(func() map[fsm.DispatcherID]uint64 { return s.leader.NextAttempts(group.ID) })
	for t, d := range selectShards(view, group, req.GetShard(), fsm.TableID(after)) {
		if !strings.Contains(strings.ToLower(t.Name), part) {
			continue
		}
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
		shard.Working, shard.SinceUnixMs = working, max(view.WallMS(d.PhaseMS, nowMS), 0)
		for ended := range view.History(d.ID) { // its date is more exact, and two owners must not seem to overlap
			shard.SinceUnixMs = max(shard.GetSinceUnixMs(), ended.WallMS)
		}
		if d.Phase == fsm.Absent && d.Failures > 0 && attempts()[d.ID] != 0 {
			shard.NextAttemptUnixMs = view.WallMS(attempts()[d.ID], nowMS)
		}
		if reason, detail, found := evaluator.Obstacle(t, d); found {
			render.SetProblem(shard, reason, detail)
		}
		resp.Shards = append(resp.Shards, shard)
		after = uint64(t.ID)
	}
	return resp, nil
}

// selectShards returns the shard with the given name or, without one, View.Shards from a page's start on. It does not look up the
// dispatchers of earlier pages.
func selectShards(view *fsm.View, group fsm.Group, name string, after fsm.TableID) iter.Seq2[fsm.Shard, fsm.Dispatcher] {
	return func(yield func(fsm.Shard, fsm.Dispatcher) bool) {
		if name != "" {
			if t, d, ok := view.Shard(group, name); ok {
				yield(t, d)
			}
			return
		}
		for t := range view.Tables(group.ID) {
			if t.ID <= after || t.Dropping {
				continue
			}
			for d := range view.DispatchersOfTable(t.ID) {
				if !yield(fsm.Shard{Table: t, Group: group.Name}, d) {
					return
				}
			}
		}
	}
}

// addProgress adds what the shard's current owner has reported in its heartbeats.
func (s *Server) addProgress(shard *weirv1.Shard, d fsm.Dispatcher) {
	p, ok := s.leader.Progress(d.ID)
	if !ok || p.Epoch != d.Epoch {
		return
	}
	shard.Load = p.Rows
	if p.HasShardLag {
		shard.LagMs = new(p.ShardLagMS)
	}
	if shard.GetReason() == "" || p.StallReason == grouphealth.ReasonShardSaving {
		render.SetProblem(shard, p.StallReason, p.StallDetail)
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
		name = shardOfKey(view, &group, req.GetKey())
	}
	t, d, ok := view.Shard(group, name)
	if !ok {
		return nil, apierror.RejectedAt(fsm.UnknownShard, fsm.Facts{Changefeed: group.Name, Table: name}, view.Meta().Index)
	}
	return &weirv1.GetOwnerResponse{Header: header, Owner: render.Owner(view, t, d)}, nil
}

// shardOfKey reads the whole group only while the key's shard has another count than the group.
func shardOfKey(view *fsm.View, group *fsm.Group, key string) string {
	name := shardkey.ShardOf(key, group.ShardCount())
	if t, ok := view.TableNamed(group.Changefeed, "", name); !group.IsResized() || (ok && group.KeysOf(&t).Count == group.ShardCount()) {
		return name
	}
	hash := shardkey.Hash(key)
	for t := range view.Tables(group.ID) {
		if keys := group.KeysOf(&t); hash%uint64(keys.Count) == uint64(keys.Number) {
			return t.Name
		}
	}
	return name // the group is being removed
}

// WatchOwners implements weir.v1.
func (s *Server) WatchOwners(req *weirv1.WatchOwnersRequest, stream grpc.ServerStreamingServer[weirv1.WatchOwnersResponse]) error {
	if route := s.routeToLeader(); route.fenced && s.mustRelay(stream.Context(), route) {
		return relayStream(s, weirv1.Groups_WatchOwners_FullMethodName, req, stream, route)
	}
	err := s.watches.ServeOwners(stream.Context(), req, s.accountOf(stream.Context()).Query, stream.Send)
	return s.toStatus(err, false).Err()
}
