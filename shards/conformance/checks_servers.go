package conformance

import (
	"slices"
	"time"
)

func serverChecks() []check {
	both := func(t *trial) { t.configured = 2 }
	return []check{
		{"next-server", "A silent server is left for the next one.", both, checkNextServer},
		{"redirect", "A session follows Close.leader.", nil, checkRedirect},
		{"discovery", "The members' addresses are used too.", nil, checkDiscovery},
		{"relay", "A follower is asked to relay the session to an unreachable leader.", nil, checkRelay},
		{"relay-return", "A relayed session returns to the leader, and work continues.", nil, checkRelayReturn},
		{"one-cluster", "Calls name the cluster, and a server of another one is skipped.", both, checkOneCluster},
		{"replaced-cluster", "The worker exits once all addresses have led to another cluster for 5 s.", nil, checkReplacedCluster},
	}
}

// leaveServer gives the session's server another role, and waits for a session at the other server.
func (t *trial) leaveServer(becomes role) {
	t.awaitLease()
	var left int
	t.do(func() {
		left = t.route.server
		t.servers[left].role = becomes
		t.send(closing("NOT_LEADER"))
	})
	t.await("open a session at the other server", func() bool { return t.route.server != left })
}

func checkNextServer(t *trial) { t.leaveServer(silent) }

func checkRedirect(t *trial) { t.leaveServer(follower) }

func checkDiscovery(t *trial) {
	t.awaitLease()
	t.do(func() { t.members = 2 })
	t.await("list the members after members_hash had changed", func() bool { return t.listedMembers == 2 })
	t.leaveServer(silent)
}

func checkRelay(t *trial) {
	t.awaitLease()
	t.replaceSession(func() {
		t.servers[0].role = follower
		t.servers[1].role = silent
		t.send(closing("NOT_LEADER"))
	})
}

func checkRelayReturn(t *trial) {
	checkRelay(t)
	token := t.own("0")
	t.do(func() { t.servers[1].role = leader })
	t.await("return to the leader", func() bool { return t.route.server == 1 })
	t.awaitWork(token)
}

func checkOneCluster(t *trial) {
	t.awaitLease()
	t.forbid("opened a session without its cluster in "+clusterKey, func() bool {
		return !slices.Contains(t.route.metadata.Get(clusterKey), clusterID)
	})
	t.do(func() {
		t.servers[1].role = foreign
		t.servers[1].visits = 0
		t.sessionClose = "QUORUM_LOST"
		t.send(closing("QUORUM_LOST"))
	})
	t.await("keep trying both servers", func() bool { return t.servers[1].visits > 1 })
	t.replaceSession(func() { t.sessionClose = "" })
}

func checkReplacedCluster(t *trial) {
	t.awaitLease()
	replace := func() {
		t.servers[0].role = foreign
		t.servers[0].visits = 0
		t.send(closing("SERVER_STOPPING"))
	}
	t.do(replace)
	t.await("call the server again", func() bool { return t.servers[0].visits > 0 })
	t.observe(2 * observeFor)
	t.replaceSession(func() { t.servers[0].role = leader }) // a worker that had exited so soon could join the wrong cluster
	t.do(replace)
	t.poll(5*time.Second, t.worker.hasExited)
	t.awaitFailure()
}
