// Command rows compares Weir's replication with a PostgreSQL publication and subscription between the same two servers.
//
// Each round runs every trial once, and alternates their order. A trial has new databases and, for Weir, a new cluster. It
// fails unless the sink's checksum equals the source's. bench/README.md describes the method.
package main
