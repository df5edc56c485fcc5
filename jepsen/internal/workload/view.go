package workload

import (
	"math/rand/v2"
	"slices"
	"sync"
)

// Group determines which operations clients apply to a dispatcher.
type Group string

// The groups.
const (
	// Busy dispatchers replicate the log with the most rows. They are moved only occasionally.
	Busy Group = "busy"
	// Small dispatchers are under constant contention.
	Small Group = "small"
	// Churn dispatchers are removed, and their tables are then added again.
	Churn Group = "churn"
)

// DispatcherInfo is a dispatcher as it was last seen.
type DispatcherInfo struct {
	ID    uint64
	Group Group
	Table string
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

// Any picks a dispatcher of a group.
func (v *ClusterView) Any(r *rand.Rand, g Group) (DispatcherInfo, bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	var list []DispatcherInfo
	for _, d := range v.dispatchers {
		if d.Group == g {
			list = append(list, d)
		}
	}
	if len(list) == 0 {
		return DispatcherInfo{}, false
	}
	return list[r.IntN(len(list))], true
}

// Of finds the dispatcher of a table.
func (v *ClusterView) Of(g Group, table string) (DispatcherInfo, bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	i := slices.IndexFunc(v.dispatchers, func(d DispatcherInfo) bool { return d.Group == g && d.Table == table })
	if i < 0 {
		return DispatcherInfo{}, false
	}
	return v.dispatchers[i], true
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
