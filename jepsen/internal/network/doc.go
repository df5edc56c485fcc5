// Package network is a TCP proxy that partitions individual agents from the servers. The harness uses it where it has no
// network namespaces.
//
// Servers advertise the proxy's addresses, so even connections that follow a leader hint pass through it. The kernel's socket
// table identifies the agent behind a connection. During a partition, connections are accepted and stay open but carry nothing.
// Buffered data is delivered after healing.
package network
