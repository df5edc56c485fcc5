package server

import (
	"context"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/health"
	"github.com/weir-project/weir/dispatcher/changefeed/sourcestatus"
	"github.com/weir-project/weir/fsm"
)

// maxConcernsInHealth bounds ChangefeedHealth.concerns.
const maxConcernsInHealth = 20

// healthOf returns a changefeed's health. That of a running changefeed depends on heartbeats, which only the leader receives, so
// a follower does not know it. The result then has only the concerns that follow from the replicated state.
func (s *Server) healthOf(ctx context.Context, view *fsm.View, feed fsm.Changefeed) (h health.Health, known bool) {
	if h, known = s.leader.Health(ctx, view, feed); known {
		return h, true
	}
	return health.Evaluate(health.Input{View: view, NowMS: s.config.Wall()}, feed), feed.Status != fsm.ChangefeedRunning
}

// healthToProto returns nil if the health is not known.
func (s *Server) healthToProto(ctx context.Context, view *fsm.View, feed fsm.Changefeed) *weirv1.ChangefeedHealth {
	h, known := s.healthOf(ctx, view, feed)
	if !known {
		return nil
	}
	out := &weirv1.ChangefeedHealth{
		State: weirv1.HealthState(h.State), Reason: h.Reason, Detail: h.Detail, SinceUnixMs: h.SinceMS, LagMs: h.LagMS,
		SkippedCount: uint32(h.SkippedCount), CopyCount: uint32(h.CopyCount), DifferingCount: uint32(h.DifferingCount), Lagging: h.Lagging,
	}
	c := s.newConcernList(view)
	c.addChangefeed(feed, &h)
	out.Concerns = c.sorted()[:min(len(c.all), maxConcernsInHealth)]
	if h.Measured {
		out.RowsPerSecond = new(h.RowsPerSecond)
	}
	if h.Source != nil {
		out.Source = sourcestatus.Encode(&h.Source.Report)
		out.Source.ObservedUnixMs, out.Source.Stale = h.Source.ObservedMS, h.Source.Stale
	}
	for _, t := range h.Skipped {
		out.SkippedTables = append(out.SkippedTables, &weirv1.SkippedTable{
			Table: &weirv1.TableRef{Schema: t.Table.Schema, Name: t.Table.Name}, Reason: t.Reason, Detail: t.Detail,
		})
	}
	for _, n := range h.Suspects {
		out.SuspectNodes = append(out.SuspectNodes, &weirv1.SuspectNode{
			Node: string(n.Node), Reason: n.Reason, Detail: n.Detail, SinceUnixMs: n.SinceMS, NextStep: n.NextStep,
		})
	}
	for _, c := range h.Copies {
		out.Copies = append(out.Copies, &weirv1.TableCopy{
			Table: &weirv1.TableRef{Schema: c.Table.Schema, Name: c.Table.Name}, Rows: c.Rows, Total: c.Total, EtaMs: c.ETAMS,
			StaleSinceUnixMs: c.StaleSinceMS,
		})
	}
	return out
}
