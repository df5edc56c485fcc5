package chart

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/weir-project/weir/api/weirv1"
)

func (r *Release) statefulSetPath(name string) string {
	return "/apis/apps/v1/namespaces/" + r.Namespace + "/statefulsets/" + name
}

func (r *Release) podPath(set string) string {
	return "/api/v1/namespaces/" + r.Namespace + "/pods/" + set + "-0"
}

// pod is the state of the one pod of a StatefulSet.
type pod struct {
	set string
	// outdated is set if it runs an earlier template, and is not being deleted.
	ready, outdated bool
	// broken is set if it has not been ready for a while. An election makes pods unready too, but only for a moment.
	broken bool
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
			ObservedGeneration int64
			UpdateRevision     string
			Conditions         []condition
		}
	}
	err := r.API.call(ctx, http.MethodGet, r.statefulSetPath(name), nil, &set)
	if err == nil {
		err = r.API.call(ctx, http.MethodGet, r.podPath(name), nil, &found)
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

// roll restarts the outdated servers, and then the outdated agents.
func (r *Release) roll(ctx context.Context, c Cluster) error {
	err := r.await(ctx, func() (string, error) {
		pods, err := r.readPods(ctx, "server", r.Servers)
		if err != nil {
			return "", err
		}
		return r.step(ctx, pods, func() (string, string) { return r.pendingMembers(ctx, c) })
	})
	if err != nil {
		return err
	}
	return r.await(ctx, func() (string, error) {
		pods, err := r.readPods(ctx, "agent", r.Agents)
		if err != nil {
			return "", err
		}
		return r.step(ctx, pods, func() (string, string) { return "", "" })
	})
}

func (r *Release) step(ctx context.Context, pods []pod, settled func() (waitsFor, last string)) (string, error) {
	restart, waitsFor := nextRestart(pods, settled)
	if restart == "" {
		return waitsFor, nil
	}
	r.Log.Info("restarting", "pod", restart+"-0")
	if err := r.API.call(ctx, http.MethodDelete, r.podPath(restart), nil, nil); err != nil && !errors.Is(err, errNotFound) {
		return "", err
	}
	return "pod " + restart + "-0", nil
}

// nextRestart returns the StatefulSet whose pod may be deleted now, or else what to wait for. Both are empty at the end. A pod that
// works is restarted only while all others do too. A broken one is restarted at once, because the new template may be its repair.
// settled also names the StatefulSet to restart last.
func nextRestart(pods []pod, settled func() (waitsFor, last string)) (restart, waitsFor string) {
	if i := slices.IndexFunc(pods, func(p pod) bool { return p.outdated && p.broken }); i >= 0 {
		return pods[i].set, ""
	}
	if i := slices.IndexFunc(pods, func(p pod) bool { return !p.ready }); i >= 0 {
		return "", "pod " + pods[i].set + "-0"
	}
	waitsFor, last := settled()
	for _, p := range pods {
		if waitsFor == "" && p.outdated && (restart == "" || restart == last) {
			restart = p.set
		}
	}
	return restart, waitsFor
}

// pendingMembers returns the leader as the one to restart last, so that leadership changes only once.
func (r *Release) pendingMembers(ctx context.Context, c Cluster) (waitsFor, last string) {
	members, err := c.Members(ctx, nil)
	if err != nil {
		return "a leader: " + err.Error(), ""
	}
	for _, id := range r.Servers {
		i := slices.IndexFunc(members, func(m *weirv1.MemberState) bool { return m.GetId() == id })
		if i < 0 || !members[i].GetVoter() || !members[i].GetCaughtUp() {
			return "server " + id + " to catch up", ""
		}
		if members[i].GetLeader() {
			last = r.serverName(id)
		}
	}
	return "", last
}
