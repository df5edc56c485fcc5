package server

import (
	"context"
	"slices"

	"github.com/weir-project/weir/api/internal/scope"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/health"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/commands"
)

// These keep responses within the size limit of a message.
const (
	maxTroubledSpans = 200_000
	maxTableNodes    = 8
)

// SetLagThreshold implements weir.v1.
func (s *Server) SetLagThreshold(ctx context.Context, req *weirv1.SetLagThresholdRequest) (*weirv1.SetLagThresholdResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.SetLagThresholdResponse{Header: s.verdictHeader(v)}, nil
}

// ListTroubledSpans implements weir.v1.
func (s *Server) ListTroubledSpans(ctx context.Context, req *weirv1.ListTroubledSpansRequest) (*weirv1.ListTroubledSpansResponse, error) {
	view, header, err := s.view(ctx, req)
	if err != nil {
		return nil, err
	}
	feeds, err := selectWork(view, scope.Of(ctx), req)
	if err != nil {
		return nil, err
	}
	resp, room := &weirv1.ListTroubledSpansResponse{Header: header}, maxTroubledSpans
	add := func(list *[]uint64, ids []fsm.DispatcherID) {
		for _, id := range ids[:min(len(ids), room)] {
			*list = append(*list, uint64(id))
			room--
		}
	}
	for _, feed := range feeds {
		if group, ok := view.GroupByID(feed.ID); ok {
			stalled, lagging := s.troubledShards(view, group)
			add(&resp.Stalled, stalled)
			add(&resp.Lagging, lagging)
			continue
		}
		h, _ := s.healthOf(ctx, view, feed)
		add(&resp.Stalled, h.Spans.Stalled)
		add(&resp.Skipped, h.Spans.Skipped)
		add(&resp.Lagging, h.Spans.Lagging)
		add(&resp.Copying, h.Spans.Copying)
	}
	return resp, nil
}

// selectWork returns the changefeeds and groups that a request selects and that its caller may see. A team has no changefeeds.
func selectWork(view *fsm.View, visible scope.Scope, req *weirv1.ListTroubledSpansRequest) (selected []fsm.Changefeed, _ error) {
	name := req.GetChangefeed()
	for group := range view.Groups() {
		if visible.Has(group.Name) && (name == group.Name || name == "" && req.GetIncludeGroups()) {
			selected = append(selected, group.Changefeed)
		}
	}
	switch {
	case visible.Limited() || name != "" && len(selected) > 0:
		return selected, nil
	case name == "":
		return slices.AppendSeq(selected, view.Changefeeds()), nil
	default:
		feed, err := commands.ChangefeedNamed(view, name)
		return []fsm.Changefeed{feed}, err
	}
}

// troubledShards returns the shards of a group that run, but do not work.
func (s *Server) troubledShards(view *fsm.View, group fsm.Group) (stalled, lagging []fsm.DispatcherID) {
	evaluator := s.groupEvaluator(view, group)
	for _, row := range view.Shards(group.ID) {
		if row.Phase != fsm.Running || evaluator.Working(row) {
			continue
		}
		if p, ok := s.progress(row.ID); ok && p.GetEpoch() == uint64(row.Epoch) && p.GetStallReason() == "SHARD_LAGGING" {
			lagging = append(lagging, row.ID)
		} else {
			stalled = append(stalled, row.ID)
		}
	}
	return stalled, lagging
}

// tableRenderer returns a function that gives the status of each table of a changefeed, or nil if this server cannot know it.
func (s *Server) tableRenderer(ctx context.Context, view *fsm.View, feed fsm.Changefeed) func(fsm.Table) *weirv1.TableStatus {
	var evaluate func(fsm.Table) health.TableStatus
	if feed.Status != fsm.ChangefeedRunning {
		evaluate = health.TableEvaluator(health.Input{View: view, NowMS: s.config.Wall()}, feed)
	} else {
		evaluate = s.leader.TableHealth(ctx, view, feed)
	}
	return func(table fsm.Table) *weirv1.TableStatus {
		if evaluate == nil {
			return nil
		}
		t := evaluate(table)
		out := &weirv1.TableStatus{
			State: t.State, Reason: t.Reason, Cause: t.Cause, LagMs: t.LagMS, CopiedRows: t.Copy.Rows, CopyTotal: t.Copy.Total,
			CopyEtaMs: t.Copy.ETAMS, Nodes: ownersOf(view, table),
		}
		if t.Measured {
			out.RowsPerSecond = new(t.RowsPerSecond)
		}
		return out
	}
}

func ownersOf(view *fsm.View, table fsm.Table) (names []string) {
	for row := range view.DispatchersOfTable(table.ID) {
		if n, placed := view.NodeOf(row.Incarnation); placed && !slices.Contains(names, string(n.Name)) {
			names = append(names, string(n.Name))
		}
		if len(names) == maxTableNodes {
			break
		}
	}
	slices.Sort(names)
	return names
}
