// Package role describes a server's part in the cluster, for the layers above Raft that must not import it.
package role

import (
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// Leadership is a server's view of the current term and leader.
type Leadership struct {
	// Term is the established leader term if Leading is set, and otherwise the current Raft term.
	Term uint64
	// Leading reports whether this server's BeginTerm has been applied in Term. Winning the election is not enough.
	Leading bool
	// Leader is a hint, and empty if no leader is known.
	Leader fsm.ServerID
	// Since is when Leading became true.
	Since clock.Reading
}
