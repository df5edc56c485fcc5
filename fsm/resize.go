package fsm

import (
	"cmp"
	"fmt"
	"slices"
)

// A resize records the count that a group's shards should have. The scheduler then requests the splits and merges that lead there
// (reshard.go), so that most shards work at any moment, and a step that fails is repeated.
//
// A handler that was written for a fixed count would go wrong silently. Workers therefore declare that they can be resized. The first
// change of a group needs that of all its workers, and from then on no other worker can join.

// Resizing is zero for a group that has never been resized, and below [Level5].
type Resizing struct {
	// Count is that of the latest resize. It is the group's first count if only single shards have changed.
	Count uint32
	// Left is the number of shards that the latest resize has yet to replace.
	Left uint32
	// ChangedMS is the state-machine time at which that resize began, or shards were last replaced.
	ChangedMS uint64
	Auto      AutoResize
}

// AutoResize lets the scheduler halve shards whose load per second reaches SplitRate, and merge two halves whose load is at most
// MergeRate. It keeps the count of each shard, and thereby the number of shards, from MinCount to MaxCount. The zero value turns it off.
type AutoResize struct{ MinCount, MaxCount, SplitRate, MergeRate uint32 }

// IsResized reports whether the group admits only workers that can be resized.
func (f *Changefeed) IsResized() bool { return f.Resizing.Count != 0 }

// ShardCount returns the count with which the group was created or last resized, or 0 for named shards.
func (f *Changefeed) ShardCount() uint32 { return cmp.Or(f.Resizing.Count, f.Group.Count) }

// ResizeGroup sets the count of a group's shards, and replaces its automatic resizing. A paused group whose shards have all stopped is
// changed at once.
type ResizeGroup struct {
	Name string
	// Count is zero to keep the shards as they are.
	Count uint32
	Auto  AutoResize
}

func (m *ResizeGroup) apply(s *State, x entryContext) Verdict {
	group, v := m.admissible(s)
	changesNothing := m.Count == 0 && m.Auto == group.Resizing.Auto
	if !v.OK() || changesNothing {
		return v
	}
	if v := s.checkResizable(&group); !v.OK() {
		return v
	}
	group.Resizing.Count, group.Resizing.Auto = group.ShardCount(), m.Auto
	if m.Count != 0 {
		if v := s.beginResize(&group, m.Count, x); !v.OK() {
			return v
		}
	}
	s.forgetWarmUpFailures(group.ID)
	s.setChangefeed(group)
	return v
}

func (m *ResizeGroup) admissible(s *State) (Changefeed, Verdict) {
	group, v := s.groupNamed(m.Name)
	switch a := m.Auto; {
	case !v.OK():
	case group.Group.Kind != GroupCounted:
		v = malformed("group " + group.Name + " has named shards, which are added and dropped instead")
	case m.Count > MaxShardsPerCommand:
		v = malformed(fmt.Sprintf("the count %d is above the limit of %d", m.Count, MaxShardsPerCommand))
	case a == AutoResize{}:
	case a.MinCount == 0 || a.MinCount >= a.MaxCount || a.MaxCount > MaxShardsPerCommand:
		v = malformed(fmt.Sprintf("automatic resizing needs a minimum below its maximum, both from 1 to %d", MaxShardsPerCommand))
	case a.SplitRate == 0 || uint64(a.SplitRate) < SplitOverMerge*uint64(a.MergeRate):
		v = malformed(fmt.Sprintf("the load for a split must be at least 1, and %d times that for a merge", SplitOverMerge))
	}
	return group, v
}

// checkResizable needs a declaration from some worker, even one that has ended. Otherwise a resize while the application is down
// could lock it out.
func (d *data) checkResizable(group *Changefeed) Verdict {
	if group.IsResized() {
		return accepted(Facts{})
	}
	f, declared := feedFacts(*group), false
	for n := range d.Workers(group.Name) {
		if !n.Resizable && !n.ended() {
			f.Node = n.Name
			return rejected(ResizeUnsupported, f)
		}
		declared = declared || n.Resizable
	}
	if !declared {
		return rejected(ResizeUnsupported, f)
	}
	return accepted(Facts{})
}

func (m *RegisterNode) checkResizing(s *State) Verdict {
	switch group, _ := s.groupRow(m.Group); {
	case m.Resizable && m.Group == "":
		return malformed("only a group's worker can declare that it supports resizing")
	case m.Resizable:
		return s.RequireLevel(Level5)
	case group.IsResized() && group.Status != ChangefeedIsRemoving:
		return rejected(GroupResized, feedFacts(group))
	default:
		return accepted(Facts{})
	}
}

// beginResize rejects a count that the scheduler could not reach. The caller stores the group.
func (s *State) beginResize(group *Changefeed, count uint32, x entryContext) Verdict {
	atOnce, limit := s.hasStopped(group), maxSpans
	if atOnce {
		limit = MaxShardsPerCommand
	}
	steps, left, made := s.ResizeSteps(group, count), 0, 0
	for _, step := range steps {
		numbers, v := s.checkSuccessors(group, step.Sources, count, limit)
		if !v.OK() {
			return v
		}
		if v := s.checkReplaceable(group, step.Sources); atOnce && !v.OK() { // a running group's resize waits for the shard instead
			return v
		}
		left, made = left+len(step.Sources), made+len(numbers)
	}
	if v := s.RoomForShards(made - left); !v.OK() {
		return v
	}
	group.Resizing.Count, group.Resizing.Left, group.Resizing.ChangedMS = count, uint32(left), s.meta.TimeMS
	s.supersedeSteps(group, x)
	if atOnce {
		for _, step := range steps {
			s.replaceStopped(group, step.Sources, count, x)
		}
	}
	return accepted(Facts{})
}

// supersedeSteps cancels the splits and merges that lead to another count than the group's. One that is stopping its
// shards finishes instead: its new shards are warm, whereas the old ones would have to load again. That needs a group so small that no
// later step can exceed the limit.
func (s *State) supersedeSteps(group *Changefeed, x entryContext) {
	count, toReplace := group.Resizing.Count, int(group.Resizing.Left)
	for _, op := range slices.Collect(s.Operators()) {
		isRunningStep := op.IsReshard() && op.Changefeed == group.Name && !op.Aborting
		if isRunningStep && op.Count != count {
			toReplace += len(op.Children)
			isStopping, fitsOneStep := !op.Warming && !group.stopped(), max(toReplace, int(count)) <= maxSpans
			if isStopping && fitsOneStep && s.finishesSupersededSteps() {
				op.Superseded = true
				s.setOperator(op)
				continue
			}
			s.abort(op, OpCanceled, endCause{reason: GroupResizing.String(), detail: prefixed("by ", x.by)}, x)
		}
	}
}

// ShardsToReplace returns what a resize still has to do, and zero once it is complete. A superseded split or merge can make shards of
// another count even though all present ones have the group's.
func (d *data) ShardsToReplace(group *Changefeed) uint32 {
	left := group.Resizing.Left
	if left > 0 || !group.IsResized() {
		return left
	}
	for op := range d.Operators() {
		if op.Superseded && op.Changefeed == group.Name && op.Count != group.Resizing.Count {
			left += uint32(len(op.Children))
		}
	}
	return left
}

// shardsLeft counts the shards that do not have the group's count.
func (d *data) shardsLeft(group *Changefeed) (left uint32) {
	for t := range d.Shards(group.ID) {
		if group.KeysOf(&t.Table).Count != group.ShardCount() {
			left++
		}
	}
	return left
}

func (d *data) hasStopped(group *Changefeed) bool {
	for _, row := range d.Shards(group.ID) {
		if row.Phase != Absent || !group.stopped() {
			return false
		}
	}
	return true
}

func (s *State) replaceStopped(group *Changefeed, rows []Dispatcher, count uint32, x entryContext) {
	var children []Child
	for _, number := range successors(s.keysOf(group, rows), count) {
		s.meta.LastDispatcher++
		children = append(children, Child{Dispatcher: s.meta.LastDispatcher, Number: number})
	}
	s.replaceShards(group, rows, count, children, x)
}

// ResizeStep is a smallest set of shards that can be replaced by shards of the new count.
type ResizeStep struct {
	Sources []Dispatcher
	// Children is the number of new shards.
	Children int
}

// ResizeSteps divides the shards that have another count into independent steps. Two shards belong to one step if a new shard overlaps
// both.
func (d *data) ResizeSteps(group *Changefeed, count uint32) []ResizeStep {
	var rows []Dispatcher
	var firsts []uint32
	sets, joined := newNumberSets(count), make(map[ShardKeys]bool)
	for t, row := range d.Shards(group.ID) {
		k := group.KeysOf(&t.Table)
		if k.Count == count {
			continue
		}
		class := ShardKeys{k.firstIn(count), k.stride(count)}
		for n := class.Number; n < count && !joined[class]; n += class.Count {
			sets.join(class.Number, n)
		}
		joined[class] = true
		rows, firsts = append(rows, row), append(firsts, class.Number)
	}
	var steps []ResizeStep
	stepOf := make(map[uint32]int)
	for i, row := range rows {
		root := sets.root(firsts[i])
		if _, known := stepOf[root]; !known {
			stepOf[root] = len(steps)
			steps = append(steps, ResizeStep{Children: sets.size[root]})
		}
		step := &steps[stepOf[root]]
		step.Sources = append(step.Sources, row)
	}
	return steps
}

// numberSets is a union-find structure over the numbers of shards.
type numberSets struct {
	parent []uint32
	size   []int
}

func newNumberSets(count uint32) numberSets {
	sets := numberSets{make([]uint32, count), make([]int, count)}
	for n := range count {
		sets.parent[n], sets.size[n] = n, 1
	}
	return sets
}

func (u numberSets) root(n uint32) uint32 {
	for u.parent[n] != n {
		u.parent[n] = u.parent[u.parent[n]]
		n = u.parent[n]
	}
	return n
}

func (u numberSets) join(a, b uint32) {
	a, b = u.root(a), u.root(b)
	if a != b {
		u.parent[b] = a
		u.size[a] += u.size[b]
	}
}

// checkKeys verifies that the shards of a group with a count divide all keys among themselves.
func (d *data) checkKeys(group *Changefeed) error {
	const rule = "each key has one shard"
	var all, firstOfCount []ShardKeys
	left, seen := d.shardsLeft(group), make(map[uint32]bool)
	for t := range d.Shards(group.ID) {
		k := group.KeysOf(&t.Table)
		if k.Number >= k.Count || k.Name() != t.Name {
			return violated(rule, "shard %s of group %s has the count %d", t.Name, group.Name, k.Count)
		}
		if !seen[k.Count] {
			seen[k.Count] = true
			firstOfCount = append(firstOfCount, k)
		}
		all = append(all, k)
	}
	for _, other := range firstOfCount {
		heirs := newSuccession(all, other.Count)
		for _, k := range all {
			if k.Count == other.Count && heirs.descentOf(k.Number).Predecessors != Predecessors(k.String()) {
				return violated(rule, "shard %s of group %s overlaps another", k, group.Name)
			}
		}
	}
	if !haveShare(all, 1, 1) || (group.Resizing.Left != 0 && group.Resizing.Left != left) {
		return violated(rule, "group %s has %d shards, of which %d are left to resize, and records %d", group.Name, len(all), left, group.Resizing.Left)
	}
	return d.checkWorkersResizable(group)
}

func (d *data) checkWorkersResizable(group *Changefeed) error {
	for n := range d.Workers(group.Name) {
		if group.IsResized() && !n.Resizable && !n.ended() {
			return violated("workers of a resized group support that", "worker %s", n.Name)
		}
	}
	return nil
}

func resizeSentences() map[Reason]func(Facts) explanation {
	const declare = "set Config.Resizable in the workers, or give weir run --resizable, once their handlers use each shard's own count"
	return map[Reason]func(Facts) explanation{
		ResizeUnsupported: func(f Facts) explanation {
			if f.Node == "" {
				return says("no worker of group %s has declared that it supports resizing", f.Changefeed).next(declare)
			}
			return says("worker %s has not declared that it supports resizing", f.Node).
				next(declare + "; restart any that joined before the cluster had feature level 5")
		},
		GroupResized: func(f Facts) explanation {
			return says("group %s has been resized, and this program has not declared that it supports that", f.Changefeed).next(declare)
		},
		GroupResizing: func(f Facts) explanation {
			return says("group %s is being resized to another count", f.Changefeed).next("follow that with: weir group get %s", f.Changefeed)
		},
		ResizeTooLarge: func(f Facts) explanation {
			return says("group %s cannot change to that count while it runs", f.Changefeed).because("%s", f.Detail).
				next("go through a nearer multiple or divisor, or resize it after: weir group pause %s", f.Changefeed)
		},
	}
}
