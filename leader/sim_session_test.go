package leader

import (
	"github.com/weir-project/weir/dispatcher/session"
)

// simSession joins a simulated node to the real leader's end of a session, with a pipe in each direction.
type simSession struct {
	server     *simServer
	node       *simNode
	up         *simPipe     // to the leader
	down       *simPipe     // to the node
	leaderEnd  *nodeSession // nil until it has been admitted
	activeTerm *leaderTerm
	busy       bool // reports are being processed
	ended      bool // at the leader's end
}

// open connects a node to the server that it believes is the leader.
func (n *simNode) open() {
	s := n.w.servers[n.target]
	x := &simSession{server: s, node: n, up: newSimPipe(&n.simProcess, &s.simProcess), down: newSimPipe(&s.simProcess, &n.simProcess)}
	n.session = x
	hello := session.Hello{Cluster: "sim", Node: n.name, Incarnation: n.inc, Protocol: session.Protocol}
	x.up.send(func() { s.admit(x, hello) })
	n.heartbeat()
}

// admit mirrors the admission in Leader.Serve.
func (s *simServer) admit(x *simSession, hello session.Hello) {
	c := notLeader("")
	if s.activeTerm != nil {
		if refusal := s.activeTerm.admit(hello); refusal != nil {
			c = *refusal
		} else {
			x.leaderEnd, x.activeTerm = newNodeSession(nil, hello), s.activeTerm
			if s.activeTerm.addSession(x.leaderEnd) {
				s.sessions = append(s.sessions, x)
				return
			}
		}
	}
	x.sendToNode(session.FromLeader{Close: &c})
}

func (x *simSession) sendToLeader(m session.FromNode) {
	x.up.send(func() {
		if x.leaderEnd == nil || x.ended || x.server.activeTerm != x.activeTerm {
			return
		}
		if hb := m.Heartbeat; hb != nil {
			x.server.w.checker.heard(x.server, x.leaderEnd.inc, hb.Seq)
		}
		x.activeTerm.handle(x.leaderEnd, m)
	})
}

func (x *simSession) sendToNode(m session.FromLeader) {
	x.down.send(func() { x.node.receive(x, m) })
}

// settle sends queued messages and processes reports. It reports whether it made progress.
func (x *simSession) settle() (did bool) {
	if x.ended {
		return false
	}
	if len(x.leaderEnd.reported) > 0 && !x.busy {
		<-x.leaderEnd.reported
		x.busy, did = true, true
		ctx := x.server.ctx
		x.server.start(func() {
			for ctx.Err() == nil && x.activeTerm.processNext(ctx, x.leaderEnd) {
			}
			x.busy = false
		})
	}
	if len(x.leaderEnd.wake) == 0 {
		return did
	}
	<-x.leaderEnd.wake
	for {
		m, ok := x.leaderEnd.next()
		if !ok {
			return true
		}
		if m.Ack != nil {
			x.server.w.checker.acknowledged(x.server, x.node, x.leaderEnd.inc, m.Ack)
		}
		x.sendToNode(m)
		if m.Close != nil {
			x.end()
			return true
		}
	}
}

// end removes the session at the leader.
func (x *simSession) end() {
	if x.leaderEnd == nil || x.ended {
		return
	}
	x.ended = true
	close(x.leaderEnd.done)
	x.activeTerm.removeSession(x.leaderEnd)
}

// drop aborts the session at the node. The leader notices when the reset arrives.
func (x *simSession) drop() {
	x.down.broken = true
	x.up.send(x.end)
}
