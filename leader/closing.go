package leader

import (
	"fmt"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// Reasons for closing a session.
const (
	// CloseNotLeader means that this server is not the leader.
	CloseNotLeader = "NOT_LEADER"
	// CloseStaleIncarnation means that the incarnation has ended and the node must register again.
	CloseStaleIncarnation = "STALE_INCARNATION"
	// CloseStaleServer means that the node has an epoch or incarnation that this server has not issued.
	CloseStaleServer = "STALE_SERVER"
	// CloseWrongCluster means that the node belongs to another cluster.
	CloseWrongCluster = "WRONG_CLUSTER"
	// CloseGenerationTooOld means that the node has seen a newer generation than this server's.
	CloseGenerationTooOld = "GENERATION_TOO_OLD"
	// CloseServerStopping means that this server is shutting down.
	CloseServerStopping = "SERVER_STOPPING"
	// CloseQuorumLost means that this leader has no responses from a majority of the voters, and so cannot renew leases.
	CloseQuorumLost = "QUORUM_LOST"
	// CloseReplaced means that the incarnation has opened a newer session.
	CloseReplaced = "REPLACED"
	// CloseProtocol means that this server does not support the node's protocol version.
	CloseProtocol = "PROTOCOL_UNKNOWN"
)

func notLeader(leader string) session.Close {
	text := "this server is not the leader; try another server"
	if leader != "" {
		text = "this server is not the leader; open the session at the leader, " + leader
	}
	return session.Close{Reason: CloseNotLeader, Text: text, Leader: leader}
}

func staleIncarnation(hello session.Hello, node fsm.Node, known bool) session.Close {
	now := "the node is unknown"
	switch {
	case known && node.Incarnation != hello.Incarnation:
		now = fmt.Sprintf("the node's newest incarnation is %v", node.Incarnation)
	case known:
		now = "it is " + node.Status.String()
	}
	return session.Close{Reason: CloseStaleIncarnation, Text: fmt.Sprintf(
		"incarnation %v of node %s has ended (%s); drop its dispatchers and register again", hello.Incarnation, hello.Node, now)}
}

func staleServer(kind string, have, issued fmt.Stringer) session.Close {
	return session.Close{Reason: CloseStaleServer, Text: fmt.Sprintf(
		"the node knows %s %v, above %v, the last that this server has issued: this server's state is older than the node's; "+
			"find the leader of the cluster", kind, have, issued)}
}

func generationTooOld(node, own fsm.Generation) session.Close {
	return session.Close{Reason: CloseGenerationTooOld, Text: fmt.Sprintf(
		"the node has seen generation %d and this server has generation %d: its state is from before a restore; "+
			"find the servers of the newer generation, or recover this one", node, own)}
}

func wrongCluster(node, own string) session.Close {
	return session.Close{Reason: CloseWrongCluster, Text: fmt.Sprintf(
		"the node belongs to cluster %q and this server to %q; give the node the addresses of its own cluster", node, own)}
}

func unknownProtocol(version uint32) session.Close {
	return session.Close{Reason: CloseProtocol, Text: fmt.Sprintf(
		"the node speaks session protocol %d and this server %d; run the same release on both", version, session.Protocol)}
}

func replaced() session.Close {
	return session.Close{Reason: CloseReplaced, Text: "the node has opened a newer session; use that one"}
}

func quorumLost() session.Close {
	return session.Close{Reason: CloseQuorumLost, Text: "a majority of the servers does not respond to this leader, so it cannot " +
		"renew leases; try another server"}
}

func serverStopping() session.Close {
	return session.Close{Reason: CloseServerStopping, Text: "this server is shutting down; connect to another one"}
}
