package scheduler

import (
	"cmp"
	"slices"

	"github.com/weir-project/weir/fsm"
)

// Work never moves between fleets, so each fleet is planned by itself, with its own budgets, cursor and history. A group that is
// large, slow or failing therefore cannot use up what another one needs. This file has the little that the fleets share.

// fleet is the workers of one group, or all nodes that run changefeeds.
type fleet struct {
	group    fsm.Group // zero for the nodes that run changefeeds
	nodes    []*node   // possible destinations, sorted by name
	draining []*node
	ops      operatorStats
	// shards counts the placements on all its nodes, whether they are usable or not. members is a hash of the usable ones.
	shards  int
	members uint64
	// idle is the cost of a dispatcher besides its rate; see weighIdleShards.
	idle float64
	// established means that a usable node registered at least Limits.ColdStartMS ago.
	established bool
	// fenced means that a node is fenced and has not expired yet, and lacksOwner that a node with work is not usable.
	fenced, lacksOwner bool
	// restarting means that a rolling restart may be under way, and paused that optimizations must wait for it; see restart.go.
	restarting, paused bool
}

func (f *fleet) isGroup() bool { return f.group.IsGroup() }

// round is what one call to Make reads once for all fleets.
type round struct {
	in    Input
	meta  fsm.Meta
	nowMS uint64
	// agents are the nodes that run changefeeds, and groups the other fleets, oldest first.
	agents      *fleet
	groups      []*fleet
	byName      map[string]*fleet
	nodeOf      map[fsm.Incarnation]*node // the usable and the draining nodes of all fleets
	checks      map[Route]Check
	recoveredMS map[fsm.ChangefeedID]uint64 // see Check
	// busyWorkers counts the workers of all groups that have work, by host.
	busyWorkers map[string]int
	// These are nil until they are needed.
	finishedMoves map[*fleet]int
	sharedPast    *past
	misplaced     []fsm.Dispatcher
}

func newRound(in Input) *round {
	meta := in.View.Meta()
	in.Limits = in.Limits.withPolicy(meta.Policy)
	if in.Averages == nil {
		in.Averages = in.Loads
	}
	if in.Limits.LoadSlack == 0 {
		in.Loads = nil
	}
	idle := float64(in.Limits.IdleRate)
	r := &round{
		in: in, meta: meta, nowMS: meta.TimeMS, agents: &fleet{idle: idle}, byName: make(map[string]*fleet),
		nodeOf: make(map[fsm.Incarnation]*node), checks: make(map[Route]Check), busyWorkers: make(map[string]int),
		recoveredMS: make(map[fsm.ChangefeedID]uint64),
	}
	for _, c := range in.Checks {
		r.checks[c.Route] = c
		r.recoveredMS[c.Changefeed] = c.RecoveredMS
	}
	for group := range in.View.Groups() {
		r.byName[group.Name] = &fleet{group: group, idle: idle}
		r.groups = append(r.groups, r.byName[group.Name])
	}
	r.scanOperators()
	r.readNodes()
	for _, f := range r.groups {
		r.weighIdleShards(f)
	}
	return r
}

// fleetOf returns the fleet that runs the changefeed or the group with that name.
func (r *round) fleetOf(name string) *fleet { return cmp.Or(r.byName[name], r.agents) }

// plan plans every fleet.
func (r *round) plan() Plan {
	agents := r.planner(r.agents)
	agents.plan()
	out, planners := Plan{Next: agents.next}, []*planner{agents}
	cursors := groupCursors{}
	for _, f := range r.groups {
		if len(f.nodes)+len(f.draining)+len(f.ops.stuck) == 0 {
			continue
		}
		p := r.planner(f)
		p.plan()
		planners = append(planners, p)
		if p.next != (Cursor{}) {
			cursors[f.group.ID] = p.next
		}
	}
	if len(cursors) > 0 {
		out.Next.groups = &cursors
	}
	r.combine(&out, planners)
	return out
}

// combine fits the fleets' proposals into one plan. If they are too many, the fleets with the most are cut to equal shares. Those
// with the fewest come first, so that they do not wait for the commit of the others.
func (r *round) combine(out *Plan, planners []*planner) {
	room, operators := r.in.Limits.Round, 0
	for _, p := range planners {
		operators += r.freeSlots() - p.slots
	}
	if operators > r.freeSlots() {
		room = min(room, r.freeSlots())
	}
	slices.SortStableFunc(planners, func(a, b *planner) int { return len(a.proposals) - len(b.proposals) })
	for i, p := range planners {
		share := min(len(p.proposals), room/(len(planners)-i))
		room -= share
		out.Proposals = append(out.Proposals, p.proposals[:share]...)
		out.Reasons = append(out.Reasons, p.reasons[:share]...)
		out.Checks = append(out.Checks, p.wanted...)
	}
}

// freeSlots returns how many more operators the policy admits.
func (r *round) freeSlots() int {
	return max(0, int(r.meta.Policy.MaxOperators)-r.in.View.OperatorCount())
}

// pastOf returns a fleet's history. Only the records of shards name their group, so all other fleets share one history.
func (r *round) pastOf(f *fleet) *past {
	if f.isGroup() {
		return readPast(r.in.View, &f.group)
	}
	if r.sharedPast == nil {
		r.sharedPast = readPast(r.in.View, &fsm.Group{})
	}
	return r.sharedPast
}
