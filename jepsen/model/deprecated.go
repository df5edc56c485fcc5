package model

import "iter"

// This file keeps the names that release 6a412ac exported and that have been replaced.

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
