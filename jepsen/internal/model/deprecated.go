package model

import "iter"

// This file keeps the names that release 0.2.0 exported and that have been replaced.

// Play is the former name of Replay.
//
// Deprecated: Use [Replay].
func Play(entries iter.Seq2[*Entry, error], afterEntry func(*Model)) (*Model, error) {
	return Replay(entries, afterEntry)
}

// NamedTooLate is the former name of HeartbeatAfterExpiry.
//
// Deprecated: Use [HeartbeatAfterExpiry].
const NamedTooLate = HeartbeatAfterExpiry
