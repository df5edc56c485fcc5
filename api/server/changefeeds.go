package server

import (
	"context"

	"github.com/weir-project/weir/api/internal/nodewire"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/planning"
)

// CreateChangefeed implements weir.v1.
func (s *Server) CreateChangefeed(
	ctx context.Context, req *weirv1.CreateChangefeedRequest,
) (*weirv1.CreateChangefeedResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	resp := &weirv1.CreateChangefeedResponse{Header: s.verdictHeader(v), ChangefeedId: uint64(v.Facts.ChangefeedID), Warnings: s.warningsOf(req)}
	if plugin, ok := s.plugins.Load(v.Facts.ChangefeedID); ok {
		resp.Plugin, _ = plugin.(string)
	}
	return resp, nil
}

func createChangefeed(view *fsm.View, req *weirv1.CreateChangefeedRequest) (fsm.Command, error) {
	start, err := nodewire.ToPosition(req.GetStart())
	if err != nil {
		return nil, malformed("start", err.Error())
	}
	if field, problem := planning.CheckScope(req); field != "" {
		return nil, malformed(field, problem)
	}
	rules, err := placementRules(view, "placement", req.GetPlacement())
	if err != nil {
		return nil, err
	}
	fenced := req.GetSinkFenced() || (req.GetSinkMaxWriteMs() == 0 && planning.BuiltInSink(req.GetSink()))
	return &fsm.CreateChangefeed{
		Name: req.GetName(), Source: req.GetSource(), Sink: req.GetSink(), SinkFenced: fenced,
		SinkMaxWriteMS: req.GetSinkMaxWriteMs(), Start: start, Tables: nodewire.ToTableSpecs(req.GetTables()),
		SyncPointEvery: req.GetSyncPointEvery(), Scope: scopeToStore(view, req.GetPatterns()), Placement: rules,
	}, nil
}

// UpdateChangefeed implements weir.v1.
func (s *Server) UpdateChangefeed(
	ctx context.Context, req *weirv1.UpdateChangefeedRequest,
) (*weirv1.UpdateChangefeedResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.UpdateChangefeedResponse{Header: s.verdictHeader(v), Warnings: s.warningsOf(req)}, nil
}

func updateChangefeed(view *fsm.View, req *weirv1.UpdateChangefeedRequest) (fsm.Command, error) {
	feed, _ := view.Changefeed(req.GetName())
	update := fsm.UpdateChangefeed{
		Name: req.GetName(), Source: planning.KeepScope(feed.Source, req.GetSource()), HasSyncPoints: req.SyncPointEvery != nil,
		SyncPointEvery: req.GetSyncPointEvery(),
	}
	if req.GetSink() == "" {
		return &update, nil
	}
	if !planning.BuiltInSink(req.GetSink()) {
		return nil, malformed("sink", "must be a sqlite, postgres or mysql URI, because no other sink can be compared with the current one")
	}
	if level := view.RequireLevel(fsm.Level4); !level.OK() { // older servers cannot decode the command
		return nil, &RejectedError{Verdict: level}
	}
	return &fsm.ReplaceSink{Update: update, Sink: req.GetSink(), StatusAt: feed.StatusAt}, nil
}

// PauseChangefeed implements weir.v1.
func (s *Server) PauseChangefeed(
	ctx context.Context, req *weirv1.PauseChangefeedRequest,
) (*weirv1.PauseChangefeedResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.PauseChangefeedResponse{Header: s.verdictHeader(v), Stopping: v.Facts.Stopping()}, nil
}

// ResumeChangefeed implements weir.v1.
func (s *Server) ResumeChangefeed(
	ctx context.Context, req *weirv1.ResumeChangefeedRequest,
) (*weirv1.ResumeChangefeedResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.ResumeChangefeedResponse{Header: s.verdictHeader(v), Run: v.Facts.Run}, nil
}

func resumeChangefeed(req *weirv1.ResumeChangefeedRequest) (fsm.Command, error) {
	from, err := nodewire.ToPosition(req.GetFrom())
	if err != nil {
		return nil, malformed("from", err.Error())
	}
	return &fsm.ResumeChangefeed{
		Name: req.GetName(), HasFrom: req.GetFrom() != nil, From: from, Force: req.GetForce(),
	}, nil
}

// RemoveChangefeed implements weir.v1.
func (s *Server) RemoveChangefeed(
	ctx context.Context, req *weirv1.RemoveChangefeedRequest,
) (*weirv1.RemoveChangefeedResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.RemoveChangefeedResponse{Header: s.verdictHeader(v)}, nil
}

func removeChangefeed(view *fsm.View, req *weirv1.RemoveChangefeedRequest) (fsm.Command, error) {
	switch level := view.RequireLevel(fsm.Level3); {
	case req.GetKeepSlot() && level.OK():
		return &fsm.AbandonChangefeed{Name: req.GetName(), ID: fsm.ChangefeedID(req.GetExpectId())}, nil
	case req.GetExpectId() == 0: // below level 3 every removal keeps the slot
		return &fsm.RemoveChangefeed{Name: req.GetName()}, nil
	case req.GetKeepSlot():
		return nil, &RejectedError{Verdict: level}
	default:
		return nil, malformed("expect_id", "needs keep_slot")
	}
}

// ListChangefeeds implements weir.v1.
func (s *Server) ListChangefeeds(
	ctx context.Context, req *weirv1.ListChangefeedsRequest,
) (*weirv1.ListChangefeedsResponse, error) {
	filters := hashStrings("changefeeds")
	after, err := parseNumberPage(req.GetPageToken(), filters)
	if err != nil {
		return nil, err
	}
	view, header, err := s.view(ctx, req)
	if err != nil {
		return nil, err
	}
	resp, size := &weirv1.ListChangefeedsResponse{Header: header}, pageSize(req.GetPageSize())
	for feed := range view.Changefeeds() {
		if uint64(feed.ID) <= after {
			continue
		}
		if len(resp.GetChangefeeds()) == size {
			resp.NextPageToken = numberPage(filters, resp.GetChangefeeds()[size-1].GetId())
			break
		}
		row := s.changefeedToProto(ctx, view, feed)
		if h := row.GetHealth(); h != nil { // a page of these could exceed the message size
			h.SkippedTables, h.Copies, h.SuspectNodes = nil, nil, nil
			if source := h.GetSource(); source != nil {
				source.Findings = nil
			}
		}
		resp.Changefeeds = append(resp.Changefeeds, row)
	}
	return resp, nil
}

// GetChangefeed implements weir.v1.
func (s *Server) GetChangefeed(
	ctx context.Context, req *weirv1.GetChangefeedRequest,
) (*weirv1.GetChangefeedResponse, error) {
	view, header, err := s.view(ctx, req)
	if err != nil {
		return nil, err
	}
	feed, err := feedNamed(view, req.GetName())
	if err != nil {
		return nil, err
	}
	row := s.changefeedToProto(ctx, view, feed)
	for t := range view.Tables(feed.ID) {
		if !t.Trigger {
			row.Tables++
		}
		for range view.DispatchersOfTable(t.ID) {
			row.Dispatchers++
		}
	}
	for range view.AbsentDispatchers(feed.ID) {
		row.Absent++
	}
	for range view.Barriers(feed.ID) {
		row.Barriers++
	}
	row.Hold = watermarkHold(view, feed)
	return &weirv1.GetChangefeedResponse{Header: header, Changefeed: row}, nil
}

func feedNamed(view *fsm.View, name string) (fsm.Changefeed, error) {
	feed, ok := view.Changefeed(name)
	if !ok {
		return feed, rejectedAt(fsm.UnknownChangefeed, fsm.Facts{Changefeed: name}, view.Meta().Index)
	}
	return feed, nil
}
