// Package capability names what an agent can do beyond the first version of the worker protocol. An agent declares these names when it
// polls for tasks. A version number cannot serve for that, because the protocol has several implementations.
package capability

import "slices"

// OfAgent returns the capabilities of this release's agent, all of which the leader requires. The names are API.
func OfAgent() []string {
	return []string{"check-access", "identify-replicas", "inspect-source", "reconcile", "recorded-copies"}
}

// Missing returns the capabilities of an agent that are not among the declared ones.
func Missing(declared []string) []string {
	return slices.DeleteFunc(OfAgent(), func(name string) bool { return slices.Contains(declared, name) })
}
