package run

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/weir-project/weir/jepsen/internal/evidence"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// events returns the fault triggers.
func (c *composed) events() map[string]func(context.Context) bool {
	return map[string]func(context.Context) bool{
		"new term":         c.leaders.newTerm,
		"lease granted":    c.ledgerEvent(func(l *evidence.Line) bool { return l.Event == "gate" && l.Edge == "opened" }),
		"event is written": c.ledgerEvent(func(l *evidence.Line) bool { return l.Event == "attempt" && l.Call == "event" }),
		"snapshot begun":   c.snapshotBegun,
	}
}

// pollInterval is the polling period of the triggers.
const pollInterval = 3 * time.Millisecond

// ledgerEvent returns a trigger that waits for a new matching line in any agent ledger.
func (c *composed) ledgerEvent(is func(*evidence.Line) bool) func(context.Context) bool {
	return func(ctx context.Context) bool {
		begun := make([]int64, len(c.cluster.Agents))
		for first := true; ctx.Err() == nil; first = false {
			for i, a := range c.cluster.Agents {
				at, err := evidence.Newest(c.cluster.Ledger(a.Name), is)
				if err == nil && at > begun[i] {
					begun[i] = at
					if !first {
						return true
					}
				}
			}
			sleep.For(ctx, pollInterval)
		}
		return false
	}
}

// snapshotBegun waits until a server writes a snapshot.
func (c *composed) snapshotBegun(ctx context.Context) bool {
	for ; ctx.Err() == nil; sleep.For(ctx, pollInterval) {
		for _, s := range c.cluster.Servers {
			entries, err := os.ReadDir(filepath.Join(c.cluster.DataDir(s.Name), "snapshots"))
			if err != nil {
				continue // no snapshot yet, or the disk is unavailable
			}
			for _, e := range entries {
				if strings.HasSuffix(e.Name(), ".tmp") {
					return true
				}
			}
		}
	}
	return false
}
