package server

import (
	"context"
	"time"

	"github.com/weir-project/weir/api/internal/render"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/nodewire"
)

func (s *Server) changefeedToProto(ctx context.Context, view *fsm.View, f fsm.Changefeed) *weirv1.Changefeed {
	out := render.Changefeed(f)
	out.Health = s.healthToProto(ctx, view, f)
	return out
}

func (s *Server) dispatcherToProto(view *fsm.View, d fsm.Dispatcher) *weirv1.Dispatcher {
	out := render.Dispatcher(view, d)
	// Ignore progress reported under another epoch.
	if p, ok := s.progress(d.ID); ok && p.GetEpoch() == uint64(d.Epoch) {
		out.Progress = p
	}
	if out.GetShard() {
		out.LoadPerSecond = s.leader.ShardRate(d)
	}
	return out
}

func (s *Server) progress(id fsm.DispatcherID) (*weirv1.Progress, bool) {
	p, ok := s.leader.Progress(id)
	if !ok {
		return nil, false
	}
	return nodewire.FromProgress(p), true
}

func (s *Server) nodeToProto(view *fsm.View, n fsm.Node) *weirv1.Node {
	out := render.Node(view, n)
	out.Drain = render.Drain(view, n, s.host.MayRun)
	if schemes := s.leader.Schemes(n.Incarnation); schemes != nil {
		out.SourceSchemes, out.SinkSchemes = schemes.Sources, schemes.Sinks
	}
	if s.host.Leadership().Leading {
		out.Version, out.Capabilities = s.coordinator.Tasks().DeclarationOf(n.Incarnation)
	}
	if l, _ := s.leader.Lease(n.Incarnation); l.Heard {
		out.Lease = &weirv1.Lease{
			HeardAgeMs: uint64(max(l.HeardAge, 0).Milliseconds()), Named: l.Named, GateOpen: l.GateOpen,
			GateReason: l.GateReason, SetHashEqual: l.SetHashEqual, ExpiresInMs: uint64(max(l.ExpiresIn, 0).Milliseconds()),
			Silenced: l.Silenced,
		}
	}
	return out
}

// holderSilence is twice the longest heartbeat period. A new process waits longer than this for its name, so a holder that was heard
// more recently has outlived that process's start, and is not its crashed predecessor.
const holderSilence = 2 * time.Second

// silent reports whether the leader has not heard from an incarnation lately.
func (s *Server) silent(inc fsm.Incarnation) bool {
	age, heard := s.heardAge(inc)
	return !heard || age > holderSilence
}
