package worker

import (
	"errors"
	"slices"
	"strings"
	"sync"
)

// ErrStoreRestarted is the error of an action whose database may have lost commits that the arrivals describe.
var ErrStoreRestarted = errors.New("BARRIER_CANCELED: the database has restarted or failed over since a shard began to work there, " +
	"so the action must not commit")

// serverRuns has the runs of the database servers at which an owner has claimed; see sqlfence.ServerRun. Its arrivals carry them.
type serverRuns struct {
	mu   sync.Mutex
	runs []string
}

// NoteServerRun must precede the owner's first work in that run.
func (s *Shard) NoteServerRun(run string) {
	s.serverRuns.mu.Lock()
	defer s.serverRuns.mu.Unlock()
	if !slices.Contains(s.serverRuns.runs, run) {
		s.serverRuns.runs = append(s.serverRuns.runs, run)
	}
}

func (r *serverRuns) joined() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return strings.Join(r.runs, "")
}
