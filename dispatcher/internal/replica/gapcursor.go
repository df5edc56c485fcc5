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
)

func encodeCursor(g *dispatcher.Gap) string {
	s := g.Staging
	if g.StaleSinceMS == 0 && !s.Active {
		return g.After
	}
	return fmt.Sprintf(gapStateFormat, g.StaleSinceMS, s.Active, s.Alters, s.Filled, s.ReadUpTo) + ";" + g.After
}

// decodeCursor moves the state out of g.After.
func decodeCursor(g *dispatcher.Gap) error {
	if !strings.HasPrefix(g.After, gapStatePrefix) {
		return nil
	}
	state, cursor, _ := strings.Cut(g.After, ";")
	g.After = cursor
	s := &g.Staging
	_, err := fmt.Sscanf(state, gapStateFormat, &g.StaleSinceMS, &s.Active, &s.Alters, &s.Filled, &s.ReadUpTo)
	return err
}
