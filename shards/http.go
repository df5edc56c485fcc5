package shards

import (
	"cmp"
	"io"
	"maps"
	"net/http"
	"slices"
)

// ServeHTTP serves the probes and metrics of the process's workers, without authentication:
//
//   - /healthz responds with 200. It blocks if a worker's runtime is deadlocked, but does not depend on the cluster or on handlers.
//   - /readyz responds with 200 if there is a worker, and every worker holds a lease or is in failsafe mode, and is not shutting down.
//     It responds with 503 otherwise. A worker without shards is ready: a rolling deploy would otherwise wait forever for a standby.
//   - /metrics responds in the text format of Prometheus.
//
// Use [http.StripPrefix] to serve them below another path.
func (p *Process) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		w.Header().Set("Allow", "GET, HEAD")
		http.Error(w, "method not allowed", http.StatusMethodNotAllowed)
		return
	}
	w.Header().Set("Cache-Control", "no-store")
	members := p.sortedMembers()
	var body string
	switch r.URL.Path {
	case "/metrics":
		w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		body = formatMetrics(p.Metrics())
	case "/healthz":
		for _, m := range members {
			m.Node.Liveness()
		}
		body = "ok\n"
	case "/readyz":
		if len(members) == 0 || slices.ContainsFunc(members, (*member).unready) {
			http.Error(w, "unavailable", http.StatusServiceUnavailable)
			return
		}
		body = "ok\n"
	default:
		http.NotFound(w, r)
		return
	}
	_, _ = io.WriteString(w, body) // the client has gone
}

func (p *Process) sortedMembers() []*member {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.SortedFunc(maps.Keys(p.members), func(a, b *member) int { return cmp.Compare(a.Name, b.Name) })
}

func (m *member) unready() bool {
	select {
	case <-m.stopping:
		return true
	default:
		_, leased := m.Node.Liveness()
		return !leased && !m.InFailsafe()
	}
}
