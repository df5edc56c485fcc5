package serve

import (
	"context"
	"sync"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/base/identity"
)

// revocationsTimeout bounds the delay of a scrape while the cluster is unavailable.
const revocationsTimeout = time.Second

// revocations tells an agent's metrics port which names are revoked. An agent has no copy of the state, so it asks the cluster for
// each request. While that fails it uses the last list, because its metrics matter most during an outage.
type revocations struct {
	api weirv1.RevocationsClient

	mu    sync.Mutex
	names map[string]bool
}

// enforceRevocations applies to an agent with a certificate and a metrics port of its own. An embedded one uses its server's.
func (cfg *AgentConfig) enforceRevocations(metrics *exporter, api *client.Client) {
	if cfg.TLS != (identity.Files{}) && cfg.MetricsAddress != "" {
		metrics.revocations.Store(&revocations{api: weirv1.NewRevocationsClient(api)})
	}
}

func (r *revocations) isRevoked(ctx context.Context, id identity.Identity) bool {
	names, err := r.list(ctx)
	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil {
		r.names = names
	}
	return r.names[id.String()]
}

// list ignores the request's cancellation, or a caller could keep the list from being updated by closing its half of the connection.
func (r *revocations) list(ctx context.Context) (map[string]bool, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), revocationsTimeout)
	defer cancel()
	names, req := map[string]bool{}, &weirv1.ListRevocationsRequest{}
	for {
		resp, err := r.api.ListRevocations(ctx, req)
		if err != nil {
			return nil, err
		}
		for _, revocation := range resp.GetRevocations() {
			names[revocation.GetName()] = true
		}
		req.PageToken = resp.GetNextPageToken()
		if req.GetPageToken() == "" {
			return names, nil
		}
	}
}
