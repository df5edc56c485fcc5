// Package liveness has what the leader's loops know of a worker, in the form in which they pass it up to a group's health.
package liveness

import (
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/leader/policy/outlier"
)

// Contact is what the leader knows of a worker's heartbeats.
type Contact struct {
	// Heard means that a heartbeat has arrived in the leader's term. Silence is the time since then, or else since the worker could
	// first have sent one. Silent means that this is too long to take the worker for alive.
	Heard, Silent bool
	Silence       time.Duration
	// Requests is the verdict on a worker that serves requests.
	Requests outlier.Verdict
	// HasTraffic means that the worker reports its requests. Watchers says what else it watches.
	HasTraffic bool
	Watchers   session.Watchers
	// LostState is the entry without a dispatcher in the latest heartbeat, or zero; see session.Heartbeat.
	LostState session.Progress
}
