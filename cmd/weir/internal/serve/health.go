package serve

import (
	"context"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/health"
)

// Health gives the API the leader's view of a changefeed's health.
func (s softState) Health(ctx context.Context, view *fsm.View, feed fsm.Changefeed) (health.Health, bool) {
	return s.leader.Health(ctx, view, feed)
}

// Schemes gives the API the URI schemes that a node advertised.
func (s softState) Schemes(inc fsm.Incarnation) *session.Schemes { return s.leader.Schemes(inc) }
