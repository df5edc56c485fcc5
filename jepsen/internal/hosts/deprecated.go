package hosts

import "time"

// This file keeps the names that release 0.2.0 exported and that have been replaced.

// Pulse is the former name of SendTimes.
//
// Deprecated: Use [SendTimes].
type Pulse = SendTimes

// Feel is the former name of TrackHeartbeats.
//
// Deprecated: Use [Net.TrackHeartbeats].
func (n *Net) Feel(host string, port uint16) { n.TrackHeartbeats(host, port) }

// Beat is the former name of LastHeartbeat.
//
// Deprecated: Use [Net.LastHeartbeat].
func (n *Net) Beat(host string, period time.Duration) (at time.Time, ok bool) {
	return n.LastHeartbeat(host, period)
}

// Echo is the former name of ProbeResult.
//
// Deprecated: Use [ProbeResult].
type Echo = ProbeResult

// Overtaken is the former name of ReorderDelay.
//
// Deprecated: Use [ReorderDelay].
const Overtaken = ReorderDelay
