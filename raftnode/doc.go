// Package raftnode runs the state machine on hashicorp/raft. It is a part of the server, and is not meant for users.
//
// The library gives all servers the same log, but Weir needs more than that. A caller must learn whether a failed command may still be
// applied. A read or a lease renewal must not come from a deposed leader, which can still take itself for the leader. And Raft assumes
// that a server reads back what it has stored and that equal logs give equal states, which a damaged disk or a bug makes false.
//
// A [Node] closes these gaps from the outside. It gives the unmodified library its own stores, transport and state machine, and so sees
// every entry and every message. The rest of Weir sees only commands, verdicts and immutable views of the state:
//
//   - [Node.Propose] queues commands, batches them into log entries and returns their verdicts once they are applied (propose.go,
//     machine.go). Every [Error] states whether the command may have been proposed; the library's sentinel errors never leave the package.
//   - [Node.Read] joins the next round of readers, which share one quorum check and one view (readgate.go, quorum.go).
//   - A server verifies what it has stored, and compares its state hash with the others'. If its data is damaged or its state has
//     diverged, it repairs itself from the leader or stops (verify.go, statecheck.go, repair.go).
//
// The package also founds and restores clusters, and changes their membership; docs/internals/servers.md describes that. It must not
// depend on gRPC or on the scheduling of nodes and dispatchers. It proposes only commands that concern terms, generations, servers and
// feature levels.
//
// # Invariants
//
//   - A leader accepts no proposal or linearizable read until its BeginTerm is applied in the current term. Every proposal
//     carries the leader term in which it was submitted to Raft.
//   - An entry is fully decoded before its first command is applied, so an undecodable entry stops the server without
//     changing the state. After a fatal error nothing is applied, served or snapshotted.
//   - Everything that is read from the data directory is verified first. A snapshot or backup leaves the server only if no
//     other server disputes its state.
//   - Views are immutable. A linearizable read takes its view after a majority has responded to heartbeats that were sent
//     after the read began.
//   - An entry's append time is read after the entry is received and before it is stored. Overwriting an index updates it.
//   - Historical states are rebuilt from a snapshot and the log, independently of the live state.
//   - Every wait is bounded by both the caller's context and a timeout of this package.
//
// # What depends on the libraries' internals
//
// The libraries are unmodified, so Weir works at their transport and store interfaces. The list below was checked against the
// source of these versions, and a test fails when one of them changes:
//
//	github.com/hashicorp/raft v1.8.0
//	github.com/hashicorp/raft-boltdb/v2 v2.3.0
//	go.etcd.io/bbolt v1.5.1
//
// Each item gives the file with the workaround, the library behavior that it relies on or corrects, and the tests that fail if
// either changes. In the items, "it" is the library. The files explain why each workaround is safe.
//
// Elections:
//
//   - corrections.go: The library rejects candidates outside its own configuration, and uses a request's ID for nothing else.
//     TestVote_is_given_to_a_member_that_joined_while_this_server_was_down.
//   - logstore.go: It stores a vote's term before its candidate, under the keys in checkedvalues.go, and only compares the
//     candidate for equality. TestVote_that_is_half_stored_is_not_given_to_an_earlier_candidate.
//   - peers.go: It records a vote under the candidate's encoded address, and treats stored addresses as opaque.
//     TestPeers_restart_with_a_changed_list_works_and_warns.
//   - transfer.go: It chooses the target of a transfer by log position alone, and a transfer to a blocked follower never ends.
//     TestStepDownSkipsAFollowerThatJustDied, TestTransferThatNeverEndsStopsTheServer.
//   - leadership.go: A leader whose disk hangs keeps sending heartbeats, and steps down once they fail.
//     TestTrap_a_leader_whose_disk_hangs_is_not_replaced, TestStore_that_hangs_ends_the_leader_so_that_another_takes_over.
//   - stretch.go: It uses a heartbeat's success only for its leader lease, which cannot be reloaded, unlike its other timeouts.
//     TestStretch_the_leader_of_many_nodes_keeps_its_term_through_a_stall.
//
// Replication and reads:
//
//   - transport.go: On the heartbeat fast path, a deposed leader can store an entry under its successor's term. Without a
//     heartbeat handler, every request goes through the main loop. TestTrap_heartbeats_beside_the_main_loop_let_states_diverge,
//     TestTrap_the_serial_transport_never_diverges.
//   - overlap.go: Without pipelining, the library counts a follower's copy only when AppendEntries returns, and only its main
//     loop stores entries. TestRandomFaults_applied_entries_are_on_a_majority_and_reads_are_current.
//   - quorum.go: VerifyLeader counts old responses. A follower responds to a heartbeat that Weir has built as it does to the
//     library's. TestTrap_the_read_gate_rejects_where_VerifyLeader_passes.
//   - inbox.go: It raises its term before it votes, so a heartbeat can be answered from the term alone.
//     TestConfirm_needs_no_disk, TestConfirm_fails_once_a_successor_is_elected.
//   - pacing.go: The success of a request without entries counts only as contact. TestPacing_spares_requests_and_delays_no_entry.
//   - transport.go, progress.go: Each replication error doubles an uninterruptible backoff, while heartbeats have their own. A
//     heartbeat is a request without entries or indexes. TestLaggingFollowerIsReportedAndCatchesUpWithoutBackoff.
//   - corrections.go: A follower commits up to the end of its log, instead of up to the last entry of the request.
//     TestAppend_commits_only_entries_that_match_the_leaders.
//   - run.go, inbox.go: LastContact is the time at which a request was processed, not that of its arrival.
//     TestStall_RPCs_queued_behind_a_slow_write_do_not_count_as_contact.
//   - errors.go: Each sentinel error tells whether an entry may have been appended. TestTranslate_every_sentinel_of_the_library.
//
// Snapshots:
//
//   - corrections.go: A follower looks for the previous entry only in its log, and skips that check for the index 0.
//     TestAppend_after_a_snapshot_can_be_repeated.
//   - corrections.go, [MinTrailingLogs]: It installs a snapshot that is older than its state.
//     TestSnapshot_that_is_older_than_the_followers_is_not_installed, TestTrap_a_late_snapshot_takes_a_follower_back.
//   - loggap.go: It keeps its old entries after installing a snapshot, and remembers its last index.
//     TestLogGap_follower_restarts_after_InstallSnapshot, TestSnapshot_replaces_the_entries_of_a_deposed_leader.
//   - machine.go: It takes no snapshot after a membership change until the state machine has seen that entry.
//     TestTrap_a_snapshot_right_after_a_change_of_members.
//   - snapshotfiles.go: The file store writes meta.json and state.bin into a directory with the suffix .tmp, which it renames on
//     success and leaves behind on failure. TestSnapshots_failed_write_leaves_nothing_behind, TestBadInput_snapshot_damaged.
//   - damage.go: A leader retries after an error from GetLog, and sends a snapshot once the entry is not found.
//     TestRepair_a_leader_sends_a_snapshot_instead_of_damaged_data.
//
// Stores:
//
//   - logstore.go, damage.go: The library panics if it cannot store its term or read a committed entry. Its goroutines tolerate
//     runtime.Goexit, which runs their deferred calls. TestStore_that_fails_ends_the_server_and_the_others_continue,
//     TestRepair_an_entry_that_is_damaged_before_it_is_applied_stops_the_server.
//   - diskguard.go: bbolt rolls a write back when it finds the disk full, and the error shows whether a sync failed.
//     TestFullDiskStallsServersUntilSpaceIsFreed, TestFailedSyncsAndIOErrorsStayFatal.
//   - checkedlog.go, checkedvalues.go: raft-boltdb stores Log.Extensions, which the library ignores, and reads only the first 8
//     bytes of a number. TestChecksums_data_of_an_earlier_release_opens.
//   - verify.go, internal/boltfile: raft-boltdb has the buckets conf and logs, and bbolt packs each page without padding.
//     TestFlippedBitsAreDetectedOrChangeNothing, TestEveryFileThatBboltWritesIsAccepted.
//   - peers.go: The bootstrap configuration is entry 1, and may be replaced until another entry arrives.
//     TestPeers_mismatch_at_first_start_is_rejected_until_corrected.
package raftnode
