package fsm

import (
	"iter"
	"strings"

	"github.com/weir-project/weir/fsm/internal/tree"
)

// A shard group gives each of its shards to one of a team's own workers. That needs the same admission, epochs, leases and drains
// as replication, so a group is stored as a row of type Changefeed, and each shard as a Table with one Dispatcher. It differs
// from a changefeed in these rules:
//
//   - Shards share no log position. A group has no trigger, and its barriers (group_barrier.go) are independent of its watermark.
//   - A shard's failure stays local. It never fails the group, and a fatal one parks only that shard (group_failures.go).
//   - A shard is placed only on a node that has joined its group, and such a node gets nothing else (placement_rules.go).
//   - A shard's span is always whole. A split or a merge replaces it by shards of another count (reshard.go).
//
// Most code that handles changefeeds would misread a group. Changefeed and Changefeeds therefore omit groups, and a command for
// changefeeds does not find one. Only the lookups by id, which start from a dispatcher or a table, return both kinds.

// GroupKind says how the shards of a group are named.
type GroupKind uint8

// The kinds of groups.
const (
	GroupCounted GroupKind = iota + 1 // shards that divide the hashes of keys, named by their numbers
	GroupNamed                        // shards that users add and remove by name
)

// GroupSpec is the part of a row that makes it a shard group. It never changes, and is zero for a changefeed.
type GroupSpec struct {
	Kind GroupKind
	// Count is the first count, and zero unless Kind is GroupCounted; see [Changefeed.ShardCount].
	Count uint32
}

// IsGroup reports whether the row is a shard group.
func (f *Changefeed) IsGroup() bool { return f.Group.Kind != 0 }

// Noun returns "group" or "changefeed", for messages.
func (f *Changefeed) Noun() string {
	if f.IsGroup() {
		return "group"
	}
	return "changefeed"
}

// Serves reports whether the node does the kind of work that feed has. A group's worker serves that group alone. Any other node
// serves changefeeds, as far as its labels and URI schemes allow.
func (n *Node) Serves(feed *Changefeed) bool { return n.Group == feed.WorkerGroup() }

// WorkerGroup returns the Node.Group of the nodes that serve the row: a group's own name, or nothing for a changefeed.
func (f *Changefeed) WorkerGroup() string {
	if f.IsGroup() {
		return f.Name
	}
	return ""
}

// Workers yields the nodes that have joined a group, by name, including those that have ended.
func (d *data) Workers(group string) iter.Seq[Node] {
	return func(yield func(Node) bool) {
		prefix := string(WorkerName(group, ""))
		for n := range d.nodes.from(NodeName(prefix)) {
			if !strings.HasPrefix(string(n.Name), prefix) || (n.Group == group && !yield(n)) {
				return
			}
		}
	}
}

// limitShardsPerWorker names Changefeed.MaxPerWorker in a verdict.
const limitShardsPerWorker = "shards on one worker"

// Capacity returns the number of placements that a node may have.
func (d *data) Capacity(n *Node) uint64 {
	limit := d.meta.Policy.MaxPlacementsPerNode
	if n.Group == "" {
		return uint64(limit)
	}
	if group, _ := d.groupRow(n.Group); group.MaxPerWorker > 0 {
		limit = min(limit, group.MaxPerWorker)
	}
	return uint64(limit)
}

// groupRow returns the row of a shard group, for the commands that change it.
func (d *data) groupRow(name string) (Changefeed, bool) {
	group, ok := d.Group(name)
	return group.Changefeed, ok
}

// ChangefeedsAndGroups yields everything that has dispatchers to place, oldest first.
func (d *data) ChangefeedsAndGroups() iter.Seq[Changefeed] { return d.changefeeds.all() }

// ChangefeedOrGroup looks up a name in the namespace that changefeeds and groups share.
func (d *data) ChangefeedOrGroup(name string) (Changefeed, bool) {
	id, ok := tree.Get(&d.feedByName, name)
	if !ok {
		return Changefeed{}, false
	}
	return d.ChangefeedByID(id)
}

// checkGroups verifies the rules at the top of this file.
func (d *data) checkGroups() error {
	for row := range d.Dispatchers() {
		t, _ := d.Table(row.Table)
		feed, _ := d.ChangefeedByID(t.Changefeed)
		if n, placed := d.NodeOf(row.Incarnation); placed && !n.Serves(&feed) {
			return violated("work stays within its group", "dispatcher %d of %s is on node %s", row.ID, feed.Name, n.Name)
		}
		if t.IsParked() && (row.Phase == Starting || row.Phase == Running) {
			return violated("a parked shard does not run", "dispatcher %d is %s", row.ID, row.Phase)
		}
	}
	for group := range d.Groups() {
		if err := d.checkGroup(group.Changefeed); err != nil {
			return err
		}
	}
	return nil
}

func (d *data) checkGroup(group Changefeed) error {
	const independent = "shards are independent"
	if group.Status == ChangefeedIsFailed || group.Trigger != 0 {
		return violated(independent, "group %s is %s, with trigger %d", group.Name, group.Status, group.Trigger)
	}
	for b := range d.Barriers(group.ID) {
		if err := d.checkGroupBarrier(&group, b); err != nil {
			return err
		}
	}
	if err := d.checkWaitingShards(&group); err != nil {
		return err
	}
	for t := range d.Tables(group.ID) {
		whole := false
		for row := range d.DispatchersOfTable(t.ID) {
			whole = row.Span == WholeTable()
		}
		if !whole {
			return violated("a shard is one dispatcher", "shard %s of group %s", t.Name, group.Name)
		}
	}
	if group.Group.Kind == GroupCounted && group.Status != ChangefeedIsRemoving {
		return d.checkKeys(&group)
	}
	return nil
}
