package scheduler

import "github.com/weir-project/weir/fsm"

// drain moves work off draining nodes, a bounded number at a time for each. A dispatcher that no other node can take
// keeps running where it is.
func (p *planner) drain() {
	for n := range p.in.View.Nodes() {
		if !n.Draining || n.Status != fsm.NodeStatusLive {
			continue
		}
		together := int(p.meta.Policy.DrainAtOnce) - p.ops.movesFrom[n.Name]
		budget := p.in.Limits.Scan
		for row := range p.candidates(n.Incarnation, anyFree) {
			if together <= 0 || budget == 0 || p.room() == 0 {
				break
			}
			budget--
			if !p.movable(row) {
				continue
			}
			if to := p.choose(row); to != nil {
				p.move(row, n.Name, to)
				together--
			}
		}
	}
}
