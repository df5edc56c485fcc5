package hooks

import (
	"context"
	"errors"
	"net/http"
)

// The chart's disruption budget counts ready pods, but a quorum counts voters. While the servers change, these differ: a new pod is
// ready before it votes, and a dead server votes until it is removed. No fixed number is safe then, so the hooks keep a further
// budget, which allows no eviction, from before the change until it is complete.

const budgets = "poddisruptionbudgets"

func (r *Release) evictionBlock() string { return r.Name + "-server-change" }

// changesServers reports whether the next record adds or removes a server of an existing cluster.
func changesServers(current, next record) bool {
	added := without(next.list(serversKey), current.list(serversKey))
	return current[serversKey] != "" && len(added)+len(next.leaving()) > 0
}

func (r *Release) blockEvictions(ctx context.Context) error {
	labels := map[string]string{
		"app.kubernetes.io/name": "weir", "app.kubernetes.io/instance": r.Name, "app.kubernetes.io/component": "server",
	}
	budget := map[string]any{
		"metadata": metadata{Name: r.evictionBlock()},
		"spec":     map[string]any{"maxUnavailable": 0, "selector": map[string]any{"matchLabels": labels}},
	}
	if err := r.API.call(ctx, http.MethodPost, collection(r.Namespace, budgets), budget, nil); !errors.Is(err, errConflict) {
		return err
	}
	return nil // an unfinished change has created it
}

func (r *Release) allowEvictions(ctx context.Context) error {
	return r.API.delete(ctx, r.path(budgets, r.evictionBlock()))
}
