package call

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/grouphealth"
)

// heartbeatWait exceeds the silence after which a leader doubts a worker with the default lease.
const heartbeatWait = 6 * time.Second

// Stragglers returns a warning of workers in failsafe mode that a command to stop has not reached. It is best effort: the command has
// succeeded either way.
func (x *Call) Stragglers(group string) []*weirv1.Problem {
	ctx, cancel := context.WithTimeout(x.Context, x.Flags.Timeout+heartbeatWait)
	defer cancel()
	x.awaitHeartbeats(ctx, group)
	return x.knownStragglers(ctx, group)
}

func (x *Call) knownStragglers(ctx context.Context, group string) (warnings []*weirv1.Problem) {
	found, err := x.API.Group(ctx, group, nil)
	concerns := found.GetConcerns()
	if err != nil { // the group is gone
		all, _ := x.API.Concerns(ctx, &weirv1.ListConcernsRequest{Limit: 5000})
		concerns = all.GetConcerns()
	}
	for _, c := range concerns {
		if c.GetReason() == grouphealth.ReasonWorkerMayContinue && c.GetGroup() == group {
			warnings = append(warnings, continuing(c.GetDetail()))
		}
	}
	return warnings
}

// ParkingWarnings says what parked shards keep their group from doing.
func (x *Call) ParkingWarnings(group string) (warnings []*weirv1.Problem) {
	ctx, cancel := context.WithTimeout(x.Context, x.Flags.Timeout)
	defer cancel()
	found, _ := x.API.Group(ctx, group, nil) // the shards are parked in any case
	for _, c := range found.GetConcerns() {
		if reason := c.GetReason(); reason == grouphealth.ReasonBarrierBlocked || reason == grouphealth.ReasonWatermarkHeld {
			warnings = append(warnings, Warning(reason, c.GetDetail(), "resume the parked shards as soon as they can run"))
		}
	}
	return warnings
}

// FailsafeWorker warns if a command that fences or forgets a worker may not stop its work. Call it while the worker's row exists.
func (x *Call) FailsafeWorker(ctx context.Context, name string) []*weirv1.Problem {
	if !strings.Contains(name, "/") {
		return nil
	}
	n, _ := x.API.Node(ctx, name, nil) // the command itself reports a missing worker
	switch {
	case n.GetFailsafeMs() == 0:
		return nil
	case n.GetStatus() == weirv1.NodeStatus_NODE_STATUS_EXPIRED: // only the servers know whether its shards have been claimed since
		return x.knownStragglers(ctx, n.GetGroup())
	case n.GetPlacements() > 0:
		return mayContinue("worker "+name+", if it is out of the servers' reach,", n.GetFailsafeMs())
	default:
		return nil
	}
}

// CutOffWorkers warns that a group's workers in failsafe mode may outlast the revocation of their certificate.
func (x *Call) CutOffWorkers(group string) []*weirv1.Problem {
	ctx, cancel := x.WithDeadline()
	defer cancel()
	workers, _ := x.API.Workers(ctx, group, nil)
	var longestMS uint32
	for _, n := range workers {
		if n.GetPlacements() > 0 {
			longestMS = max(longestMS, n.GetFailsafeMs())
		}
	}
	if longestMS == 0 {
		return x.knownStragglers(ctx, group)
	}
	return mayContinue("workers of group "+group, longestMS)
}

func mayContinue(who string, failsafeMS uint32) []*weirv1.Problem {
	return []*weirv1.Problem{continuing(fmt.Sprintf("%s may keep committing in failsafe mode for %v after the last lease, "+
		"or until other workers have claimed the shards", who, time.Duration(failsafeMS)*time.Millisecond))}
}

func continuing(detail string) *weirv1.Problem {
	return Warning(grouphealth.ReasonWorkerMayContinue, detail, "if the work must stop sooner, stop those processes")
}

// awaitHeartbeats waits until each worker that could continue has been heard again. One that was cut off a moment ago still looks alive.
func (x *Call) awaitHeartbeats(ctx context.Context, group string) {
	for began := time.Now(); time.Since(began) < heartbeatWait; {
		waited := time.Since(began)
		nodes, _ := x.API.ListNodes(ctx, &weirv1.ListNodesRequest{Group: group})
		inDoubt := func(n *weirv1.Node) bool {
			silence := time.Duration(n.GetLease().GetHeardAgeMs()) * time.Millisecond
			return n.GetFailsafeMs() > 0 && n.GetPlacements() > 0 && (n.GetLease() == nil || silence >= waited) && silence < heartbeatWait
		}
		if !slices.ContainsFunc(nodes, inDoubt) || clock.Sleep(ctx, clock.SystemTimers{}, longestPause/2) != nil {
			return
		}
	}
}

// NoteFailsafeWorkers warns that a restore does not stop the workers of the lost cluster.
func (x *Call) NoteFailsafeWorkers(backup *fsm.View) {
	for group := range backup.Groups() {
		var longestMS uint32
		for worker := range backup.Workers(group.Name) {
			longestMS = max(longestMS, worker.FailsafeMS)
		}
		if longestMS > 0 {
			x.Note("weir: workers of group %s may keep committing in failsafe mode for %v after their last lease,\n"+
				"  until they reach the restored cluster or other workers claim their shards", group.Name, time.Duration(longestMS)*time.Millisecond)
		}
	}
}
