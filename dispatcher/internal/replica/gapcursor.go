package replica

import (
	"fmt"
	"strings"

	"github.com/weir-project/weir/dispatcher"
)

// The state of a staged copy is stored in front of the gap's cursor. New columns would not do: an agent of release 0.2.0 would
// ignore them, and copy into a replica that still has its old rows. A cursor that it cannot parse makes it request a new copy.
const (
	gapStatePrefix = "stale_since="
	gapStateFormat = gapStatePrefix + "%d staged=%t alters=%t filled=%t read_up_to=%d"
	// jointSuffix follows that state. Release 0.7.0 and earlier ignore it.
	jointSuffix = " joint"
)

func encodeCursor(g *dispatcher.Gap) string {
	s := g.Staging
	if g.StaleSinceMS == 0 && !s.Active {
		return g.After
	}
	state := fmt.Sprintf(gapStateFormat, g.StaleSinceMS, s.Active, s.Alters, s.Filled, s.ReadUpTo)
	if s.Joint {
		state += jointSuffix
	}
	return state + ";" + g.After
}

// decodeCursor moves the state out of g.After.
func decodeCursor(g *dispatcher.Gap) error {
	if !strings.HasPrefix(g.After, gapStatePrefix) {
		return nil
	}
	state, cursor, _ := strings.Cut(g.After, ";")
	g.After = cursor
	s := &g.Staging
	state, s.Joint = strings.CutSuffix(state, jointSuffix)
	_, err := fmt.Sscanf(state, gapStateFormat, &g.StaleSinceMS, &s.Active, &s.Alters, &s.Filled, &s.ReadUpTo)
	return err
}
