package history

import (
	"strings"

	"github.com/weir-project/weir/fsm"
)

// An event keeps no more names of shards than this, because its size counts against the rate limit of its lane.
const (
	maxShards     = 100
	maxShardBytes = 2 << 10
)

// setShards gives an event the first names that it has room for.
func setShards(e *event, names []string) {
	e.ShardCount = uint32(len(names))
	size := 0
	for i, name := range names {
		size += len(name)
		if i == maxShards || size > maxShardBytes {
			return
		}
		e.Shards = append(e.Shards, name)
	}
}

// shardList returns "shard a", "shards a, b" or, for many shards, their number.
func shardList(names []string) string {
	switch {
	case len(names) == 1:
		return "shard " + names[0]
	case len(names) <= listedItems:
		return "shards " + strings.Join(names, ", ")
	default:
		return plural(len(names), "shard")
	}
}

func describeShardChange(c *fsm.ChangeShards) *event {
	if len(c.Park) > 0 {
		e := aboutGroup(c.Group, "parked "+shardList(c.Park))
		e.Reason = fsm.ShardParked.String()
		setShards(e, c.Park)
		return e
	}
	var parts []string
	if len(c.Add) > 0 {
		parts = append(parts, "added "+shardList(c.Add))
	}
	if len(c.Remove) > 0 {
		parts = append(parts, "dropped "+shardList(c.Remove))
	}
	return aboutGroup(c.Group, strings.Join(parts, ", and "))
}

func describeResume(c *fsm.ResumeGroup) *event {
	switch {
	case len(c.Shards) > 0:
		e := aboutGroup(c.Name, "resumed "+shardList(c.Shards))
		setShards(e, c.Shards)
		return e
	case c.Failed:
		return aboutGroup(c.Name, "resumed its failed shards")
	default:
		return aboutGroup(c.Name, "was resumed")
	}
}
