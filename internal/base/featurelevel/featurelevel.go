// Package featurelevel combines the Raft configuration with the feature levels that servers have announced. The state
// machine cannot do this itself: it does not know about voters that have never announced a level.
package featurelevel

import "github.com/weir-project/weir/fsm"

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
