package grouphealth

import (
	"fmt"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/concern"
)

// Reason codes for live workers that can get no shard.
const (
	ReasonWorkersWithoutGroup = "WORKERS_WITHOUT_GROUP"
	ReasonWorkersIneligible   = "WORKERS_INELIGIBLE"
)

// The reasons for which a worker has no shard, as metrics label them.
const (
	idleNoGroup  = "no_group"
	idlePaused   = "paused"
	idleDraining = "draining"
	idleLabels   = "labels"
	idleStandby  = "standby"
)

// joinGraceMS leaves a deployment the time to create the group, or to label a worker, after the worker has started.
const joinGraceMS = 5_000

// whyIdle returns "" for a worker that has shards, or is not heard.
func (e *Evaluator) whyIdle(w *worker) string {
	switch {
	case w.Silent || e.View.DrainLeft(w.Node) > 0:
		return ""
	case !e.group.IsGroup() || e.group.Status == fsm.ChangefeedIsRemoving:
		return idleNoGroup
	case e.group.Status != fsm.ChangefeedRunning:
		return idlePaused
	case w.Draining:
		return idleDraining
	case !w.Labels.Includes(e.group.Placement.Require):
		return idleLabels
	default:
		return idleStandby
	}
}

func (e *Evaluator) idleWorkers() map[string]int {
	counts := map[string]int{}
	for _, w := range e.workers {
		if why := e.whyIdle(w); why != "" {
			counts[why]++
		}
	}
	return counts
}

// nameIdle names the workers that are idle for a reason and have not just joined. It returns "" if there are none.
func (e *Evaluator) nameIdle(why string) string {
	var names []fsm.NodeName
	for _, w := range e.workers {
		if e.whyIdle(w) == why && e.meta.TimeMS >= w.RegisteredMS+joinGraceMS {
			names = append(names, w.Name)
		}
	}
	switch len(names) {
	case 0:
		return ""
	case 1:
		return string(names[0])
	default:
		return fmt.Sprintf("%s and %d more", names[0], len(names)-1)
	}
}

func (e *Evaluator) ineligibleWorkers() []concern.Concern {
	names := e.nameIdle(idleLabels)
	if names == "" {
		return nil
	}
	cause := fmt.Sprintf("The labels %s are required, but missing from %s.", e.group.Placement.Require, names)
	return []concern.Concern{{
		Reason: ReasonWorkersIneligible, Summary: fmt.Sprintf("Group %s has workers that can get no shard.", e.group.Name), Cause: cause, Detail: cause,
		NextStep: "Label those workers, or change the group's --require. Drain them if they are meant to be idle.", Command: "weir group get " + e.group.Name,
	}}
}

// EvaluateMissing is Evaluate for a group that does not exist, and of which the evaluator has only the name.
func (e *Evaluator) EvaluateMissing() Health {
	h := Health{Idle: e.idleWorkers(), Concerns: e.withRejections(e.Stragglers())}
	for i := range h.Concerns {
		if f := &h.Concerns[i]; f.Reason == ReasonWorkersRejected { // the workers cannot even create their group, so none of its work is done
			f.NeedsAction = true
		}
	}
	if names := e.nameIdle(idleNoGroup); names != "" {
		cause := fmt.Sprintf("It has been removed, or was never created, so there is no work for %s.", names)
		h.Concerns = append(h.Concerns, concern.Concern{
			Reason: ReasonWorkersWithoutGroup, NeedsAction: true, Cause: cause, Detail: cause,
			Summary:  fmt.Sprintf("Group %s does not exist, but has live workers.", e.group.Name),
			NextStep: "Create the group with weir group create, or stop its workers. Its events show who has removed it, and its number of shards.",
			Command:  "weir events --group " + e.group.Name,
		})
	}
	return h
}
