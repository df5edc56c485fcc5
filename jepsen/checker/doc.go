// Package checker verifies Weir's guarantees from the histories, ledgers, sink contents and state hashes of a run. It shares
// no code with Weir and performs no I/O.
//
// Each checker reports how many items it examined, so that an empty run cannot pass. Unknown outcomes are never guessed.
package checker
