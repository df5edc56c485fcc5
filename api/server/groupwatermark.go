package server

import (
	"context"
	"fmt"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader"
)

// GetWatermark implements weir.v1.
func (s *Server) GetWatermark(ctx context.Context, req *weirv1.GetWatermarkRequest) (*weirv1.GetWatermarkResponse, error) {
	view, header, group, err := s.awaitGroup(ctx, req, func(_ *fsm.View, group *fsm.Group) bool {
		return int64(group.Watermark.TS) >= req.GetAtLeast()
	})
	if err != nil {
		return nil, err
	}
	return &weirv1.GetWatermarkResponse{Header: header, Watermark: int64(group.Watermark.TS), Holder: s.watermarkHolder(view, group)}, nil
}

// watermarkHolder returns nil unless this server leads, and has tried to advance the watermark.
func (s *Server) watermarkHolder(view *fsm.View, group fsm.Group) *weirv1.WatermarkHolder {
	info, ok := s.leader.Watermark(group.ID)
	if !ok {
		return nil
	}
	h := info.Holder
	row, _ := view.Dispatcher(h.Dispatcher)
	shard, _ := view.Table(row.Table)
	out := &weirv1.WatermarkHolder{Shard: shard.Name, Node: string(h.Node), UnchangedMs: uint64(info.Still.Milliseconds())}
	who := "a shard on " + out.GetNode()
	if shard.Name != "" {
		who = fmt.Sprintf("shard %s on %s", shard.Name, h.Node)
	}
	switch {
	case h.Kind == leader.HolderDispatcher:
		out.Why, out.Detail = "not_running", fmt.Sprintf("shard %s is %s", shard.Name, h.Phase)
	case !s.hears(view, h.Incarnation):
		out.Shard, out.Why, out.Detail = "", "worker_not_heard", "the leader does not hear worker "+out.GetNode()
	case h.Kind == leader.HolderSet:
		out.Shard, out.Why, out.Detail = "", "shards_changing", "shards are starting or stopping on worker "+out.GetNode()
	case h.At.TS == 0:
		out.Why, out.Detail = "no_number", who+" has not reported a number"
	default:
		out.Why, out.Detail = "slowest", fmt.Sprintf("%s has reached %d", who, h.At.TS)
	}
	return out
}

func (s *Server) hears(view *fsm.View, inc fsm.Incarnation) bool {
	node, _ := view.NodeOf(inc)
	contact, _ := s.leader.Contact(view, &node)
	return contact.Heard && !contact.Silent
}
