// Package featurelevel combines the Raft configuration with the feature levels that servers have announced. The state
// machine cannot do this itself: it does not know about voters that have never announced a level.
package featurelevel

import (
	"strings"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
)

// Supported returns the highest level that every voter has announced, and the first voter that supports no higher one.
// The level is 0 if that voter has announced nothing.
func Supported(view *fsm.View, voters []fsm.ServerID) (level uint32, limitedBy fsm.ServerID) {
	for i, id := range voters {
		if s, _ := view.Server(id); i == 0 || s.HighestLevel < level {
			level, limitedBy = s.HighestLevel, id
		}
	}
	return level, limitedBy
}

// Awaited explains why a state below [fsm.MinLevel] is not served yet. It names the members that keep the leader from raising the level.
func Awaited(view *fsm.View, members []fsm.ServerID) advice.Message {
	var behind []string
	for _, id := range members {
		if s, _ := view.Server(id); s.HighestLevel < fsm.MinLevel {
			behind = append(behind, string(id))
		}
	}
	m := advice.Sayf("the cluster is at feature level %d, and this version serves only from level %d on", view.Meta().Level, fsm.MinLevel)
	if len(behind) == 0 {
		return m.Next("try again in a moment; if the leader runs an earlier release, run: weir cluster upgrade")
	}
	return m.Because("these servers are down or run an earlier release: %s", strings.Join(behind, ", ")).
		Next("start them with this version, and the leader raises the level; if one is lost for good, recover with: weir server restore --from DIR")
}
