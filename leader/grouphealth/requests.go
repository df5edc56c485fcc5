package grouphealth

import (
	"fmt"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/concern"
	"github.com/weir-project/weir/leader/policy/outlier"
)

// Reason codes of services.
const (
	ReasonWorkerUnreachable = "WORKER_UNREACHABLE"
	ReasonRequestsFailing   = "REQUESTS_FAILING"
)

// unserved reports the workers whose callers are not served.
func (e *Evaluator) unserved() (all []concern.Concern) {
	for _, kind := range []struct {
		problem                     outlier.Problem
		reason, condition, nextStep string
	}{
		{
			outlier.Unreachable, ReasonWorkerUnreachable, "that a peer cannot reach",
			"Check that the worker listens at that address, that no other worker announces it, and that the network lets its peers connect.",
		},
		{
			outlier.Failing, ReasonRequestsFailing, "whose requests fail",
			"Read that worker's log. If all workers are affected, check what they share, such as the database.",
		},
	} {
		count, oldest := 0, outlier.Verdict{For: -1}
		for _, w := range e.workers {
			if w.Requests.Problem != kind.problem || !w.heard() {
				continue
			}
			count++
			if w.Requests.For > oldest.For {
				oldest = w.Requests
			}
		}
		if count == 0 {
			continue
		}
		why := fsm.DisplayText(oldest.Detail)
		switch {
		case oldest.Ejected:
			why += "; other workers get its shards"
		case oldest.OnTrial:
			why += "; it gets only one shard until it has served requests again"
		}
		all = append(all, concern.Concern{
			Reason: kind.reason, SinceMS: e.before(oldest.For), NextStep: kind.nextStep, Command: "weir group get " + e.group.Name,
			Summary: fmt.Sprintf("Group %s has %d of %d workers %s.", e.group.Name, count, len(e.workers), kind.condition),
			Detail:  fmt.Sprintf("workers %s: %d of %d; %s", kind.condition, count, len(e.workers), why), Cause: advice.Sentence(why),
		})
	}
	return all
}
