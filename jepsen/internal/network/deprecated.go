package network

import "time"

// This file keeps the names that release 0.2.0 exported and that have been replaced.

// Way is the former name of Direction.
//
// Deprecated: Use [Direction].
type Way = Direction

// Cut is the former name of Partition.
//
// Deprecated: Use [Network.Partition].
func (n *Network) Cut(agent string, direction Direction) { n.Partition(agent, direction) }

// Beat is the former name of LastHeartbeat.
//
// Deprecated: Use [Network.LastHeartbeat].
func (n *Network) Beat(agent string, period time.Duration) (at time.Time, ok bool) {
	return n.LastHeartbeat(agent, period)
}
