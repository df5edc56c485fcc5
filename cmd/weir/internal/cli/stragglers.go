package cli

import (
	"context"
	"slices"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/grouphealth"
)

// heartbeatWait exceeds the silence after which a leader doubts a worker with the default lease.
const heartbeatWait = 6 * time.Second

// stragglers returns a warning of workers in failsafe mode that a command to stop has not reached. It is best effort: the command has
// succeeded either way.
func (x *call) stragglers(group string) (warnings []*weirv1.Problem) {
	ctx, cancel := context.WithTimeout(x.Context, x.flags.Timeout+heartbeatWait)
	defer cancel()
	x.awaitHeartbeats(ctx, group)
	found, err := x.api.Group(ctx, group, nil)
	concerns := found.GetConcerns()
	if err != nil { // the group is gone
		all, _ := x.api.Concerns(ctx, &weirv1.ListConcernsRequest{Limit: 5000})
		concerns = all.GetConcerns()
	}
	for _, c := range concerns {
		if c.GetReason() == grouphealth.ReasonWorkerMayContinue && c.GetGroup() == group {
			warnings = append(warnings, &weirv1.Problem{
				Reason: c.GetReason(), Severity: weirv1.ProblemSeverity_PROBLEM_SEVERITY_WARNING, Detail: c.GetDetail(),
				Remedy: "if the work must stop sooner, stop those processes",
			})
		}
	}
	return warnings
}

// awaitHeartbeats waits until each worker that could continue has been heard again. One that was cut off a moment ago still looks alive.
func (x *call) awaitHeartbeats(ctx context.Context, group string) {
	for began := time.Now(); time.Since(began) < heartbeatWait; {
		waited := time.Since(began)
		nodes, _ := x.api.ListNodes(ctx, &weirv1.ListNodesRequest{Group: group})
		inDoubt := func(n *weirv1.Node) bool {
			silence := time.Duration(n.GetLease().GetHeardAgeMs()) * time.Millisecond
			return n.GetFailsafeMs() > 0 && n.GetPlacements() > 0 && (n.GetLease() == nil || silence >= waited) && silence < heartbeatWait
		}
		if !slices.ContainsFunc(nodes, inDoubt) || clock.Sleep(ctx, clock.SystemTimers{}, drainPoll/2) != nil {
			return
		}
	}
}

// noteFailsafeWorkers warns that a restore does not stop the workers of the lost cluster.
func (x *call) noteFailsafeWorkers(backup *fsm.View) {
	for group := range backup.Groups() {
		var longestMS uint32
		for worker := range backup.Workers(group.Name) {
			longestMS = max(longestMS, worker.FailsafeMS)
		}
		if longestMS > 0 {
			x.note("weir: workers of group %s may keep committing in failsafe mode for %v after their last lease,\n"+
				"  until they reach the restored cluster or other workers claim their shards", group.Name, time.Duration(longestMS)*time.Millisecond)
		}
	}
}
