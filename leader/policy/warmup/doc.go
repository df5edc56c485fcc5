// Package warmup decides when a warm-up that has failed may be tried again.
//
// Before a move, the destination can load a shard's state while the old owner keeps working. If that fails, the move ends, but its reason
// remains. The scheduler would request it again at once, and each attempt loads the state anew, or even crashes a worker.
//
// The cause may lie with the destination or with the work, so the state counts the failures in a row for both (fsm.WarmUpFailure). This
// package turns such a record into a backoff that grows with the count ([RetryAtMS]), and says for how long the record matters ([Recent]).
// The scheduler and a group's health share both functions, so they agree on which failures are current.
//
// The results depend only on the state, so a backoff survives an election. No decision of Apply depends on them, so the constants can
// change without a feature level.
package warmup
