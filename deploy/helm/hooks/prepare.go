package hooks

import (
	"context"
	"maps"

	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/identity"
)

// Prepare runs before Helm applies the chart's objects. It validates the values before its first change, and removes no server
// from the cluster, so everything that it does can be rolled back.
func (r *Release) Prepare(ctx context.Context) error {
	rollback, err := r.isRollback(ctx)
	if err != nil {
		return err
	}
	if err := r.await(ctx, func() (string, error) { return "", r.prepareRecord(ctx, rollback) }); err != nil {
		return err
	}
	if err := r.deleteEarlierHooks(ctx); err != nil {
		return err
	}
	// The Secrets of workers are among Helm's objects, and so is the permission to write them.
	err = r.issue(ctx, false, func(c Certificate) bool { return c.Role != identity.Worker })
	if rollback && isRejection(err) { // Finish meets it again, and reports it
		return nil
	}
	return err
}

// CheckPrepared fails unless Prepare has recorded the revision whose objects were applied.
func CheckPrepared(recorded, applied string) error {
	if recorded == applied {
		return nil
	}
	return rejected("CHART_HOOKS_SKIPPED", advice.With("the hook prepare has not accepted these values, so the servers do not use them",
		"deploy again with hooks enabled; if that hook has run, read its log"))
}

func (r *Release) prepareRecord(ctx context.Context, rollback bool) error {
	saved, current, err := r.loadRecord(ctx)
	if err != nil {
		return err
	}
	found, err := r.takeInventory(ctx)
	if err != nil {
		return err
	}
	if earlier := found.earlierServers(); current[serversKey] == "" && len(earlier) > 0 {
		r.Log.Warn("the record of the servers is missing; rebuilding it without founders", "servers", earlier)
		current.set(serversKey, earlier)
		current[restoredKey] = r.Restore
	}
	next, err := r.decide(ctx, current, found, rollback)
	if err != nil {
		return err
	}
	if err := r.protectServers(ctx, current.list(serversKey)); err != nil {
		return err
	}
	if changesServers(current, next) {
		if err := r.blockEvictions(ctx); err != nil {
			return err
		}
	}
	if outgoing := without(current.list(serversKey), next.list(serversKey)); len(outgoing) > 0 {
		next.disable(outgoing...)
		if err := r.stopCluster(ctx, saved, outgoing, next.list(serversKey)); err != nil {
			return err
		}
	}
	next[revisionKey] = r.Revision
	r.writeSettings(next)
	saved.Data = next
	return saved.save(ctx, r.API)
}

// decide returns the next record. A rollback to servers that cannot return keeps the current ones instead of failing.
func (r *Release) decide(ctx context.Context, current record, found *inventory, rollback bool) (record, error) {
	next, err := r.plan(current, found, rollback)
	switch {
	case rollback && err != nil:
		next = maps.Clone(current)
		next.set(wantedKey, current.active())
		next[unfinishedKey] = err.Error()
		return next, nil //nolint:nilerr // Finish reports it
	case rollback || err != nil:
		return next, err
	}
	if next.canUndoRestore() && r.Restore != "" {
		if err := r.VerifyBackup(r.Restore); err != nil {
			return nil, err
		}
	}
	return next, r.checkTrust(ctx)
}

// stopCluster stops the outgoing servers when a restore begins or is undone, before the incoming ones get settings. The two sets are
// different clusters, and must never run together. Disabling comes first, in case a GitOps tool recreates a StatefulSet.
func (r *Release) stopCluster(ctx context.Context, saved *stored[string], outgoing, incoming []string) error {
	record(saved.Data).disable(outgoing...)
	if err := saved.save(ctx, r.API); err != nil {
		return err
	}
	if err := r.deleteServersExcept(ctx, incoming); err != nil {
		return err
	}
	return r.awaitStopped(ctx, outgoing)
}
