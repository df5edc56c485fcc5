package grouphealth

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/concern"
)

// ReasonWorkersRejected reports workers that cannot join their group.
const ReasonWorkersRejected = "WORKERS_REJECTED"

// Rejection describes the nodes that are turned away for one reason.
type Rejection struct {
	Reason, Message, NextStep string
	// Node is one of Count names. It is empty if the servers reject the connection, and so learn no name.
	Node  string
	Count int
	// FirstAge and LastAge are the times since the first and the latest attempt.
	FirstAge, LastAge time.Duration
}

// Recent reports whether the nodes seem to be still trying.
func (r *Rejection) Recent() bool { return r.LastAge < time.Minute }

// Describe returns a sentence.
func (r *Rejection) Describe() string {
	who := "a process"
	if r.Node != "" {
		who = fsm.DisplayText(r.Node)
	}
	if r.Node != "" && r.Count > 1 {
		who += fmt.Sprintf(" and %d more", r.Count-1)
	}
	return advice.Sentence(advice.Sayf("rejected %s with %s", who, r.Reason).Because("%s", fsm.DisplayText(r.Message)).Problem())
}

// withRejections adds a finding for rejected workers, and corrects the findings that would ask for more workers. While shards wait,
// older rejections count too: a worker that has exited may be restarted only after minutes.
func (e *Evaluator) withRejections(all []concern.Concern) []concern.Concern {
	lacksWorkers := func(f concern.Concern) bool {
		return f.Reason == ReasonNoWorker || f.Reason == ReasonShardCapacity || f.Reason == ReasonShardUnowned && e.countWorkers((*worker).heard) == 0
	}
	f := concern.Concern{
		Reason: ReasonWorkersRejected, Summary: fmt.Sprintf("Group %s has workers that the servers reject.", e.group.Name),
		NeedsAction: slices.ContainsFunc(all, lacksWorkers), SinceMS: e.WallMS,
	}
	var causes, steps []string
	for _, r := range e.Rejections {
		if r.Recent() || f.NeedsAction {
			causes, steps = append(causes, r.Describe()), append(steps, r.NextStep)
			f.SinceMS = min(f.SinceMS, e.before(r.FirstAge))
		}
	}
	if len(causes) == 0 {
		return all
	}
	for i := range len(steps) - 1 { // a step that ends in a command has no period, and would run into the next
		steps[i] = advice.Sentence(steps[i])
	}
	f.Cause, f.NextStep = strings.Join(causes, " "), strings.Join(steps, " ")
	f.Detail = f.Cause
	for i := range all {
		if other := &all[i]; lacksWorkers(*other) {
			other.Cause += " " + f.Cause
			other.Detail += ". " + f.Cause
			other.NextStep, other.Command = "Remove the cause of that rejection, which keeps further workers out.", ""
		}
	}
	return append(all, f)
}
