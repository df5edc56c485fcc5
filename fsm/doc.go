// Package fsm is Weir's replicated state machine. It decides which node owns each piece of work.
//
// Clients race for the same work, nodes report late or twice, and the leader can change between any two steps. If a server checked
// a request first and acted on it later, the answer could be out of date by then, and two nodes would own the same keys.
//
// Every request and every report is therefore a command in the Raft log. [State.Apply] checks it and carries it out in one step, in
// log order, and returns a [Verdict]. Nothing else changes the state. The leader decides only what to propose, and derives its orders
// for nodes from the state, so its successor continues where it stopped.
//
// Two invariants follow, and [View.CheckInvariants] lists the finer ones:
//
//   - A key has at most one placement that may write. The next one begins, under a higher [Epoch], only after the log has recorded
//     that the previous one has stopped, or that its node's incarnation has ended.
//   - The same log gives the same verdicts and the same state on every server, in every release. The package therefore uses no clocks,
//     I/O, goroutines, locks, randomness or logging, and each change to a rule begins at a feature level.
//
// Programs that embed a node or implement a source or sink use the value types, such as [Position] and [Span]. Tools can apply log
// entries to a [State], as the example shows, and read it through a [View], a copy-on-write snapshot that costs O(1). To change a
// running cluster, use package api/client instead.
//
// # Terms
//
// docs/reference/glossary.md has the glossary. These terms occur mainly in the code:
//
//   - State-machine time, also called log time, is the sum of the elapsed times that [Tick] commands carry. It does not advance
//     while there is no leader. Fields that end in MS hold milliseconds, and most fields that end in At hold a log index.
//   - A ts is the number by which a source orders its transactions, such as an offset in PostgreSQL's WAL. It is not a time.
//   - A node's running set consists of the placements that it has reported as running and that have not ended. The node and the
//     state machine each keep a hash of that set (see [PairHash]), so a message can refer to the whole set in a few bytes.
//   - Downstream means at the sink.
//
// # Reading order
//
// The data model, and the path of one log entry:
//
//	ids.go, position.go, span.go   identifiers, stream positions, key ranges
//	rows.go, state.go              the state
//	command.go, verdict.go         commands and their results
//	facts.go                       what the details of a verdict mean for each reason
//	apply.go, request.go           applying an entry; deduplicating retries
//	stale.go                       rejecting requests that were decided on an outdated state
//	level.go, level_rules.go       feature levels; the names of the rules that they have changed
//
// Scheduling:
//
//	changefeed.go, table.go        the lifecycle of changefeeds and tables
//	sink.go                        replacing the sink of a changefeed
//	node.go, exit.go, drain.go     incarnations, leases, process exits, drains
//	admission.go                   the table that allows one operator per dispatcher
//	operator.go, placement.go      how reports advance an operator
//	placement_rules.go, pin.go     the nodes on which a dispatcher may run
//	node_settings.go, labels.go    the labels and weights of nodes
//	crash_loop.go                  when the loss of a node counts as a failure of its work
//	split_merge.go                 operators that change spans
//	orders.go, deadline.go         orders for nodes; stuck operators and barriers
//
// Shard groups:
//
//	group.go, group_names.go       how a group differs from a changefeed; the names of groups, shards and workers
//	group_commands.go              the lifecycle of groups and shards
//	group_failures.go              parking a shard
//	worker_text.go                 why the state has no error messages of workers
//	warm_up.go                     loading a shard before it moves
//	warm_up_failures.go            the records of failed warm-ups
//	shard_keys.go                  the keys that a shard owns
//	reshard.go, resize.go          splitting and merging shards; the count that a group is to reach
//	cursors.go                     the cursors that a shard has used
//	notes.go                       what an owner leaves for the next one
//	worker_losses.go               the workers that were lost, and their shards
//	straggler.go                   expired workers that may continue in failsafe mode
//
// Barriers and progress:
//
//	barrier_types.go, barrier.go   the lifecycle of a barrier and its write permission
//	barrier_report.go              validating and recording reports
//	barrier_record.go              the reports that have counted
//	group_barrier.go               the barriers of groups
//	group_arrivals.go              their orders, reports and values
//	group_markers.go               those that shards find in their streams
//	barrier_effects.go             participants; tables added, dropped and renamed by DDL
//	table_start.go                 barriers from before a table was added
//	scope.go, pattern.go           which created and renamed tables a changefeed replicates
//	identity.go, table_moves.go    following a table by its id at the source
//	table_joins.go                 which other tables join at a barrier
//	outsiders.go, reconcile.go     tables that are left out; comparisons with the catalogs
//	sync_point.go                  periodic barriers
//	origin.go                      which positions a sink must have
//	watermark.go, rewind.go        advancing and rewinding a changefeed
//
// Administration:
//
//	cluster.go, membership.go      leader terms; servers
//	revocation.go                  certificate names that have lost their access
//	generation.go                  bootstrap, restore, recovery
//	policy.go, retention.go        limits and eviction
//	lag_threshold.go               the lag at which health is degraded
//	source_cleanup.go              the lifecycle of replication slots
//	verification.go                the schedule and outcome of verifications
//	wall_time.go                   the dates of state-machine times
//	recorded.go                    verdicts decided outside the state machine
//
// The earlier rules, which only old logs need:
//
//	replay_rules.go                single rules, and the conversions of the state that end them
//	replay_shard_crashes.go        level 5: the crashes in which a shard was lost
//	replay_worker_crashes.go       level 5: the crashes of young workers
//
// invariant.go states what these rules guarantee. The remaining files are for reference: queries (read.go, history_read.go,
// diff.go, fork.go), text for users (reason.go, sentence.go, group_barrier_sentences.go, explain.go, names.go, words.go), storage (rowset.go, request_row.go,
// index.go, index_types.go, digest.go), lookups that keep the cost of large commands linear (barrier_index.go, pattern_set.go) and encoding
// (command_kind.go, codec_command.go, codec_row.go, codec_group.go, snapshot.go).
package fsm
