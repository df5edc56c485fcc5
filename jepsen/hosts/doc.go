// Package hosts gives each process a network namespace, and connects them through a userspace switch that can drop, delay,
// duplicate, reorder and rate-limit packets.
//
// [New] routes addresses in 127.0.0.0/8, because weir serves only loopback addresses without TLS. [NewPrivate] uses private
// addresses.
//
// All resources live in the harness's namespaces (see [Isolate]) and are released even if it is killed. A packet is
// delivered only if no matching rule drops it.
package hosts
