package server

import (
	"github.com/weir-project/weir/api/internal/render"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/commands"
)

// A tool that predates groups takes every dispatcher for a part of a changefeed, and every node for an agent. It might move or drain
// all that it is shown. Lists and counts therefore omit shards, their operators and workers, unless a request asks for them.

// changefeedOrGroupNamed resolves a list's filter.
func changefeedOrGroupNamed(view *fsm.View, name string) (fsm.Changefeed, error) {
	if group, ok := view.Group(name); ok {
		return group.Changefeed, nil
	}
	return commands.ChangefeedNamed(view, name)
}

// listsNode reports whether a list shows a node. If group is set, the list shows only its workers.
func listsNode(n *fsm.Node, group string, includeGroups bool) bool {
	return n.Group == group || group == "" && includeGroups
}

func isShard(view *fsm.View, row fsm.Dispatcher) bool {
	_, found := view.ShardOf(row.ID)
	return found
}

// countWork sets the counts of a status. Every client requests the status, so this reads no dispatcher that is placed.
func countWork(view *fsm.View, resp *weirv1.GetStatusResponse) {
	for n := range view.Nodes() {
		if n.Group == "" {
			resp.Nodes++
			continue
		}
		resp.Shards += uint64(view.Load(n.Incarnation).Placements)
		if n.Status == fsm.NodeStatusLive {
			resp.Workers++
		}
	}
	for group := range view.Groups() {
		resp.Groups++
		for range view.AbsentDispatchers(group.ID) {
			resp.Shards++
		}
	}
	resp.Dispatchers = uint64(view.DispatcherCount()) - resp.GetShards()
	resp.RunningOperators = uint32(view.OperatorCount())
	if resp.GetGroups() == 0 {
		return
	}
	for op := range view.Operators() {
		if render.IsShardOperator(view, &op) {
			resp.RunningOperators--
		}
	}
}

// countTeamsWork is countWork for a caller that is limited to some groups.
func countTeamsWork(view *fsm.View, groups []string, resp *weirv1.GetStatusResponse) {
	for _, name := range groups {
		for n := range view.Workers(name) {
			resp.Shards += uint64(view.Load(n.Incarnation).Placements)
			if n.Status == fsm.NodeStatusLive {
				resp.Workers++
			}
		}
		if group, exists := view.Group(name); exists {
			resp.Groups++
			for range view.AbsentDispatchers(group.ID) {
				resp.Shards++
			}
		}
	}
}
