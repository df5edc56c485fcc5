package dev

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/weir-project/weir/api/weirv1"
)

// agentEvent is a line of the ledger in which an agent records its lease and its sink calls. All agents read one clock.
type agentEvent struct {
	Event, Incarnation, Edge, Call, Outcome string
	Dispatcher                              uint64
	// Deadline is the end of a lease. Begun is the start of a sink call, and Allowed the time of its last successful lease check.
	Deadline, Begun, Allowed int64
}

// readAgentEvents reads the ledgers of all agents. It skips a truncated line, which a process may be writing, or has left when it was killed.
func readAgentEvents(dir string) (events []agentEvent, err error) {
	paths, err := filepath.Glob(ledgerPath(dir, "*"))
	if err != nil {
		return nil, fmt.Errorf("find ledgers: %w", err)
	}
	for _, path := range paths {
		raw, err := os.ReadFile(path)
		if err != nil {
			return nil, fmt.Errorf("read ledger: %w", err)
		}
		for line := range bytes.Lines(raw) {
			var event agentEvent
			if json.Unmarshal(line, &event) == nil {
				events = append(events, event)
			}
		}
	}
	return events, nil
}

// fencingMargin returns the time from the end of a partitioned agent's lease to the first claim of one of its dispatchers by a successor.
// It fails unless the agent has stopped by itself before that claim. lost are the placements that have ended with its incarnation, and began
// is the start of the partition on the ledgers' clock.
func fencingMargin(events []agentEvent, incarnation string, lost []*weirv1.Dispatcher, began int64) (time.Duration, error) {
	var stopped, lastAllowed int64
	var claims []int64
	for _, e := range events {
		own := e.Incarnation == incarnation
		switch {
		case own && e.Edge == "closed":
			stopped = max(stopped, e.Deadline)
		case own && e.Event == "outcome":
			lastAllowed = max(lastAllowed, e.Allowed)
		case !own && e.Call == "claim" && e.Begun > began:
			if slices.ContainsFunc(lost, func(one *weirv1.Dispatcher) bool { return one.GetId() == e.Dispatcher }) {
				claims = append(claims, e.Begun)
			}
		}
	}
	switch {
	case len(claims) == 0:
		return 0, errors.New("no successor has claimed a dispatcher of the agent that was cut off")
	case stopped < began || lastAllowed > stopped:
		return 0, errors.New("the agent that was cut off did not stop itself when its lease ended")
	case slices.Min(claims) <= stopped:
		return 0, errors.New("the work of the agent that was cut off was moved before its lease had ended")
	}
	return time.Duration(slices.Min(claims) - stopped), nil
}
