package fence

import (
	"time"

	"github.com/weir-project/weir/fence/clock"
)

// This file keeps the names that releases 0.1.0 and 0.2.0 exported and that have been replaced.

// HeardResult is the effect of a heartbeat.
//
// Deprecated: Use [HeartbeatResult].
type HeardResult = HeartbeatResult

// The effects of a heartbeat.
//
// Deprecated: Use [HeartbeatCounted] and the other constants of [HeartbeatResult].
const (
	HeardCounted  = HeartbeatCounted
	HeardOld      = HeartbeatOld
	HeardSilenced = HeartbeatSilenced
	HeardRefused  = HeartbeatRejected
)

// Heard records a heartbeat and its arrival time.
//
// Deprecated: Use [Tracker.RecordHeartbeat].
func (t *Tracker) Heard(hb Heartbeat, at clock.Reading) HeartbeatResult {
	return t.RecordHeartbeat(hb, at)
}

// LeaderGivesUpAfter returns how long a tick may stay uncommitted before the leader steps down.
//
// Deprecated: Use [Timing.StepDownAfter].
func (t Timing) LeaderGivesUpAfter() time.Duration { return t.StepDownAfter() }

// StandstillAfter returns how long a process may be unresponsive before its supervisor kills it.
//
// Deprecated: Use [Timing.UnresponsiveAfter].
func (t Timing) StandstillAfter() time.Duration { return t.UnresponsiveAfter() }

// SignOfLife returns how often a supervised process tells its supervisor that it is responsive.
//
// Deprecated: Use [Timing.KeepalivePeriod].
func (t Timing) SignOfLife() time.Duration { return t.KeepalivePeriod() }
