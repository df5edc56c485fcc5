package server

import (
	"context"
	"fmt"

	"github.com/weir-project/weir/api/internal/history"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

// maxEventKinds bounds a filter that every stored event is compared with.
const maxEventKinds = 32

// ListEvents implements weir.v1.
func (s *Server) ListEvents(ctx context.Context, req *weirv1.ListEventsRequest) (*weirv1.ListEventsResponse, error) {
	if len(req.GetKinds()) > maxEventKinds {
		return nil, apierror.Malformed("kinds", "has more than 32 elements")
	}
	filters := hashStrings("events", req.GetChangefeed(), req.GetGroup(), req.GetNode(), fmt.Sprint(req.GetKinds(), req.GetOnlyProblems()))
	cursor, _, err := parsePage(req.GetPageToken(), filters)
	if err != nil {
		return nil, err
	}
	header, err := s.historyHeader(ctx, req)
	if err != nil {
		return nil, err
	}
	resp, next, err := s.history.Events(ctx, req, cursor, pageSize(req.GetPageSize()))
	if err != nil {
		return nil, err
	}
	seesText := seesTextOf(ctx)
	for _, e := range resp.GetEvents() {
		if !seesText(e.GetGroup()) {
			history.RemoveNodeText(e)
		}
	}
	resp.Header = header
	if next != "" {
		resp.NextPageToken = pageToken{filters: filters, after: next}.String()
	}
	return resp, nil
}

// ListSeries implements weir.v1.
func (s *Server) ListSeries(ctx context.Context, req *weirv1.ListSeriesRequest) (*weirv1.ListSeriesResponse, error) {
	header, err := s.historyHeader(ctx, req)
	if err != nil {
		return nil, err
	}
	resp, err := s.history.Series(ctx, req)
	if err != nil {
		return nil, err
	}
	resp.Header = header
	return resp, nil
}

// historyHeader applies a query's read options. A server that restarts without a quorum may have no state, but has its history.
func (s *Server) historyHeader(ctx context.Context, q query) (*weirv1.ResponseHeader, error) {
	if read := q.GetRead(); read.GetConsistency() == weirv1.Consistency_CONSISTENCY_STALE && read.GetMinIndex() == 0 {
		return s.localHeader(), nil
	}
	_, header, err := s.view(ctx, q)
	return header, err
}

// PullHistory implements weir.v1.
func (s *Server) PullHistory(_ context.Context, req *weirv1.PullHistoryRequest) (*weirv1.PullHistoryResponse, error) {
	view, err := s.host.LocalView()
	if err != nil {
		return nil, err
	}
	resp := s.history.Records(req)
	resp.Cluster = view.Meta().Cluster
	return resp, nil
}

// Applied tells the history of a log entry. The backend must call it for each entry, before any view shows that entry.
func (s *Server) Applied(entry fsm.Entry, verdicts []fsm.Verdict) { s.history.Applied(entry, verdicts) }

// recordCall tells the history of a call that this server has completed as the leader.
func (s *Server) recordCall(req, resp any) {
	m, mutates := req.(mutation)
	reply, ok := resp.(interface{ GetHeader() *weirv1.ResponseHeader })
	if mutates && (!ok || !reply.GetHeader().GetReplayed()) {
		s.history.Completed(req, m.GetHeader().GetBy())
	}
}

// historySource implements history.Source.
type historySource struct{ server *Server }

func (h historySource) Observe(ctx context.Context, view *fsm.View) ([]*weirv1.Concern, []history.Sample, error) {
	concerns, groups, err := h.server.concerns(ctx, view, h.server.limits.Call)
	if err != nil {
		return nil, nil, err
	}
	return concerns, h.samples(ctx, view, groups), nil
}

func (h historySource) samples(ctx context.Context, view *fsm.View, groups []*evaluatedGroup) (samples []history.Sample) {
	for feed := range view.Changefeeds() {
		if health := h.server.healthToProto(ctx, view, feed); health != nil {
			samples = append(samples, changefeedSample(feed.Name, health))
		}
	}
	for _, e := range groups {
		counts, sample := h.server.renderGroup(e), history.Sample{Name: e.group.Name}
		sample.Set(history.Shards, float64(counts.GetShards()))
		sample.Set(history.RunningShards, float64(counts.GetRunning()))
		sample.Set(history.Workers, float64(counts.GetWorkers()))
		if lag := counts.GetLag(); lag != nil {
			sample.Set(history.LagSeconds, float64(lag.GetLagMs())/1000)
		}
		if rate, measured := h.server.leader.GroupRate(e.view, e.group.ID); measured {
			sample.Set(history.RowsPerSecond, float64(rate))
		}
		samples = append(samples, sample)
	}
	return samples
}

func changefeedSample(name string, health *weirv1.ChangefeedHealth) history.Sample {
	sample := history.Sample{Name: name}
	if health.GetLagMs() >= 0 {
		sample.Set(history.LagSeconds, float64(health.GetLagMs())/1000)
	}
	if health.RowsPerSecond != nil {
		sample.Set(history.RowsPerSecond, float64(health.GetRowsPerSecond()))
	}
	if source := health.GetSource(); source.GetObservedUnixMs() != 0 && !source.GetStale() {
		sample.Set(history.RetainedWALBytes, float64(source.GetRetainedBytes()))
	}
	return sample
}

func (h historySource) Expand(e *weirv1.HistoryEvent) *weirv1.HistoryEvent {
	return h.server.texts.Show(e, func(string) bool { return true }).(*weirv1.HistoryEvent)
}

func (h historySource) Peers() map[fsm.ServerID]weirv1.HistoryClient {
	s, peers := h.server, map[fsm.ServerID]weirv1.HistoryClient{}
	for _, m := range s.replica.Members() {
		address := s.host.AddressOf(m.ID)
		if address == "" || m.ID == s.config.ID {
			continue
		}
		if cc, err := s.peers.Get(address); err == nil {
			peers[m.ID] = weirv1.NewHistoryClient(cc)
		}
	}
	return peers
}

func (h historySource) DiskLow() bool {
	state := h.server.replica.Disk().GetState()
	return state == weirv1.DiskState_DISK_STATE_LOW || state == weirv1.DiskState_DISK_STATE_FULL
}

// LastLag returns the newest lag that any leader has recently recorded for a changefeed, and when it was measured.
func (s *Server) LastLag(changefeed string) (lagMS, atUnixMS int64, ok bool) {
	return s.history.LastLag(changefeed)
}
