package grouphealth

import (
	"fmt"
	"time"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/concern"
)

// ReasonWorkerMayContinue reports workers in failsafe mode that the cluster cannot tell to stop.
const ReasonWorkerMayContinue = "WORKER_MAY_CONTINUE"

// maxNamedWorkers limits the names in that finding.
const maxNamedWorkers = 5

// Stragglers describes the workers that are out of contact and may still commit, whether or not they have expired. It needs only the
// group's name, so it works for a removed group too.
func (e *Evaluator) Stragglers() []concern.Concern {
	var names string
	count, sinceMS, untilMS := 0, e.WallMS, e.WallMS
	add := func(node fsm.NodeName, since, until int64) {
		count++
		sinceMS, untilMS = min(sinceMS, since), max(untilMS, until)
		if count <= maxNamedWorkers {
			names += ", " + string(node)
		}
	}
	for s, working := range e.View.Stragglers() {
		if working && s.Group == e.group.Name {
			add(s.Node, e.wall(s.SinceMS), e.wall(s.UntilMS))
		}
	}
	for _, w := range e.workers {
		if w.Silent && w.FailsafeMS > 0 && e.View.Load(w.Incarnation).Placements > 0 {
			add(w.Name, e.before(w.Silence), e.before(w.Silence)+int64(fsm.LongestWaitMS+w.FailsafeWaitMS()))
		}
	}
	if count == 0 {
		return nil
	}
	if count > maxNamedWorkers {
		names += fmt.Sprintf(" and %d more", count-maxNamedWorkers)
	}
	// Rounding up to a minute keeps the text stable, although the age of a silence is measured anew each time.
	until := time.UnixMilli(untilMS).UTC().Add(time.Minute).Format("2006-01-02 15:04 UTC")
	cause := fmt.Sprintf("the cluster does not hear %s, which may keep committing in failsafe mode until %s, or until other workers "+
		"have claimed the shards", names[len(", "):], until)
	return []concern.Concern{{
		Reason: ReasonWorkerMayContinue, Detail: cause, Cause: advice.Sentence(cause), SinceMS: sinceMS,
		Summary:  fmt.Sprintf("Group %s may still have work running out of the cluster's reach.", e.group.Name),
		NextStep: "Restore the workers' connection to the servers. If the work must stop sooner, stop their processes.",
	}}
}
