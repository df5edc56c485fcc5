package server

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/weir-project/weir/api/internal/render"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/liveness"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/leader/grouphealth"
	"github.com/weir-project/weir/leader/scheduler"
)

// evaluateGroup computes a group's health. Call it through s.evaluations.
func (s *Server) evaluateGroup(ctx context.Context, view *fsm.View, group fsm.Group) (grouphealth.Health, error) {
	before := s.host.Leadership()
	evaluator := s.groupEvaluator(view, group)
	evaluator.Abandoned = func() bool { return ctx.Err() != nil }
	h := evaluator.Evaluate()
	if h.State == grouphealth.OK && (!before.Leading || s.host.Leadership() != before) {
		h.State = grouphealth.Unknown
	}
	return h, ctx.Err()
}

// Observe returns the health of each group by name, and the concerns that ListConcerns would, from one evaluation. After an election, it
// waits for the agents for at most wait. It is meant for the server's metrics, and fails only if ctx ends.
func (s *Server) Observe(ctx context.Context, view *fsm.View, wait time.Duration) (map[string]grouphealth.Health, []*weirv1.Concern, error) {
	concerns, groups, err := s.concerns(ctx, view, wait)
	byName := make(map[string]grouphealth.Health, len(groups))
	for _, e := range groups {
		byName[e.group.Name] = e.health
	}
	return byName, concerns, err
}

func (s *Server) groupEvaluator(view *fsm.View, group fsm.Group) *grouphealth.Evaluator {
	in := grouphealth.Input{View: view, WallMS: s.config.Wall(), Rejections: s.rejectionsOf(view, group.Name)}
	if s.host.Leadership().Leading {
		in.Progress = s.leader.Progress
	}
	in.Contact = func(n *fsm.Node) liveness.Contact {
		contact, leading := s.leader.Contact(view, n)
		contact.Heard = contact.Heard || !leading
		return contact
	}
	in.LastProgress = s.leader.LastProgress
	in.ReportsNumbers = sync.OnceValue(func() bool { return s.leader.HearsNumbers(view, group.ID) })
	watermark, _ := s.leader.Watermark(group.ID)
	in.LacksNumberFor = watermark.Incomplete
	in.Suspects = func() (all []grouphealth.Suspect) {
		for _, n := range scheduler.SuspectsOf(view, group.ID) {
			all = append(all, grouphealth.Suspect{Node: n.Node, Failures: n.Failures, LastMS: n.LastMS, Reason: n.Reason, Detail: n.Detail})
		}
		return all
	}
	in.Recorded = func(reason string) (int64, bool) { return s.history.ConcernSince(reason, groupSubject(group)) }
	return grouphealth.New(in, group)
}

func groupSubject(group fsm.Group) string { return "group " + group.Name }

// renderGroup renders a group with its counts, health and concerns.
func (s *Server) renderGroup(e *evaluatedGroup) *weirv1.Group {
	view, group, h := e.view, e.group, &e.health
	out := countedGroup(view, group, h)
	out.Health = string(h.State)
	concerns := s.newConcernList(view)
	concerns.addGroup(group, h)
	out.Concerns, out.WatchedBy, out.Unwatched = concerns.complete(), slices.Clone(h.WatchedBy), h.Unwatched
	if b, open := view.OpenGroupBarrier(group.ID); open {
		out.Barrier = s.renderGroupBarrier(view, group, b)
	}
	out.Watermark = int64(group.Watermark.TS)
	if out.GetWatermark() > 0 || s.leader.HearsNumbers(view, group.ID) {
		out.WatermarkHolder = s.watermarkHolder(view, group)
	}
	render.AddWorstShards(out, h)
	return out
}

// MissingGroups returns the health of each name that has workers, or rejected ones, but no group. It is meant for the server's metrics.
func (s *Server) MissingGroups(view *fsm.View) map[string]grouphealth.Health {
	names := map[string]bool{}
	for _, name := range s.rejections.Groups() {
		names[name] = true
	}
	for straggler := range view.Stragglers() {
		names[straggler.Group] = true
	}
	for n := range view.Nodes() {
		names[n.Group] = true
	}
	missing := map[string]grouphealth.Health{}
	for name := range names {
		if _, exists := view.Group(name); !exists && name != "" {
			missing[name] = s.groupEvaluator(view, fsm.Group{Name: name}).EvaluateMissing()
		}
	}
	return missing
}

// explainUnknownGroup rejects a query for a group that does not exist. If workers wait for that group, the name is no typo, and the
// error gives their concern instead of the advice to list the groups.
func (s *Server) explainUnknownGroup(view *fsm.View, name string) error {
	if name == "" { // the rejections under this name are those of agents and unknown groups, which a team must not see
		return apierror.UnknownGroup(view, name)
	}
	for _, f := range s.groupEvaluator(view, fsm.Group{Name: name}).EvaluateMissing().Concerns {
		if f.NeedsAction {
			return &apierror.RejectedError{
				Verdict: fsm.Verdict{Reason: fsm.UnknownGroup, Facts: fsm.Facts{Changefeed: name}, Index: view.Meta().Index},
				Cause:   render.ValidText(f.Summary + " " + f.Cause), NextStep: f.NextStep,
			}
		}
	}
	return apierror.UnknownGroup(view, name)
}

func countedGroup(view *fsm.View, group fsm.Group, h *grouphealth.Health) *weirv1.Group {
	out := render.Group(group.Changefeed)
	out.ResizeLeft = view.ShardsToReplace(&group.Changefeed)
	out.Shards, out.Running, out.Parked, out.Workers = uint32(h.Shards), uint32(h.Running), uint32(h.Parked), uint32(h.Workers)
	out.ParkedOnRequest = uint32(h.ParkedOnRequest)
	return out
}
