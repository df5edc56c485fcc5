package hooks

import (
	"context"
	"errors"
	"slices"
	"time"
)

// If a hook of a rollback fails or times out, Helm leaves the release in the state pending-rollback, and refuses every later
// upgrade, including a restore. Those hooks therefore do what is safe and possible in a limited time, and report the rest.

// isRollback reports whether Helm is repeating the hooks of an earlier revision. A hook is not told its event, so the chart has a
// ConfigMap that is a hook of every event except a rollback.
func (r *Release) isRollback(ctx context.Context) (bool, error) {
	marker, err := load[string](ctx, r.API, "configmaps", r.Namespace, r.Name+"-hook")
	if err != nil {
		return false, err
	}
	return marker.Data[revisionKey] != r.Revision, nil
}

func (r *Release) finishRollback(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, time.Duration(r.RollbackSeconds)*time.Second)
	defer cancel()
	failure := r.finish(limited, true)
	return r.await(ctx, func() (string, error) {
		saved, d, err := r.loadOwnRecord(ctx)
		if err != nil {
			return "", err
		}
		if failure != nil && d[unfinishedKey] == "" {
			d[unfinishedKey] = failure.Error()
		}
		if d[unfinishedKey] == "" {
			return "", nil
		}
		r.Log.Warn("the rollback is incomplete; correct the cause, and upgrade with the servers that you want",
			"reason", "CHART_ROLLBACK_INCOMPLETE", "servers", d.active(), "cause", d[unfinishedKey])
		return "", saved.save(ctx, r.API)
	})
}

// checkHope fails if a rollback would only wait for a server that has lost its volume. Helm's timeout may be shorter than the hook's.
func checkHope(pods []pod) error {
	lost := slices.IndexFunc(pods, pod.hasLostVolume)
	if lost < 0 || slices.ContainsFunc(pods, func(p pod) bool { return p.outdated && !p.ready && !p.hasLostVolume() }) {
		return nil
	}
	return errors.New(pods[lost].String())
}
