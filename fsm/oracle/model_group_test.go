package oracle

import (
	"fmt"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/scenario"
)

// The model gives each group a sink of its own, so that equal shard names in two groups do not conflict.
func groupSink(name string) string { return "shards of " + name }

func (f *feed) removingReason() fsm.Reason {
	if f.group != "" {
		return fsm.GroupRemoving
	}
	return fsm.ChangefeedRemoving
}

func (f *feed) nameTaken() modelVerdict {
	switch {
	case f.status == fsm.ChangefeedIsRemoving:
		return reject(f.removingReason())
	case f.group != "":
		return reject(fsm.GroupExists)
	default:
		return reject(fsm.ChangefeedExists)
	}
}

func repeats(names []string) bool {
	return len(slices.Compact(slices.Sorted(slices.Values(names)))) < len(names)
}

func (m *model) groupCommand(c fsm.Command) modelVerdict {
	switch c := c.(type) {
	case *fsm.CreateGroup:
		return m.createGroup(c)
	case *fsm.ChangeShards:
		return m.withGroup(c.Group, func(g *feed) modelVerdict { return m.changeShards(g, c) })
	case *fsm.UpdateGroup:
		return m.withGroup(c.Name, func(g *feed) modelVerdict {
			g.required = c.Placement.Require
			return accept()
		})
	case *fsm.PauseGroup:
		return m.withGroup(c.Name, m.pauseFeed)
	case *fsm.ResumeGroup:
		return m.withGroup(c.Name, func(g *feed) modelVerdict { return m.resumeGroup(g, c.Shards) })
	case *fsm.RemoveGroup:
		return m.withGroup(c.Name, m.removeFeed)
	case *fsm.ResizeGroup:
		return m.withGroup(c.Name, func(g *feed) modelVerdict { return m.resize(g, c.Count) })
	case *fsm.Reshard:
		return m.reshard(c)
	default:
		panic("a command that the model does not know")
	}
}

func (m *model) withGroup(name string, apply func(*feed) modelVerdict) modelVerdict {
	switch g := m.feedNamed(name); {
	case g == nil || g.group == "":
		return reject(fsm.UnknownGroup)
	case g.status == fsm.ChangefeedIsRemoving:
		return reject(fsm.GroupRemoving)
	default:
		return apply(g)
	}
}

func (m *model) createGroup(c *fsm.CreateGroup) modelVerdict {
	switch old := m.feedNamed(c.Name); {
	case repeats(c.Shards), c.Count > 0 && len(c.Shards) > 0:
		return reject(fsm.Malformed)
	case old != nil:
		return old.nameTaken()
	case !m.withinLimit(int(c.Count) + len(c.Shards)):
		return reject(fsm.LimitReached)
	}
	m.lastFeed++
	m.lastRun++
	g := &feed{
		id: m.lastFeed, name: c.Name, group: c.Name, count: c.Count, sink: groupSink(c.Name), status: fsm.ChangefeedRunning,
		run: m.lastRun, fenced: true, statusAt: m.index,
	}
	m.feeds[g.id] = g
	names := slices.Clone(c.Shards)
	for i := range int(c.Count) {
		names = append(names, strconv.Itoa(i))
	}
	for _, name := range names {
		m.addTable(g, fsm.TableSpec{Name: name}, fsm.Position{})
	}
	return accept()
}

// missing returns the names of which the group has no shard.
func (m *model) missing(g *feed, names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return m.live(g, fsm.TableRef{Name: name}) != nil })
}

func (m *model) changeShards(g *feed, c *fsm.ChangeShards) modelVerdict {
	named, fresh := slices.Concat(c.Add, c.Remove), m.missing(g, c.Add)
	switch {
	case g.count > 0, len(named) == 0, repeats(named):
		return reject(fsm.Malformed)
	case len(m.missing(g, c.Remove)) > 0:
		return reject(fsm.UnknownShard)
	case len(fresh) > 0 && !m.withinLimit(len(fresh)):
		return reject(fsm.LimitReached)
	}
	for _, name := range c.Remove {
		m.drop(m.live(g, fsm.TableRef{Name: name}))
	}
	for _, name := range fresh {
		m.addTable(g, fsm.TableSpec{Name: name}, fsm.Position{})
	}
	return accept()
}

func (m *model) resumeGroup(g *feed, only []string) modelVerdict {
	switch {
	case repeats(only):
		return reject(fsm.Malformed)
	case len(m.missing(g, only)) > 0:
		return reject(fsm.UnknownShard)
	case g.stopped() && len(only) > 0:
		return reject(fsm.GroupPaused)
	case g.stopped():
		g.status, g.statusAt = fsm.ChangefeedRunning, m.index
	}
	for _, d := range m.dispatchersOf(g.id) {
		if t := m.tables[d.table]; len(only) == 0 || (slices.Contains(only, t.ref.Name) && !t.dropping) {
			t.parked, d.failures = false, 0
		}
	}
	return accept()
}

// park also cancels a move that was about to start the shard elsewhere.
func (m *model) park(d *dispatcher) {
	m.tables[d.table].parked = true
	if op := m.operators[d.slot]; d.phase == fsm.Stopping && (op.kind == fsm.OpMove || op.count != 0) && !op.aborting {
		m.abort(op, fsm.OpCanceled)
	}
}

func (w *world) shardNames() (names []string) {
	for range []int{0, 0, 1, 1, 2}[w.pick(5)] {
		names = append(names, []string{"0", "1", "x"}[w.pick(3)])
	}
	return names
}

// groupCommand mostly concerns g1, which has the workers. The name f2 may belong to a changefeed too.
func (w *world) groupCommand() fsm.Command {
	name := []string{"g1", "g1", "g1", "g1", "g1", "f2"}[w.pick(6)]
	switch choice := w.pick(20); {
	case choice == 0, w.m.feedNamed(name) == nil && choice < 12:
		return &fsm.CreateGroup{Name: name, Count: uint32(w.pick(3) / 2 * 2), Shards: w.shardNames()}
	case choice == 1:
		return &fsm.RemoveGroup{Name: name}
	case choice == 2:
		return &fsm.PauseGroup{Name: name}
	case choice == 3:
		return &fsm.UpdateGroup{Name: name, Placement: fsm.PlacementRules{Require: []fsm.Labels{"", "", "", "zone=a"}[w.pick(4)]}}
	case choice < 10:
		return &fsm.ResumeGroup{Name: name, Shards: w.shardNames()}
	default:
		return &fsm.ChangeShards{Group: name, Add: w.shardNames(), Remove: w.shardNames()}
	}
}

// These logs have a changefeed and groups side by side, and send the commands of each to the other as well.
func TestModelAgreesOnGroups(t *testing.T) {
	reached := map[string]bool{}
	for seed := range uint64(20) {
		p := newPair(scenario.Seeded(seed))
		p.w.groups = true
		for range commands {
			require.NoError(t, p.step(), "seed %d", seed)
			reached[fmt.Sprint(p.lastCommand, " ", p.lastReason)] = true
			reached[p.lastReason.String()] = true
		}
		require.Equal(t, p.s.Hash(), restored(t, p.s).Hash(), "seed %d", seed)
	}
	for kind := fsm.KindCreateGroup; kind <= fsm.KindRemoveGroup; kind++ {
		assert.True(t, reached[fmt.Sprint(kind, " ", fsm.Accepted)], "no %s was accepted", kind)
	}
	for reason := fsm.UnknownGroup; reason <= fsm.NodeNotEligible; reason++ {
		assert.True(t, reached[reason.String()], "%s", reason)
	}
}
