package server

import (
	"github.com/weir-project/weir/api/internal/render"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/scheduler"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/health/grouphealth"
)

// groupRenderer returns a function that renders the groups of a view with their counts, health and concerns.
func (s *Server) groupRenderer(view *fsm.View) func(fsm.Changefeed) *weirv1.Group {
	evaluator := grouphealth.New(view, s.heardAge)
	if s.config.Soft != nil {
		evaluator.UseProgress(s.config.Soft.Progress)
	}
	for _, n := range scheduler.Suspects(view) {
		evaluator.AddSuspect(grouphealth.Suspect{
			Node: n.Node, Group: n.Changefeed, Failures: n.Failures, LastMS: n.LastMS, Reason: n.Reason, Detail: n.Detail,
		})
	}
	logEpochMS := s.config.Wall() - int64(view.Meta().TimeMS)
	return func(group fsm.Changefeed) *weirv1.Group {
		h := evaluator.Evaluate(group)
		out := countedGroup(group, &h)
		out.Health = string(h.State)
		for _, f := range h.Findings {
			// Tools that predate groups read concerns too. They act on the fields that name a changefeed, node or dispatcher, so
			// those stay empty.
			x := &weirv1.Concern{
				Severity: warning, Reason: f.Reason, Subject: "group " + group.Name, Group: group.Name,
				Detail: render.ValidText(f.Detail), NextStep: f.NextStep, Command: f.Command,
				Summary: render.ValidText(f.Summary), Cause: render.ValidText(f.Cause),
			}
			if f.NeedsAction {
				x.Severity = actionRequired
			}
			if f.SinceMS != 0 {
				x.SinceUnixMs = logEpochMS + int64(f.SinceMS)
			}
			out.Concerns = append(out.Concerns, x)
		}
		return out
	}
}

func countedGroup(group fsm.Changefeed, h *grouphealth.Health) *weirv1.Group {
	out := render.Group(group)
	out.Shards, out.Running, out.Parked, out.Workers = uint32(h.Shards), uint32(h.Running), uint32(h.Parked), uint32(h.Workers)
	return out
}
