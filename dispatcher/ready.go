package dispatcher

import "github.com/weir-project/weir/fence"

// Ready reports whether the node is registered and holds a lease, so that its dispatchers may write. Unlike Status, its cost
// does not depend on the number of dispatchers.
func (n *Node) Ready() bool {
	n.mu.Lock()
	l := n.current
	n.mu.Unlock()
	if l == nil {
		return false
	}
	l.mu.Lock() // so that a health check hangs if orders and heartbeats do
	defer l.mu.Unlock()
	return l.gate.State().State == fence.Open
}
