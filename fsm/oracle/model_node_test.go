package oracle

import (
	"slices"

	"github.com/weir-project/weir/fsm"
)

func (m *model) tick(c *fsm.Tick, e fsm.Entry) modelVerdict {
	if m.tickedTerm == e.Term {
		m.timeMS += min(uint64(c.ElapsedMS), 1000)
	}
	m.tickedTerm = e.Term
	a := accept()
	for i := range len(c.Bits) * 8 {
		if c.Bits[i/8]&(1<<(i%8)) == 0 {
			continue
		}
		n := m.nodeOf(c.Base + fsm.Incarnation(i))
		if n == nil || n.status != fsm.NodeStatusLive {
			a.refused = append(a.refused, c.Base+fsm.Incarnation(i))
			continue
		}
		n.lastTick = m.index
	}
	m.evictRequests()
	for _, op := range m.lateWarmUps() {
		m.warmedUp(op)
	}
	for _, op := range m.operators {
		op.stuck = op.stuck || op.deadline <= m.timeMS
	}
	for _, b := range m.barriers {
		b.stuck = b.stuck || (b.deadline <= m.timeMS && m.feeds[b.key.Changefeed].status == fsm.ChangefeedRunning)
	}
	return a
}

// nodeOf finds a node by its current incarnation.
func (m *model) nodeOf(inc fsm.Incarnation) *node {
	for _, n := range m.nodes {
		if n.inc == inc {
			return n
		}
	}
	return nil
}

func (m *model) nameOf(inc fsm.Incarnation) fsm.NodeName {
	if n := m.nodeOf(inc); n != nil {
		return n.name
	}
	return ""
}

func (m *model) register(c *fsm.RegisterNode) modelVerdict {
	badClock := c.ClockClass != fsm.ClockBootRaw && c.ClockClass != fsm.ClockMonotonic
	if c.Node == "" || c.LeaseMS < 200 || c.LeaseMS > 30_000 || badClock || c.Protocol == 0 {
		return reject(fsm.Malformed)
	}
	if g := m.feedNamed(c.Group); g != nil && g.resized != 0 && g.status != fsm.ChangefeedIsRemoving && !c.Resizable {
		return reject(fsm.GroupResized)
	}
	old := m.nodes[c.Node]
	own := lock{c.BootID, c.LockDevice, c.LockInode}
	if old != nil && !old.ended() {
		if c.Gone.Incarnation != old.inc || own.boot == "" || own.inode == 0 || own != old.lock {
			return reject(fsm.NodeLive)
		}
		if a := m.exit(old, c.Gone.WaitedMS); a.reason != fsm.Accepted {
			return a
		}
	}
	if old == nil && len(m.nodes) >= int(m.policy.MaxNodes) {
		var oldest *node
		for _, n := range m.nodes {
			if n.ended() && !n.draining && (oldest == nil || n.inc < oldest.inc) {
				oldest = n
			}
		}
		if oldest == nil {
			return reject(fsm.LimitReached)
		}
		m.removeNode(oldest.name)
	}
	m.incarnation++
	n := &node{name: c.Node, inc: m.incarnation, status: fsm.NodeStatusLive, lastTick: m.index, lock: own, group: c.Group, warmUpMS: c.WarmUpMS}
	n.resizable = c.Resizable
	if old != nil {
		n.draining, n.label = old.draining, old.label
	}
	m.nodes[c.Node] = n
	return accept()
}

// current checks that the incarnation is the node's newest and has not ended.
func (m *model) current(name fsm.NodeName, inc fsm.Incarnation) (*node, modelVerdict) {
	n := m.nodes[name]
	switch {
	case n == nil:
		return nil, reject(fsm.UnknownNode)
	case n.inc != inc:
		return nil, reject(fsm.StaleIncarnation)
	case n.ended():
		return nil, reject(fsm.NodeExpired)
	default:
		return n, accept()
	}
}

func (m *model) fence(c *fsm.FenceNode) modelVerdict {
	inc := c.Incarnation
	if n := m.nodes[c.Node]; n != nil && inc == 0 {
		inc = n.inc
	}
	n, a := m.current(c.Node, inc)
	if n == nil {
		return a
	}
	if n.status == fsm.NodeStatusFenced {
		return reject(fsm.NodeFenced)
	}
	n.status = fsm.NodeStatusFenced
	return a
}

func (m *model) expire(c *fsm.ExpireNode) modelVerdict {
	n, a := m.current(c.Node, c.Incarnation)
	if n == nil {
		return a
	}
	if n.lastTick != c.ExpectTick {
		return reject(fsm.StaleExpire)
	}
	m.end(n, fsm.NodeStatusExpired, true)
	return a
}

func (m *model) goodbye(c *fsm.Goodbye) modelVerdict {
	n, a := m.current(c.Node, c.Incarnation)
	if n == nil {
		return a
	}
	for _, p := range c.Stopped {
		if d := m.placed(p.Dispatcher, c.Incarnation, p.Epoch); d != nil && p.HasPosition && known(p.Position) {
			d.at = m.stoppedAt(d, p.Position)
		}
	}
	m.end(n, fsm.NodeStatusGone, false)
	return a
}

func (m *model) exited(c *fsm.ReportExit) modelVerdict {
	n, a := m.current(c.Node, c.Exit.Incarnation)
	switch {
	case n == nil:
		return a
	case c.BootID == "" || c.BootID != n.lock.boot:
		return reject(fsm.NodeLive)
	}
	return m.exit(n, c.Exit.WaitedMS)
}

// exit ends an exited process's incarnation once its in-flight writes must have taken effect.
func (m *model) exit(n *node, waited uint32) modelVerdict {
	for _, d := range m.dispatchers {
		if f := m.feedOf(d); d.phase != fsm.Absent && d.inc == n.inc && !f.fenced && f.maxWrite > waited {
			return reject(fsm.ExitTooRecent)
		}
	}
	m.end(n, fsm.NodeStatusExited, true)
	return accept()
}

// end ends an incarnation's placements. Operators that waited for it continue, and moves to it abort.
func (m *model) end(n *node, status fsm.NodeStatus, lost bool) {
	blames, shared := lost && n.status == fsm.NodeStatusLive && m.level >= fsm.Level4, m.stalledFeeds(n) > 1
	n.status = status
	var going []fsm.OpID
	for _, op := range inOrder(m.operators) {
		if slices.Contains(op.destinations(), n.inc) {
			going = append(going, op.id)
		}
	}
	for _, d := range inOrder(m.dispatchers) {
		if now := m.dispatchers[d.id]; now != nil && now.phase != fsm.Absent && now.inc == n.inc {
			m.placementEnded(now, end{lost: lost, shared: shared, failure: blames && m.blame(now)})
		}
	}
	for _, id := range going {
		if op := m.operators[id]; op != nil && !op.aborting {
			m.abort(op, fsm.OpFailed)
		}
	}
}

func (m *model) startDrain(c *fsm.StartDrain) modelVerdict {
	n := m.nodes[c.Node]
	switch {
	case n == nil:
		return reject(fsm.UnknownNode)
	case n.draining:
		return reject(fsm.NodeDraining)
	}
	n.draining, n.confirmed = true, false
	return accept()
}

func (m *model) clearDrain(c *fsm.ClearDrain) modelVerdict {
	n := m.nodes[c.Node]
	switch {
	case n == nil:
		return reject(fsm.UnknownNode)
	case !n.draining:
		return reject(fsm.NodeNotDraining)
	}
	n.draining, n.confirmed = false, false
	return accept()
}

func (m *model) confirmDrain(c *fsm.ConfirmDrain) modelVerdict {
	n, a := m.current(c.Node, c.Incarnation)
	switch {
	case n == nil:
		return a
	case !n.draining:
		return reject(fsm.NodeNotDraining)
	case m.loadOf(n.inc) > 0:
		return reject(fsm.NotDrained)
	}
	n.confirmed = true
	return a
}

// loadOf counts an incarnation's placements and incoming moves.
func (m *model) loadOf(inc fsm.Incarnation) int {
	count := 0
	for _, d := range m.dispatchers {
		if d.phase != fsm.Absent && d.inc == inc {
			count++
		}
	}
	for _, op := range m.operators {
		if (op.kind == fsm.OpMove || op.count != 0) && !op.moved && !op.aborting {
			count += occurrences(op.destinations(), inc)
		}
	}
	return count
}
