package hooks

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/raftnode"
)

// pod is the state of the one pod of a StatefulSet.
type pod struct {
	set string
	// outdated is set if it runs an earlier template, and is not being deleted.
	ready, outdated bool
	// broken is set if it has not been ready for a while. An election makes pods unready too, but only for a moment.
	broken bool
	// failure is the output of an init container that keeps the pod from starting.
	failure string
}

// String names the pod, and its failure.
func (p pod) String() string {
	return strings.TrimSuffix("pod "+p.set+"-0: "+p.failure, ": ")
}

func (p pod) hasLostVolume() bool { return strings.Contains(p.failure, raftnode.ReasonDirectoryLost) }

type containerStatus struct {
	Ready            bool
	State, LastState struct{ Terminated struct{ Message string } }
}

const brokenAfter = 30 * time.Second

type condition struct {
	Type, Status       string
	LastTransitionTime time.Time
}

func (r *Release) readPod(ctx context.Context, name string) (pod, error) {
	var set, found struct {
		Metadata metadata
		Status   struct {
			ObservedGeneration    int64
			UpdateRevision        string
			Conditions            []condition
			InitContainerStatuses []containerStatus
		}
	}
	err := r.API.call(ctx, http.MethodGet, r.path("statefulsets", name), nil, &set)
	if err == nil {
		err = r.API.call(ctx, http.MethodGet, r.path("pods", name+"-0"), nil, &found)
	}
	if errors.Is(err, errNotFound) {
		return pod{set: name}, nil
	}
	if err != nil || set.Status.ObservedGeneration < set.Metadata.Generation || found.Metadata.DeletionTimestamp != "" {
		return pod{set: name}, err
	}
	p := pod{set: name, outdated: found.Metadata.Labels["controller-revision-hash"] != set.Status.UpdateRevision, broken: true}
	for _, c := range found.Status.Conditions { // a pod that cannot be scheduled has no such condition
		if c.Type == "Ready" {
			p.ready = c.Status == "True"
			p.broken = !p.ready && time.Since(c.LastTransitionTime) > brokenAfter
		}
	}
	for _, c := range found.Status.InitContainerStatuses {
		if !c.Ready {
			p.failure += strings.Join(strings.Fields(cmp.Or(c.State.Terminated.Message, c.LastState.Terminated.Message)), " ")
		}
	}
	return p, nil
}

func (r *Release) readPods(ctx context.Context, role string, names []string) (pods []pod, err error) {
	for _, name := range names {
		p, err := r.readPod(ctx, r.Name+"-"+role+"-"+name)
		if err != nil {
			return nil, err
		}
		pods = append(pods, p)
	}
	return pods, nil
}

// roll takes the next step in restarting the outdated servers, and then the outdated agents. The leader is the last server, so that
// leadership changes only once.
func (r *Release) roll(ctx context.Context, servers []string, m membership, rollback bool) (waitsFor string, err error) {
	pods, err := r.readPods(ctx, "server", servers)
	if err == nil && rollback {
		err = checkHope(pods)
	}
	if err != nil {
		return "", err
	}
	waitsFor, err = r.step(ctx, pods, m.pending(servers), r.serverName(m.find((*weirv1.MemberState).GetLeader).GetId()))
	if waitsFor != "" || err != nil {
		return waitsFor, err
	}
	pods, err = r.readPods(ctx, "agent", r.Agents)
	if err != nil {
		return "", err
	}
	return r.step(ctx, pods, "", "")
}

func (r *Release) step(ctx context.Context, pods []pod, pending, last string) (string, error) {
	restart, waitsFor := nextRestart(pods, pending, last)
	if restart == "" {
		return waitsFor, nil
	}
	r.Log.Info("restarting", "pod", restart+"-0")
	return "pod " + restart + "-0", r.API.delete(ctx, r.path("pods", restart+"-0"))
}

// nextRestart returns the StatefulSet whose pod may be deleted now, or else what to wait for. Both are empty at the end. A pod that
// works is restarted only while all others do too. A broken one is restarted at once, because the new template may be its repair.
// pending is what the cluster still waits for, and last is the StatefulSet to restart last.
func nextRestart(pods []pod, pending, last string) (restart, waitsFor string) {
	if i := slices.IndexFunc(pods, func(p pod) bool { return p.outdated && p.broken }); i >= 0 {
		return pods[i].set, ""
	}
	if i := slices.IndexFunc(pods, func(p pod) bool { return !p.ready }); i >= 0 {
		return "", pods[i].String()
	}
	for _, p := range pods {
		if pending == "" && p.outdated && (restart == "" || restart == last) {
			restart = p.set
		}
	}
	return restart, pending
}
