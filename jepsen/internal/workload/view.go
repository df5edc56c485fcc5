package workload

import (
	"math/rand/v2"
	"slices"
	"sync"
)

// DispatcherInfo is a dispatcher as it was last seen.
type DispatcherInfo struct {
	ID uint64
	// Owner is the dispatcher's node, or "" if it has no placement.
	Owner string
}

// ClusterView is what the clients know of the cluster: its nodes, its dispatchers as last listed, and recently admitted
// operators. It is safe for concurrent use.
type ClusterView struct {
	mu          sync.Mutex
	dispatchers []DispatcherInfo
	operators   []uint64
	nodes       []string
}

// NewClusterView returns a view of the named nodes, without dispatchers.
func NewClusterView(nodes []string) *ClusterView { return &ClusterView{nodes: nodes} }

// SetDispatchers replaces the list of dispatchers.
func (v *ClusterView) SetDispatchers(list []DispatcherInfo) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.dispatchers = slices.Clone(list)
}

// Admitted records an operator as a candidate for cancellation.
func (v *ClusterView) Admitted(operator uint64) {
	const keep = 16
	v.mu.Lock()
	defer v.mu.Unlock()
	v.operators = append(v.operators, operator)
	if len(v.operators) > keep {
		v.operators = v.operators[len(v.operators)-keep:]
	}
}

// Any picks a dispatcher.
func (v *ClusterView) Any(r *rand.Rand) (DispatcherInfo, bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(v.dispatchers) == 0 {
		return DispatcherInfo{}, false
	}
	return v.dispatchers[r.IntN(len(v.dispatchers))], true
}

// Operator picks a recently admitted operator, and prefers newer ones.
func (v *ClusterView) Operator(r *rand.Rand) (uint64, bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(v.operators) == 0 {
		return 0, false
	}
	return v.operators[len(v.operators)-1-min(r.IntN(len(v.operators)), r.IntN(len(v.operators)))], true
}

// Node picks a node.
func (v *ClusterView) Node(r *rand.Rand) string { return v.nodes[r.IntN(len(v.nodes))] }
