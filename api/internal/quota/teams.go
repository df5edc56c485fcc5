package quota

import (
	"maps"
	"slices"
	"sync"

	"github.com/weir-project/weir/internal/base/identity"
)

// maxTeamCertificates bounds the memory of Teams, and the size of a status.
const maxTeamCertificates = 1024

// Teams remembers the callers that have a quota of shards. Only certificates say which groups form a team, so a server knows a team
// only after one of them has called it. The zero value is empty, and safe for concurrent use.
type Teams struct {
	mu     sync.Mutex
	byName map[string]identity.Identity
}

// Note records a caller. It replaces an earlier certificate of the same name, whose groups may be out of date.
func (t *Teams) Note(caller identity.Identity) {
	if caller.Groups == "" || caller.Role == identity.GroupReader { // a reader adds no shards, and may span several teams
		return
	}
	name := caller.String()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byName == nil {
		t.byName = map[string]identity.Identity{}
	}
	if _, known := t.byName[name]; known || len(t.byName) < maxTeamCertificates {
		t.byName[name] = caller
	}
}

// Callers returns the recorded callers, in any order.
func (t *Teams) Callers() []identity.Identity {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Values(t.byName))
}
