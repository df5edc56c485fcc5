package server

import (
	"context"
	"fmt"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

// ListNodes implements weir.v1.
func (s *Server) ListNodes(ctx context.Context, req *weirv1.ListNodesRequest) (*weirv1.ListNodesResponse, error) {
	filters := hashStrings("nodes")
	after, first, err := parsePage(req.GetPageToken(), filters)
	if err != nil {
		return nil, err
	}
	view, header, err := s.view(ctx, req)
	if err != nil {
		return nil, err
	}
	resp, size := &weirv1.ListNodesResponse{Header: header}, pageSize(req.GetPageSize())
	for node := range view.Nodes() {
		if !first && string(node.Name) <= after {
			continue
		}
		if n := len(resp.GetNodes()); n == size {
			resp.NextPageToken = pageToken{filters: filters, after: resp.GetNodes()[n-1].GetName()}.String()
			break
		}
		resp.Nodes = append(resp.Nodes, s.nodeToProto(view, node))
	}
	return resp, nil
}

// GetNode implements weir.v1.
func (s *Server) GetNode(ctx context.Context, req *weirv1.GetNodeRequest) (*weirv1.GetNodeResponse, error) {
	view, header, err := s.view(ctx, req)
	if err != nil {
		return nil, err
	}
	name := fsm.NodeName(req.GetName())
	node, ok := view.Node(name)
	if !ok {
		return nil, rejectedAt(fsm.UnknownNode, fsm.Facts{Node: name}, view.Meta().Index)
	}
	row := s.nodeToProto(view, node)
	row.Pending = uint32(view.PendingCount(node.Incarnation))
	return &weirv1.GetNodeResponse{Header: header, Node: row}, nil
}

// FenceNode implements weir.v1.
func (s *Server) FenceNode(ctx context.Context, req *weirv1.FenceNodeRequest) (*weirv1.FenceNodeResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.FenceNodeResponse{Header: s.verdictHeader(v), Incarnation: uint64(v.Facts.Incarnation)}, nil
}

// StartDrain implements weir.v1.
func (s *Server) StartDrain(ctx context.Context, req *weirv1.StartDrainRequest) (*weirv1.StartDrainResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.StartDrainResponse{Header: s.verdictHeader(v)}, nil
}

// ClearDrain implements weir.v1.
func (s *Server) ClearDrain(ctx context.Context, req *weirv1.ClearDrainRequest) (*weirv1.ClearDrainResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.ClearDrainResponse{Header: s.verdictHeader(v)}, nil
}

// eligibility reports whether a node may run a changefeed. It returns true if that is unknown.
type eligibility func(*fsm.View, fsm.Node, fsm.Changefeed) bool

// drainToProto returns the progress of a node's drain, or nil if the node is not draining.
func drainToProto(view *fsm.View, n fsm.Node, mayRun eligibility) *weirv1.Drain {
	if !n.Draining {
		return nil
	}
	left := view.DrainLeft(n)
	return &weirv1.Drain{
		Since: n.DrainSince, By: n.DrainBy, From: n.DrainFrom, Left: left, ConfirmedAt: n.DrainedAt,
		WaitsFor: drainWaitsFor(view, n, left, mayRun),
	}
}

// drainWaitsFor describes what a drain is waiting for. It returns "" once the drain is complete.
func drainWaitsFor(view *fsm.View, n fsm.Node, left uint64, mayRun eligibility) string {
	switch {
	case left > 0 && !anyAvailable(view, func(fsm.Node) bool { return true }):
		return fmt.Sprintf("a node that can take its work: all are down, fenced or draining, so %d dispatchers cannot move; "+
			"start another node, or end a drain with: weir node clear NAME", left)
	case left > 0:
		if rule := ruleBlockingDrain(view, n); rule != "" {
			return rule
		}
		if feed, pinned := pinnedTo(view, n, mayRun); pinned {
			return fmt.Sprintf("another node that supports the source and the sink of changefeed %s; start one", feed.Name)
		}
		return fmt.Sprintf("%d dispatchers to leave it; see them with: weir dispatcher list --node %s", left, n.Name)
	case n.DrainedAt == 0 && n.Status == fsm.NodeStatusLive:
		return "the node to confirm that it runs no dispatchers"
	default:
		return ""
	}
}

// pinnedTo returns a changefeed that runs on a draining node and that no available node supports.
func pinnedTo(view *fsm.View, n fsm.Node, mayRun eligibility) (fsm.Changefeed, bool) {
	for feed := range view.Changefeeds() {
		supports := func(other fsm.Node) bool { return mayRun(view, other, feed) }
		if running, _ := view.RunningSet(feed.ID, n.Incarnation); running > 0 && !anyAvailable(view, supports) {
			return feed, true
		}
	}
	return fsm.Changefeed{}, false
}

// anyAvailable reports whether a live node that is not draining matches.
func anyAvailable(view *fsm.View, matches func(fsm.Node) bool) bool {
	for n := range view.Nodes() {
		if n.Status == fsm.NodeStatusLive && !n.Draining && matches(n) {
			return true
		}
	}
	return false
}
