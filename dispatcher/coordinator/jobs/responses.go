package jobs

import (
	"context"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/commands"
)

// keepWarnings is how long a retry of a request still gets its warnings.
const keepWarnings = time.Minute

// storeWarnings keeps a request's warnings for its response, because a verdict has no room for them. The call that started the
// job may have timed out, so they also stay for a retry.
func (m *Manager) storeWarnings(ctx context.Context, req commands.Request, warnings []*weirv1.Problem) {
	if len(warnings) == 0 {
		return
	}
	id := req.GetHeader().GetRequestId()
	m.warnings.Store(id, warnings)
	m.host.Detach(ctx, func(ctx context.Context) {
		_ = m.host.Sleep(ctx, keepWarnings) // it ends early when the server stops
		m.warnings.Delete(id)
	})
}

// Warnings returns what the check of a recent request has found.
func (m *Manager) Warnings(req commands.Request) []*weirv1.Problem {
	stored, _ := m.warnings.Load(req.GetHeader().GetRequestId())
	warnings, _ := stored.([]*weirv1.Problem)
	return warnings
}

// Plugin returns the output plugin of a changefeed's slot, or "" unless a job of this server has created that slot.
func (m *Manager) Plugin(id fsm.ChangefeedID) string {
	stored, _ := m.plugins.Load(id)
	plugin, _ := stored.(string)
	return plugin
}

// forgetPlugins drops the plugins of the changefeeds that no longer exist.
func (m *Manager) forgetPlugins(view *fsm.View) {
	for key := range m.plugins.Range {
		id, _ := key.(fsm.ChangefeedID)
		if _, exists := view.ChangefeedByID(id); !exists && id <= view.Meta().LastChangefeed {
			m.plugins.Delete(id)
		}
	}
}
