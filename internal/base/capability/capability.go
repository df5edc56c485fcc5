// Package capability names what a node can do beyond the first version of the worker protocol. Nodes declare these names to the leader,
// which gives work only to those that can do it. A version number cannot serve for that, because workers have several implementations.
package capability

// The capabilities of agents. The names are API.
const (
	// InspectSource and CheckAccess are the tasks of the same names.
	InspectSource = "inspect-source"
	CheckAccess   = "check-access"
	// RecordedCopies means that the agent records its requests for a copy at the source, and honors only recorded ones.
	RecordedCopies = "recorded-copies"
	// Reconcile means that the agent compares and repairs tables, and that its triggers report tables by their ids.
	Reconcile = "reconcile"
	// IdentifyReplicas means that the agent's reconciliations notice a replica that someone else has replaced.
	IdentifyReplicas = "identify-replicas"
)

// OfAgent returns the capabilities of this release's agent.
func OfAgent() []string {
	return []string{CheckAccess, IdentifyReplicas, InspectSource, Reconcile, RecordedCopies}
}
