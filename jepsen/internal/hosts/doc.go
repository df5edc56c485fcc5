// Package hosts gives each process a network namespace, and connects them through a userspace switch that can drop, delay,
// duplicate, reorder and rate-limit packets.
//
// Each namespace has a TUN device as its only route. The switch is a goroutine per host that reads the host's IP packets,
// applies every matching [Rule], and writes the result to the device of the destination.
//
// [New] uses addresses in 127.0.0.0/8, because without TLS weir listens only on loopback addresses. [NewPrivate] uses private
// addresses.
//
// All resources live in the harness's namespaces (see [Isolate]) and are released even if it is killed.
package hosts
