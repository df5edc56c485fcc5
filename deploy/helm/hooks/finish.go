package hooks

import (
	"context"
	"errors"

	"github.com/weir-project/weir/internal/base/advice"
)

// Finish runs after Helm has applied the objects. It returns when every pod is up to date, the servers of the values vote, and all
// others are gone.
func (r *Release) Finish(ctx context.Context) error {
	rollback, err := r.isRollback(ctx)
	if err != nil {
		return err
	}
	if rollback {
		return r.finishRollback(ctx)
	}
	return r.finish(ctx, false)
}

// CheckApplied stops a hook whose objects had been replaced by those of another revision before it started.
func CheckApplied(applied, own string) error {
	if applied == "" || applied == own {
		return nil
	}
	return rejected("CHART_SUPERSEDED", advice.With("other manifests were applied before this hook started",
		"delete the release's Jobs, and apply the current manifests again"))
}

func (r *Release) finish(ctx context.Context, rollback bool) error {
	d, err := r.awaitPrepared(ctx)
	if err != nil {
		return err
	}
	if err := r.protectServers(ctx, d.list(serversKey)); err != nil {
		return err
	}
	if err := r.deleteServersExcept(ctx, d.list(serversKey)); err != nil { // a rollback recreates those of removed servers
		return err
	}
	renewal := r.Renew(ctx, false)
	if renewal != nil && !rollback {
		return renewal
	}
	return errors.Join(renewal, r.withCluster(ctx, func(c Cluster) error {
		if err := r.await(ctx, func() (string, error) { return r.advance(ctx, c, rollback) }); err != nil {
			return err
		}
		return r.allowEvictions(ctx)
	}))
}

// awaitPrepared orders the two hooks for a tool that starts both at once.
func (r *Release) awaitPrepared(ctx context.Context) (d record, err error) {
	err = r.await(ctx, func() (_ string, err error) {
		_, d, err = r.loadRecord(ctx)
		if d[wantedKey] == "" || d[revisionKey] != r.Revision {
			return "the Job " + r.Name + "-prepare-" + r.Revision + " to accept the values", err
		}
		return "", err
	})
	return d, err
}

// loadOwnRecord stops a hook that Helm has given up waiting for, once the next upgrade or rollback has begun.
func (r *Release) loadOwnRecord(ctx context.Context) (*stored[string], record, error) {
	saved, d, err := r.loadRecord(ctx)
	if err == nil && d[revisionKey] != r.Revision {
		err = rejected("CHART_SUPERSEDED", advice.With("another upgrade or rollback has begun", "follow the hooks of that one"))
	}
	return saved, d, err
}

// advance takes the next step, and returns what to wait for, or nothing at the end. A removal cannot be rolled back, so a working
// server is removed last, when nothing else can fail.
func (r *Release) advance(ctx context.Context, c Cluster, rollback bool) (waitsFor string, err error) {
	saved, d, err := r.loadOwnRecord(ctx)
	if err != nil {
		return "", err
	}
	m := readMembership(ctx, c)
	if r.noteVoters(d, m) {
		if err := saved.save(ctx, r.API); err != nil {
			return "", err
		}
	}
	wanted := d.list(wantedKey)
	leaving := m.nextToRemove(d.leaving())
	// A voter that is down goes before any restart, which could otherwise cost the quorum.
	if leaving != nil && m.pending(wanted) == "" && (!leaving.GetCaughtUp() || leaving.GetLeaving()) {
		return r.remove(ctx, c, saved, leaving)
	}
	waitsFor, err = r.roll(ctx, wanted, m, rollback)
	switch {
	case waitsFor != "" || err != nil:
		return waitsFor, err
	case leaving != nil:
		return r.remove(ctx, c, saved, leaving)
	case len(d.leaving()) > 0:
		return r.forgetLeaving(ctx, c, saved)
	default:
		return "", nil
	}
}
