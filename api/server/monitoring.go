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
	if scope.Of(ctx).Limited() { // a team has no changefeeds
		return &weirv1.ListTroubledSpansResponse{Header: header}, nil
	}
	feeds := slices.Collect(view.Changefeeds())
	if req.GetChangefeed() != "" {
		feed, err := commands.ChangefeedNamed(view, req.GetChangefeed())
		if err != nil {
			return nil, err
		}
		feeds = []fsm.Changefeed{feed}
	}
	resp, room := &weirv1.ListTroubledSpansResponse{Header: header}, maxTroubledSpans
	add := func(list *[]uint64, ids []fsm.DispatcherID) {
		for _, id := range ids[:min(len(ids), room)] {
			*list = append(*list, uint64(id))
			room--
		}
	}
	for _, feed := range feeds {
		h, _ := s.healthOf(ctx, view, feed)
		add(&resp.Stalled, h.Spans.Stalled)
		add(&resp.Skipped, h.Spans.Skipped)
		add(&resp.Lagging, h.Spans.Lagging)
		add(&resp.Copying, h.Spans.Copying)
	}
	return resp, nil
}

// tableHealthSource is an optional extension of SoftState.
type tableHealthSource interface {
	TableHealth(ctx context.Context, view *fsm.View, feed fsm.Changefeed) func(fsm.Table) health.TableStatus
}

// tableRenderer returns a function that gives the status of each table of a changefeed, or nil if this server cannot know it.
func (s *Server) tableRenderer(ctx context.Context, view *fsm.View, feed fsm.Changefeed) func(fsm.Table) *weirv1.TableStatus {
	var evaluate func(fsm.Table) health.TableStatus
	if feed.Status != fsm.ChangefeedRunning {
		evaluate = health.TableEvaluator(health.Input{View: view, NowMS: s.config.Wall()}, feed)
	} else if source, ok := s.config.Soft.(tableHealthSource); ok {
		evaluate = source.TableHealth(ctx, view, feed)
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
