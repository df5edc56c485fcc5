// Package cluster runs Weir servers inside a test, under the fake time of testing/synctest. Raft, the state machine, the leader's
// control loop and the gRPC API are real, and wired by package plane as in the weir binary. The network and the disks are in
// memory. A minute of cluster time takes a fraction of a second, and the load of the machine cannot make a timeout expire.
//
//	synctest.Test(t, func(t *testing.T) {
//		c := cluster.Start(t, cluster.Config{})
//		admin := c.Client("admin")
//		c.AwaitLeader().Crash()
//		_, err := admin.Policy(t.Context(), nil) // answered by the next leader
//		require.NoError(t, err)
//	})
//
// # Hosts and workers
//
// Faults apply to hosts, which are names on the [Network]. A server's host is its id: s1, s2 and so on. Any other host exists as
// soon as a test dials from it. The test starts its own workers, so this package links no source, sink or SQL driver:
//
//	shards.Config{Servers: c.Addresses(), Dial: c.Net.Dialer("w1"), Clock: clock.NewBubble(), ...}
//	dispatcher.Config{Dialer: c.Client("n1").NodeDialer(), Clock: clock.NewBubble(), ...}
//
// A worker needs [clock.NewBubble], because the default clock reads the kernel's time. Wait for it in a t.Cleanup, which runs
// while the servers are still up.
//
// # Limits
//
// A seed fixes the network's latencies, but neither Raft's election timeouts nor the order in which goroutines run. A test must
// therefore pass whichever server leads, and should wait for an event instead of expecting it within a number of attempts.
//
// Raft messages bypass raftnode's TCP transport, and with it TLS and the handshake that rejects removed and foreign servers. There
// are no data directories either. Tests of those need real sockets and files.
//
// This package imports the API and the control loop, so their tests can use it only from an external test package (NAME_test).
package cluster
