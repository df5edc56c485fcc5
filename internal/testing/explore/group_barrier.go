package explore

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/weir-project/weir/fsm"
)

// This file has the state machine's side of a group's barriers: what a shape keeps of them, the commands, and the properties of a
// transition. The workers' side is in group_work.go.

// arrival is a shard's value at a barrier, which is the counters of its cells.
type arrival struct {
	dispatcher fsm.DispatcherID
	epoch      fsm.Epoch
	cells      cells
	value      string
}

// groupBarrierShape is a group's open barrier, or the record of an ended one.
type groupBarrierShape struct {
	fsm.Barrier
	// arrivals includes those of former owners, until they are final.
	arrivals []arrival
}

func (b *groupBarrierShape) number() uint8 { return uint8(b.Key.At.TS) }

// groupBarrier returns the group's barrier with that number, or the zero barrier.
func (sh *shape) groupBarrier(number uint8) groupBarrierShape {
	if i := len(sh.groupBarriers) - int(number); i >= 0 && number > 0 {
		return sh.groupBarriers[i]
	}
	return groupBarrierShape{}
}

// newestBarrier returns the number of the group's newest barrier, or zero.
func (sh *shape) newestBarrier() uint8 { return uint8(len(sh.groupBarriers)) }

// readGroupBarriers records the group's barriers, and what the orders of each worker say about them.
func (w *World) readGroupBarriers(s *fsm.State, sh *shape) {
	if w.GroupBarriers == 0 {
		return
	}
	for b := range s.GroupBarriers(&sh.feeds[0]) {
		sh.groupBarriers = append(sh.groupBarriers, groupBarrierShape{b, w.storedArrivals(s, b)})
	}
	for d := range sh.rows {
		row := &sh.rows[d]
		t, _ := s.Table(row.Table)
		wasNeverPlaced := row.Phase == fsm.Absent && row.PhaseAt == t.CreatedAt
		row.latecomer = len(w.Tables) > 0 && wasNeverPlaced && t.CreatedAt > sh.groupBarrier(sh.newestBarrier()).OpenedAt
	}
	for i := range sh.nodes {
		n := &sh.nodes[i]
		for o := range s.BarrierOrders(n.incarnation) {
			n.barrierAction = o.Action
			for _, p := range o.Pairs {
				sh.rows[sh.rank(p.Dispatcher)].write = uint8(o.Key.At.TS)
			}
		}
		for o := range s.Orders(n.incarnation) {
			if o.Work.Barrier.Action == fsm.ActionHold {
				sh.rows[sh.rank(o.Dispatcher)].hold = uint8(o.Work.Barrier.Key.At.TS)
			}
		}
	}
}

// storedArrivals also reads the values that are not final yet. Clients never see those, but states that differ in them are not equivalent.
func (w *World) storedArrivals(s *fsm.State, b fsm.Barrier) (all []arrival) {
	b.Arrived = 1
	for a := range s.Arrivals(b) {
		set := w.cellsOf(a.Shard, fsm.WholeTable())
		if number, err := strconv.ParseUint(a.Shard, 10, 32); err == nil {
			set = w.cellsOfShard(fsm.ShardKeys{Number: uint32(number), Count: a.Count})
		}
		all = append(all, arrival{a.Dispatcher, a.Epoch, set, a.Value})
	}
	return all
}

// groupBarriers omits the values of an ended barrier, which checkArrivals and checkCompletion have seen. Repeated splits can leave any
// number of values of deleted shards before the arrivals are final, so it encodes only whether there are some.
func (c *canon) groupBarriers(sh *shape) {
	for i := range sh.groupBarriers {
		b := &sh.groupBarriers[i]
		c.num(int(b.Result))
		c.bool(b.DelaysMarker)
		if b.Status == fsm.BarrierEnded {
			continue
		}
		c.bool(b.Requested())
		c.bool(b.Canceling)
		for d := range sh.rows {
			c.bool(sh.rows[d].latecomer)
		}
		orphans := false
		for _, a := range b.arrivals {
			if b.Arrived == 0 && sh.rank(a.dispatcher) < 0 {
				orphans = true
				continue
			}
			c.num(int(a.cells))
			c.text(a.value)
		}
		c.num(0)
		c.bool(orphans)
	}
}

// groupBarrierChoices returns the actions that open or cancel a barrier.
func (w *World) groupBarrierChoices(sh *shape, k kind) (all []action) {
	switch {
	case k == doCancelBarrier:
		return each(2*len(sh.open), k)
	case int(sh.newestBarrier()) == w.GroupBarriers:
		return nil
	case k == doRequestBarrier:
		return each(1, k)
	}
	for d := range sh.rows {
		if sh.rows[d].HasRun {
			all = append(all, k.with(uint8(d)))
		}
	}
	return all
}

// forgetFailures resumes each shard whose next failure would cancel a barrier. States that differ in their counts of failures are
// equivalent only while no count decides anything. It returns the lines for a script.
func (w *World) forgetFailures(c concrete) []string {
	if w.GroupBarriers == 0 {
		return nil
	}
	group, _ := c.state.Group(feedName)
	var failing []string
	for t, row := range c.state.Shards(group.ID) {
		if row.Failures >= fsm.ObstructingFailures-1 && !t.IsParked() {
			failing = append(failing, t.Name)
		}
	}
	if failing == nil {
		return nil
	}
	line := "resume-group " + feedName + " shards=" + strings.Join(failing, ",")
	c.run(line)
	return []string{line}
}

// groupBarrierScript returns "" if the action is not about a group's barrier.
func (w *World) groupBarrierScript(sh *shape, a action) string {
	//exhaustive:ignore
	switch a.kind {
	case doRequestBarrier:
		return fmt.Sprintf("request-barrier %s b%d checkpoint=%t", feedName, sh.newestBarrier()+1, w.Checkpoints)
	case doCancelBarrier:
		return fmt.Sprintf("cancel-barrier %s b%d force=%t", feedName, sh.newestBarrier(), a.withForce())
	case doBarrierStale:
		return sh.staleShardReports(w.sender(sh, a.node()), a.node())
	case doFindBarrier, doArrive, doActed:
		row := &sh.rows[a.dispatcher()]
		return sh.shardReport(w.sender(sh, row.node), a, row.under(row.Epoch))
	default:
		return ""
	}
}

func (sh *shape) shardReport(sender string, a action, placement string) string {
	//exhaustive:ignore
	switch a.kind {
	case doFindBarrier:
		return fmt.Sprintf("find-barrier %s b%d %s", sender, sh.newestBarrier()+1, placement)
	case doArrive:
		return fmt.Sprintf("arrive %s %s %d %s values=%s", sender, feedName, a.barrier(), placement, a.counters())
	default:
		return fmt.Sprintf("say %s written %s ddl@%d %s perm=%d", sender, feedName, a.barrier(), placement, sh.groupBarrier(a.barrier()).Permission)
	}
}

// staleShardReports returns every report from a node that must be ignored: for old epochs, for other nodes' placements, and the
// results of actions without the permission.
func (sh *shape) staleShardReports(sender string, node int) string {
	var lines []string
	for d := range sh.rows {
		row := &sh.rows[d]
		for _, k := range [...]kind{doArrive, doActed, doFindBarrier} {
			a := k.with(uint8(d), sh.newestBarrier())
			lines = append(lines, sh.shardReport(sender, a, row.under(sh.staleEpoch(row))))
			if row.placed() && (row.node != node || k == doActed && row.write == 0) {
				lines = append(lines, sh.shardReport(sender, a, row.under(row.Epoch)))
			}
		}
	}
	return strings.Join(lines, "\n")
}

// checkArrivals checks that when the arrivals become final, each shard has exactly one, from its current placement. They never
// change afterwards. A shard that was added after the opening needs none until it is placed, since it has done no work.
func checkArrivals(before, after *shape) error {
	was, is := before.groupBarrier(after.newestBarrier()), after.groupBarrier(after.newestBarrier())
	if is.Arrived == 0 {
		return nil
	}
	if was.Arrived != 0 {
		if !slices.Equal(was.arrivals, is.arrivals) {
			return violation("final arrivals never change", "those of barrier %s were %v, and are %v", is.Name, was.arrivals, is.arrivals)
		}
		return nil
	}
	shards := 0
	for d := range after.rows {
		row := &after.rows[d]
		if row.Leaving || row.latecomer {
			continue
		}
		shards++
		if !slices.ContainsFunc(is.arrivals, func(a arrival) bool { return a.dispatcher == row.ID && a.epoch == row.Epoch }) {
			return violation("every arrival is by the current owner", "barrier %s has none from that of dispatcher %d", is.Name, row.ID)
		}
	}
	if len(is.arrivals) != shards || int(is.Arrived) != shards {
		return violation("every arrival is by the current owner", "barrier %s has %d arrivals from %d shards", is.Name, len(is.arrivals), shards)
	}
	return nil
}

// checkActionToken checks that each permission has a token which the cluster had not issued before, and will not issue again.
func checkActionToken(before, after *shape) error {
	was, is := before.groupBarrier(after.newestBarrier()), after.groupBarrier(after.newestBarrier())
	isFresh := before.meta.LastEpoch < is.Token && is.Token <= after.meta.LastEpoch
	if is.Permission != was.Permission && !isFresh {
		return violation("each holder of an action has a higher token", "permission %d of barrier %s has %s, and %s was issued before",
			is.Permission, is.Name, is.Token, before.meta.LastEpoch)
	}
	return nil
}

// completedBarrier returns the group's barrier that a transition has completed, or nil.
func completedBarrier(before, after *shape) *groupBarrierShape {
	number := after.newestBarrier()
	if after.groupBarrier(number).Result != fsm.BarrierWritten || before.groupBarrier(number).Result == fsm.BarrierWritten {
		return nil
	}
	return &after.groupBarriers[0]
}
