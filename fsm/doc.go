// Package fsm is Weir's replicated state machine. It holds the scheduling state and the rules that change it.
//
// The package is deterministic: the same log entries produce the same verdicts and the same state on every server. It uses
// no clocks, I/O, goroutines, locks, randomness or logging, and time advances only through [Tick] commands. The state
// changes only in [State.Apply]. Readers take a [View], a copy-on-write snapshot that costs O(1).
//
// # Reading order
//
// The data model, and the path of one log entry:
//
//	ids.go, position.go, span.go   identifiers, stream positions, key ranges
//	rows.go, state.go              the state
//	command.go, verdict.go         commands and their results
//	apply.go, request.go           applying an entry; deduplicating retries
//
// Scheduling:
//
//	changefeed.go, table.go        the lifecycle of changefeeds and tables
//	sink.go                        replacing the sink of a changefeed
//	node.go, exit.go, drain.go     incarnations, leases, process exits, drains
//	admission.go                   the table that allows one operator per dispatcher
//	operator.go, placement.go      how reports advance an operator
//	crash_loop.go                  when the loss of a node counts as a failure of its work
//	split_merge.go                 operators that change spans
//	orders.go, deadline.go         orders for nodes; stuck operators and barriers
//
// Barriers and progress:
//
//	barrier_types.go, barrier.go   the lifecycle of a barrier and its write permission
//	barrier_report.go              validating and recording reports
//	barrier_effects.go             participants; tables added, dropped and renamed by DDL
//	table_start.go                 barriers from before a table was added
//	scope.go, pattern.go           which created and renamed tables a changefeed replicates
//	sync_point.go                  periodic barriers
//	origin.go                      which positions a sink must have
//	watermark.go, rewind.go        advancing and rewinding a changefeed
//
// Administration:
//
//	cluster.go, membership.go      leader terms, feature levels, servers
//	revocation.go                  certificate names that have lost their access
//	generation.go                  bootstrap, restore, recovery
//	policy.go, retention.go        limits and eviction
//	source_cleanup.go              the lifecycle of replication slots
//	recorded.go                    verdicts decided outside the state machine
//
// invariant.go states what these rules guarantee. The remaining files are for reference: queries (read.go, fork.go),
// text for users (reason.go, sentence.go, explain.go, names.go), storage (rowset.go, index.go, index_types.go, digest.go),
// lookups that keep large commands linear (barrier_index.go, pattern_set.go)
// and encoding (command_kind.go, codec_command.go, codec_row.go, snapshot.go).
package fsm
