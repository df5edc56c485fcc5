// Package hosts gives every process of a cluster a machine of its own, as far as the network goes: a network namespace with
// an address, joined to the others by a switch of ours that can cut, delay, lose, double, reorder and slow down what passes.
//
// It knows packets and namespaces, and nothing of what runs on the hosts.
//
// [New] routes addresses of 127.0.0.0/8 between the hosts, because weir serves only loopback addresses without TLS.
// [NewPrivate] uses private addresses.
//
// Invariants: all of it lives in namespaces of the harness (see [Isolate]), so that nothing is left of it when the harness
// is killed; a packet is let through, late or not, only if no rule that covers it cuts it.
package hosts
