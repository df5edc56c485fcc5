package plane

import (
	"context"

	"github.com/weir-project/weir/api/server"
	"github.com/weir-project/weir/dispatcher/changefeed/health"
	"github.com/weir-project/weir/dispatcher/changefeed/inspection"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/concern"
	"github.com/weir-project/weir/internal/base/liveness"
	"github.com/weir-project/weir/leader"
	"github.com/weir-project/weir/leader/scheduler"
)

// softState exposes the leader's unreplicated state to the API.
type softState struct{ leader *leader.Leader }

// LastProgress lets a group's health bridge a move.
func (s softState) LastProgress(ended *fsm.PlacementRecord) (session.Progress, bool) {
	return s.leader.LastProgress(ended)
}

// HearsNumbers lets a group's health know that new shards may wait for the first watermark.
func (s softState) HearsNumbers(view *fsm.View, group fsm.ChangefeedID) bool {
	return s.leader.HearsNumbers(view, group)
}

// Progress implements server.SoftState.
func (s softState) Progress(id fsm.DispatcherID) (session.Progress, bool) {
	return s.leader.Progress(id)
}

// ObserveSource makes the API server inspect sources.
func (s softState) ObserveSource(feed fsm.Changefeed, report *inspection.Report, failure string) {
	s.leader.ObserveSource(feed, report, failure)
}

// ObserveTables lets the API server report the findings of reconciliations.
func (s softState) ObserveTables(feed fsm.Changefeed, findings []concern.Concern) {
	s.leader.ObserveTables(feed, findings)
}

// ExplainPlacement lets the API server explain the scheduler's decisions.
func (s softState) ExplainPlacement(id fsm.DispatcherID) (scheduler.Explanation, bool) {
	return s.leader.ExplainPlacement(id)
}

// NextAttempts lets the API server say when failed shards start again.
func (s softState) NextAttempts(group fsm.ChangefeedID) map[fsm.DispatcherID]uint64 {
	return s.leader.NextAttempts(group)
}

// Watermark lets the API server say what holds a group's watermark.
func (s softState) Watermark(id fsm.ChangefeedID) (leader.WatermarkInfo, bool) {
	return s.leader.Watermark(id)
}

// GroupRate lets the API server record the load of groups.
func (s softState) GroupRate(view *fsm.View, group fsm.ChangefeedID) (uint64, bool) {
	return s.leader.GroupRate(view, group)
}

// ShardRate lets the API server say which shards are busy.
func (s softState) ShardRate(row fsm.Dispatcher) uint64 { return s.leader.ShardRate(row) }

// Contact tells the API server which workers the leader hears.
func (s softState) Contact(view *fsm.View, n *fsm.Node) (liveness.Contact, bool) {
	return s.leader.Contact(view, n)
}

// DryRun lets the API server show the scheduler's next round.
func (s softState) DryRun() (scheduler.Plan, bool) { return s.leader.DryRun() }

// Lease implements server.SoftState.
func (s softState) Lease(inc fsm.Incarnation) (server.LeaseState, bool) {
	l, ok := s.leader.Lease(inc)
	if !ok || !l.Heard {
		return server.LeaseState{}, false
	}
	return server.LeaseState{
		HeardAge: l.HeardAge, Named: l.Named, GateOpen: l.GateOpen, GateReason: l.GateReason, SetHashEqual: l.SetHashEqual,
		ExpiresIn: l.ExpiresIn, Silenced: l.Silenced,
	}, true
}

// Health gives the API the leader's view of a changefeed's health.
func (s softState) Health(ctx context.Context, view *fsm.View, feed fsm.Changefeed) (health.Health, bool) {
	return s.leader.Health(ctx, view, feed)
}

// TableHealth gives the API the leader's view of a changefeed's tables.
func (s softState) TableHealth(ctx context.Context, view *fsm.View, feed fsm.Changefeed) func(fsm.Table) health.TableStatus {
	return s.leader.TableHealth(ctx, view, feed)
}

// Schemes gives the API the URI schemes that a node advertised.
func (s softState) Schemes(inc fsm.Incarnation) *session.Schemes { return s.leader.Schemes(inc) }

// Ineligible tells the API which nodes may not run a changefeed.
func (s softState) Ineligible(view *fsm.View, inc fsm.Incarnation, feed fsm.Changefeed) string {
	return s.leader.Ineligible(view, inc, feed)
}

// NoteApplicant is an optional extension of server.SoftState.
func (s softState) NoteApplicant(group string) { s.leader.NoteApplicant(group) }
