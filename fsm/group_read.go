package fsm

import (
	"iter"

	"github.com/weir-project/weir/fsm/internal/tree"
)

// Group is a copy of a row that is known to be a shard group. A function that takes one cannot be given a changefeed.
type Group struct{ Changefeed }

// Shard is a copy of a table's row that is known to be a shard, with the name of its group. It has exactly one dispatcher.
type Shard struct {
	Table
	Group string
}

func (s Shard) String() string { return "shard " + s.Name + " of group " + s.Group }

// Groups yields the shard groups, oldest first, those being removed included.
func (d *data) Groups() iter.Seq[Group] {
	return func(yield func(Group) bool) {
		d.changefeeds.all()(func(f Changefeed) bool { return !f.IsGroup() || yield(Group{f}) })
	}
}

// Group looks up a shard group by name.
func (d *data) Group(name string) (Group, bool) {
	id, _ := tree.Get(&d.feedByName, name)
	return d.GroupByID(id)
}

// GroupByID finds nothing for the id of a changefeed.
func (d *data) GroupByID(id ChangefeedID) (Group, bool) {
	if f, _ := d.ChangefeedByID(id); f.IsGroup() {
		return Group{f}, true
	}
	return Group{}, false
}

// Shard looks up a group's shard by name, ignoring shards that are being removed.
func (d *data) Shard(group Group, name string) (Shard, Dispatcher, bool) {
	if t, ok := d.TableNamed(group.Changefeed, "", name); ok {
		for row := range d.DispatchersOfTable(t.ID) {
			return Shard{t, group.Name}, row, true
		}
	}
	return Shard{}, Dispatcher{}, false
}

// ShardOf returns the shard that a dispatcher is, if it is one.
func (d *data) ShardOf(id DispatcherID) (Shard, bool) {
	row, _ := d.Dispatcher(id)
	t, _ := d.Table(row.Table)
	if group, ok := d.GroupByID(t.Changefeed); ok {
		return Shard{t, group.Name}, true
	}
	return Shard{}, false
}

// Shards yields a group's shards, oldest first, without those that are being removed.
func (d *data) Shards(id ChangefeedID) iter.Seq2[Shard, Dispatcher] {
	return func(yield func(Shard, Dispatcher) bool) {
		group, _ := d.ChangefeedByID(id)
		for t := range d.Tables(id) {
			for row := range d.DispatchersOfTable(t.ID) {
				if !t.Dropping && !yield(Shard{t, group.Name}, row) {
					return
				}
			}
		}
	}
}
