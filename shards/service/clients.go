package service

import (
	"sync"

	"github.com/weir-project/weir/shards"
)

// groupInProcess identifies the services and clients of one group in one process.
type groupInProcess struct {
	process *shards.Process
	group   string
}

// openClients has the *forwarder of each open [Client] as its keys.
var openClients sync.Map //nolint:gochecknoglobals // a client and a service are created separately

// hasClient reports whether the process has a client of the group. A service's requests can then call each other, and since its
// workers run the same program, each knows that before the first such call.
func (g groupInProcess) hasClient() bool {
	for key := range openClients.Range {
		if c, ok := key.(*forwarder); ok && c.home == g {
			return true
		}
	}
	return false
}
