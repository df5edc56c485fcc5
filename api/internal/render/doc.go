// Package render converts rows of the replicated state, and verdicts, to their weir.v1 messages.
//
// A message depends only on the view that it is rendered from, so it suits any log index and any server. The handlers add
// what only the leader knows, such as progress and leases.
//
// Enums are converted by value: weir.v1 uses the state machine's numbers, which api/server/enum_test.go verifies.
package render
