package mutants

import (
	"slices"
	"time"
)

// seededBug is a bug that only a simulated cluster or real processes expose, under load and faults.
type seededBug struct {
	mutant
	// workload and fault describe the conditions that trigger the bug.
	workload, fault string
	show            finder
}

func seededBugs() []seededBug {
	all := slices.Concat(replicaBugs(), serverBugs(), nodeBugs(), processBugs(), availabilityBugs(), groupBarrierBugs())
	for i := range all {
		all[i].number = i + 1
	}
	return all
}

// replicaBugs are bugs in the Raft layer.
func replicaBugs() []seededBug {
	return []seededBug{
		{
			id: "two-votes-a-term", breaks: "a vote is not persisted, so a restarted server votes twice in one term",
			file: "raftnode/logstore.go",
			old:  "return s.write(key, func() error { return s.StableStore.SetUint64(key, value) })",
			new: "if string(key) == \"LastVoteTerm\" {\n\t\treturn nil\n\t}\n\treturn s.write(key, func() error { return " +
				"s.StableStore.SetUint64(key, value) })",
			workload: "elections", fault: "crash between two candidates of a term",
			show: byCluster(replicas, "TestAVoteOutlastsACrash", "a second vote"),
		},
		{
			id: "own-clock-in-apply", breaks: "a server applies entries with its own wall clock",
			file:     "raftnode/machine.go",
			old:      "verdicts = m.applyToState(e)",
			new:      "for i := range e.Proposals {\n\t\te.Proposals[i].WallMS = int64(m.clock.Now().Boot)\n\t}\n\tverdicts = m.applyToState(e)",
			workload: everything, fault: anyFault, show: bySchedules("state"),
		},
		{
			id: "order-of-a-map", breaks: "the commands of an entry are applied in the order of a map",
			file: "raftnode/machine.go",
			old:  "verdicts = m.applyToState(e)",
			new: "some := map[int]fsm.Proposal{}\n\tfor i, p := range e.Proposals {\n\t\tsome[i] = p\n\t}\n\te.Proposals = e.Proposals[:0]\n" +
				"\tfor _, p := range some {\n\t\te.Proposals = append(e.Proposals, p)\n\t}\n\tverdicts = m.applyToState(e)",
			workload: "600 registrations at once", fault: "none",
			show: byCluster(replicas, "TestPropose_of_more_than_one_entry_keeps_order_and_answers_each", "applied out of order"),
		},
		{
			id: "read-without-a-quorum", breaks: "a leader serves reads without confirming its leadership",
			file:     "raftnode/readgate.go",
			old:      "if !g.quorum.run(ctx, t) || ",
			new:      "if ",
			workload: "concurrent reads and writes", fault: "delayed responses reach a deposed leader",
			show: byCluster(replicas, "TestTrap_the_read_gate_rejects_where_VerifyLeader_passes", "the gate let a stale read through"),
		},
		{
			id: "commit-before-the-leaders-write", breaks: "an entry commits while only one follower has stored it",
			file:     "raftnode/transport.go",
			old:      "return t.logs.awaitDurable(q.PrevLogEntry + uint64(len(q.Entries)))",
			new:      "return nil",
			workload: "commands", fault: "the leader's disk is slow",
			show: byCluster(replicas, "TestCommit_waits_for_the_disk_of_the_leader", "is not greater than or equal to"),
		},
		{
			id: "new-term-before-the-leaders-write", breaks: "a former leader enters a term with entries that it has not stored",
			file:     "raftnode/logstore.go",
			old:      "err := s.logs.flush()",
			new:      "var err error",
			workload: "commands", fault: "a leader with a slow disk is deposed",
			show: byCluster(replicas, "TestCommit_a_deposed_leader_finishes_its_write_before_it_enters_a_new_term", "is not greater than or equal to"),
		},
		{
			id: "queued-for-the-next-term", breaks: "a command from one term is proposed in the next",
			file:     "raftnode/propose.go",
			old:      "if leading && item.term == term {",
			new:      "if leading {",
			workload: "queued commands", fault: "leadership is lost and won again",
			show: byCluster(replicas, "TestField_B08_nothing_queued_by_an_old_leader_commits_in_another_term", "rejected without effect"),
		},
		{
			id: "unknown-told-as-not-proposed", breaks: "a command that may be in the log is reported as not proposed",
			file:     "raftnode/call.go",
			old:      "c.recordError(contextError(ctx, ClassUnknownOutcome, \"timed out waiting for the entry to commit\"))",
			new:      "c.recordError(contextError(ctx, ClassOverloaded, \"timed out waiting for the entry to commit\"))",
			workload: "commands", fault: "the caller cancels while the entry is in flight",
			show: byCluster(replicas, "TestPropose_with_a_context_that_ends_reports_whether_it_was_proposed", "Target error should be in err chain"),
		},
		{
			id: "leader-that-cannot-commit-stays", breaks: "a leader whose entries do not commit never steps down",
			file:     "raftnode/leadership.go",
			old:      "age > limit && l.current.Load() != nil",
			new:      "age > limit && l.current.Load() == nil",
			workload: "commands", fault: "the leader's state machine hangs",
			show: byCluster(replicas, "TestWatchdog_a_leader_whose_state_machine_hangs_steps_down", "until a server leads"),
		},
		{
			id: "failed-write-ignored", breaks: "a server continues after a failed disk write",
			file:     "raftnode/diskguard.go",
			old:      "if err != nil {\n\t\t\treturn g.fail(what+\" failed\", err)\n\t\t}\n\t\tg.observe(",
			new:      "_ = err\n\t\tg.observe(",
			workload: "commands", fault: "the disk is full",
			show: byCluster(replicas, "TestStore_that_fails_ends_the_server_and_the_others_continue", "An error is expected", "there is no fault"),
		},
		{
			id: "broken-disk-forgiven", breaks: "a server with a failed or hung disk keeps running, and is never replaced as leader",
			file: "raftnode/diskguard.go",
			old: "f := g.latch.report(&FaultError{\n\t\tCause: FaultStore, What: what, Err: err,\n\t\tAdvice: \"check the disk " +
				"and its free space, then restart the server; acknowledged writes are in the data directory\",\n\t})",
			new:      "f := &FaultError{Cause: FaultStore, What: what, Err: err}",
			workload: "commands", fault: "the leader's disk hangs",
			show: byCluster(replicas, "TestStore_that_hangs_ends_the_leader_so_that_another_takes_over", "there is no fault"),
		},
		{
			id: "snapshot-beside-the-old-state", breaks: "a server ignores an installed snapshot",
			file:     "raftnode/machine.go",
			old:      "m.state, m.hashes = state, newHashRing()",
			new:      "if m.state.Meta().Index == 0 {\n\t\tm.state = state\n\t}\n\tm.hashes = newHashRing()",
			workload: "commands", fault: "a follower is down until the log is compacted",
			show: byCluster(replicas, "TestFollower_that_was_away_for_long_is_sent_a_snapshot", "has state"),
		},
		{
			id: "leads-before-it-has-caught-up", breaks: "a new leader serves before an entry of its own has been applied",
			file: "raftnode/leadership.go",
			old:  "err := l.proposeDirectly(tctx, term, &fsm.BeginTerm{Server: l.n.cfg.ID})",
			// The entry is still proposed, because the cluster would never be bootstrapped without it.
			new: "short, stop := context.WithTimeout(tctx, time.Second)\n\t\t" +
				"_ = l.proposeDirectly(short, term, &fsm.BeginTerm{Server: l.n.cfg.ID})\n\t\tstop()\n\t\terr := tctx.Err()",
			workload: "reads and commands", fault: "a leader is elected that has not applied what is committed",
			show: byCluster(replicas, "TestNewLeader_serves_nothing_before_its_state_has_caught_up", "Should be false"),
		},
		{
			id: "contact-for-ever", breaks: "a partitioned server believes that it has contact",
			file:     "raftnode/run.go",
			old:      "return age <= n.contactTimeout(), age",
			new:      "return true, age",
			workload: "reads, sessions", fault: "a server is partitioned",
			show: byCluster(replicas, "TestContact_is_lost_by_both_sides_of_a_partition_and_comes_back", "a follower that is partitioned notices"),
		},
	}
}

// serverBugs are bugs in the API and the leader loop.
func serverBugs() []seededBug {
	return []seededBug{
		{
			id: "refusal-told-as-success", breaks: "a handler checks a proposal's error but not its verdict",
			file:     "internal/rpc/host/propose.go",
			old:      "return v, h.Rejection(v)",
			new:      "return v, nil",
			workload: "Add against Move through two servers", fault: "the leader is lost between the two",
			show: byCluster(clusters, "TestField_B01_TwoRacingAdmissions", "two operators were admitted"),
		},
		{
			id: "answered-before-it-commits", breaks: "a request gets its predicted verdict before it is committed",
			file: "internal/rpc/host/propose.go",
			old:  "verdicts, err := h.Replica.Propose(ctx, proposals...)",
			new: "if view, _, ok := h.Local(); ok && len(proposals) == 1 {\n\t\tif v := h.DryRun(view, proposals[0]); v.OK() {\n" +
				"\t\t\tgo func() { _, _ = h.Replica.Propose(context.WithoutCancel(ctx), proposals...) }()\n\t\t\treturn " +
				"[]fsm.Verdict{v}, nil\n\t\t}\n\t}\n" +
				"\tverdicts, err := h.Replica.Propose(ctx, proposals...)",
			workload: everything, fault: anyFault, show: bySchedules("the request was answered with"),
		},
		{
			id: "another-name-for-each-try", breaks: "a client retries with a new request id",
			file: "api/client/call.go",
			old:  "k.client.recordFailure(find, address, e)",
			new: "if k.header != nil {\n\t\t\tk.stamp(&weirv1.RequestHeader{RequestId: k.client.config.NewID(), RequestTimeMs: " +
				"k.header.GetRequestTimeMs(), By: k.header.GetBy()})\n\t\t}\n" +
				"\t\tk.client.recordFailure(find, address, e)",
			workload: everything, fault: anyFault, show: bySchedules("the request was answered with"),
		},
		{
			id: "broken-call-told-as-not-sent", breaks: "a request whose forwarding failed is reported as not proposed",
			file:     "api/server/forward.go",
			old:      "if _, mutates := req.(mutation); mutates {",
			new:      "if _, mutates := req.(mutation); mutates && err == nil {",
			workload: "requests through a follower", fault: "the leader is lost with the request",
			show: byCluster("./api/server", "TestALeaderThatIsLostWhileItHasAForwardedRequestLeavesItUnknown", "OUTCOME_UNKNOWN"),
		},
		{
			id: "passed-to-and-fro", breaks: "a server forwards an already forwarded request",
			file:     "api/server/forward.go",
			old:      "return err == nil && route.between < hops",
			new:      "return err == nil && route.between <= hops",
			workload: "requests", fault: "two servers each take the other for the leader",
			show: byCluster("./api/server", "TestField_B79_TwoServersThatNameEachOtherDoNotLoop", "NOT_LEADER"),
		},
		{
			id: "half-a-wait", breaks: "a leader reassigns a silent node's work after half of its lease",
			file:     "fence/tracker.go",
			old:      "if silent < Wait(n.Lease, n.Class, t.cfg.Class) {",
			new:      "if silent < Wait(n.Lease, n.Class, t.cfg.Class)/2 {",
			workload: everything, fault: anyFault, show: bySchedules("ledger"),
		},
		{
			id: "three-waits", breaks: "a leader waits for three times the lease of a node that is silent",
			file:     "fence/tracker.go",
			old:      "if silent < Wait(n.Lease, n.Class, t.cfg.Class) {",
			new:      "if silent < 3*Wait(n.Lease, n.Class, t.cfg.Class) {",
			workload: "a stream of rows", fault: "the owner is lost in one of eight ways",
			show: byCluster(clusters, "TestLease_OwnersFollowEachOtherInTime", "the dispatcher runs on another node"),
		},
	}
}

// nodeBugs are bugs in the node runtime.
func nodeBugs() []seededBug {
	return []seededBug{
		{
			id: "no-self-fence", breaks: "a node keeps writing after its lease expires",
			file:     "fence/lease.go",
			old:      "return min(w.deadline.Boot-now.Boot, w.deadline.Raw-now.Raw)",
			new:      "return time.Hour + min(w.deadline.Boot-now.Boot, w.deadline.Raw-now.Raw)",
			workload: everything, fault: anyFault, show: bySchedules("ledger"),
		},
		{
			id: "stopped-while-it-writes", breaks: "a node reports a dispatcher as stopped on receiving the stop order",
			file:     "internal/node/noderuntime/orders.go",
			old:      "p.stopCause.Store(uint32(o.Cause))",
			new:      "inc.table.End(pair, FinalReport{}.placementReport(pair, true))",
			workload: everything, fault: anyFault, show: bySchedules("ledger"),
		},
		{
			id: "position-before-the-write", breaks: "a dispatcher reports its read position as written",
			file:     "dispatcher/batcher.go",
			old:      "b.pending = append(b.pending, tx)\n",
			new:      "b.pending = append(b.pending, tx)\n\tb.advancePosition(tx.Position)\n",
			workload: everything, fault: anyFault, show: bySchedules("delivery"),
		},
		{
			id: "resume-point-ignored", breaks: "a dispatcher ignores the sink's resume position",
			file:     "dispatcher/claim.go",
			old:      "return m.resumeAt(soft, resumed)",
			new:      "return m.resumeAt(soft, Resumed{Position: m.work.Start})",
			workload: everything, fault: anyFault, show: bySchedules("delivery"),
		},
		{
			id: "events-in-passing", breaks: "a dispatcher does not block at schema changes",
			file:     "dispatcher/batcher.go",
			old:      "if tx.Event == nil || !b.lastBarrier.Less(tx.Position) {",
			new:      "if tx.Event == nil || !b.lastBarrier.Less(tx.Position) || !work.Trigger {",
			workload: everything, fault: anyFault, show: bySchedules("downstream", "events"),
		},
		{
			id: "sync-points-without-rows-skipped", breaks: "a dispatcher that has nothing to write skips sync points",
			file:     "dispatcher/batcher.go",
			old:      "ok && at.Less(tx.Position) {",
			new:      "ok && at.Less(tx.Position) && len(tx.Changes) > 0 {",
			workload: everything, fault: anyFault, show: bySchedules("downstream", "events"),
		},
		{
			id: "events-behind-the-sink-missed", breaks: "a dispatcher resumes from the sink's position, skipping barriers that it has not passed",
			file: "dispatcher/sourceconn.go",
			old:  "Start: s.Position(), Written",
			new:  "Start: s.Position().Max(s.batch.sinkPos), Written",
			// The writer must be lost between its write and its report, which random schedules rarely hit.
			workload: "a stream with a barrier", fault: "the writer is fenced before its report is recorded",
			show: byCluster(nodes, "TestRestartBeforeWrittenIsAcknowledgedBlocksAgain", `expected []string{"waiting"}`),
		},
		{
			id: "fastest-counts", breaks: "a node reports its maximum position instead of its minimum",
			file:     "internal/node/noderuntime/progress.go",
			old:      "if first || at.Less(set.Minimum) {",
			new:      "if first || set.Minimum.Less(at) {",
			workload: "a stream with a barrier", fault: "an acknowledgement is late",
			show: byCluster(nodes, "TestHazard_MinimumStaysBeforeTheBarrierUntilTheAck", "expected fsm.Position"),
		},
		{
			id: "late-sink-stays", breaks: "a sink that opens after the dispatcher has been dropped is never closed",
			file:     "dispatcher/sinkconn.go",
			old:      "late := k.closing\n",
			new:      "late := k.closing && k.writesDisabled.Load() && k.writer != nil\n",
			workload: "starts", fault: "the lease ends in every stage of a start",
			show: byCluster(nodes, "TestFenceAtEveryStageLeavesNothingBehind", "expected [2]int{0, 0}"),
		},
		{
			id: "range-free-too-early", breaks: "a node starts a range again while the sink of the last owner has not returned",
			file:     "internal/node/noderuntime/ranges.go",
			old:      "if near >= 0 && near < len(list) && list[near].span.Overlaps(span) {",
			new:      "if near >= 0 && near < len(list) && list[near].pair == p {",
			workload: "starts", fault: "a sink hangs while it closes",
			show: byCluster(nodes, "TestHazard_NoStartWhileAnOlderCloserOfTheRangeHangs", "expected []fsm.ReportKind"),
		},
		{
			id: "goodbye-while-it-writes", breaks: "a node says goodbye before its sinks have returned",
			file:     "internal/node/noderuntime/node.go",
			old:      "if left > 0 {\n\t\treturn n.await(fmt",
			new:      "if left < 0 {\n\t\treturn n.await(fmt",
			workload: "a graceful shutdown", fault: "a sink hangs",
			show: byCluster(nodes, "TestNoGoodbyeWhileASinkHangs", "Should be empty"),
		},
	}
}

// processBugs are detected with real processes. Some need them; the others check that the harness finds the same bugs as the
// simulation.
func processBugs() []seededBug {
	const (
		owners = "run --workload ownership --faults kill,pause,one-way --time 20s"
		racing = "admissions, some sent twice, rows into SQLite"
		faults = "kill -9, SIGSTOP, one-way partitions"
	)
	return []seededBug{
		{
			id: "requests-are-forgotten", breaks: "verdicts are not cached",
			file:     "fsm/request.go",
			old:      "if p.Request == \"\" {\n\t\treturn\n\t}\n\ts.meta.LastRequest++",
			new:      "if p != nil {\n\t\treturn\n\t}\n\ts.meta.LastRequest++",
			workload: racing, fault: faults, show: byRun(owners, "each request takes effect once"),
		},
		{
			id: "loser-is-not-told", breaks: "a rejection does not name the conflicting operator",
			file:     "fsm/admission.go",
			old:      "return rejected(OperatorExists, conflict)",
			new:      "return rejected(OperatorExists, Facts{Dispatcher: inSlot.Dispatcher})",
			workload: racing, fault: faults, show: byRun(owners, "one operator per dispatcher"),
		},
		{
			id: "update-is-an-insert", breaks: "the sink does not update an existing row",
			file:     "dispatcher/sink/sqlite/apply.go",
			old:      "if len(sets) > 0 {",
			new:      "if len(sets) < 0 {",
			workload: racing, fault: faults, show: byRun(owners, "sink rows match the change log"),
		},
		{
			id: "claim-forgets-what-is-there", breaks: "a claim at a SQL sink returns the ordered start instead of the resume position",
			file: "fence/sqltoken/guard.go",
			old:  "found := findResume(own, rows)",
			new:  "found := findResume(own, rows)\n\tfound.Resume = Position{}",
			// The sink then seems to have lost commits, so the changefeed may stop with SINK_DIVERGED before it repeats a change.
			workload: racing, fault: faults, show: byRun(owners, "each change is delivered once", "the cluster converges after the faults"),
		},
		{
			id: "lease-without-an-end", breaks: "a node keeps writing after its lease expires",
			file:     "fence/lease.go",
			old:      "return min(w.deadline.Boot-now.Boot, w.deadline.Raw-now.Raw)",
			new:      "return min(w.deadline.Boot-now.Boot, w.deadline.Raw-now.Raw) + time.Hour",
			workload: racing, fault: faults, show: byRun(owners, "one writer per range", "faults take effect"),
		},
		{
			id: "ended-and-started-again", breaks: "a duplicate start order revives an ended placement",
			file:     "internal/node/noderuntime/placement/table.go",
			old:      "if _, known := t.pairs[p]; known {",
			new:      "if e := t.pairs[p]; e != nil && !e.ended {",
			workload: "rows into SQLite without checks", fault: "agents that cannot open files and whose messages are delayed",
			show: byRun("case start-ordered-again --time 60s", "each epoch starts at most once"),
		},
		{
			id: "deposed-leader-serves-reads", breaks: "a deposed leader serves linearizable reads until it learns of its successor",
			file: "api/server/interceptor.go",
			old:  "q, reads := req.(query)",
			new: "q, reads := req.(query)\n\tlead := s.host.Leadership()\n\tif view, _, ok := s.replica.Local(); ok && !lead.Leading && lead.Leader == \"\" && " +
				"view.Meta().Leader == s.config.ID && reads && q.GetRead() != nil {\n" +
				"\t\tq.GetRead().Consistency = weirv1.Consistency_CONSISTENCY_STALE\n\t\treturn handler(ctx, req)\n\t}",
			workload: "reads through every server", fault: "the leader is partitioned or paused",
			show: byRun("case reads-at-a-deposed-leader --time 20s", "reads are linearizable"),
		},
		{
			id: "snapshot-without-answers", breaks: "cached verdicts are omitted from snapshots",
			file:     "fsm/snapshot.go",
			old:      "emit(&v.requests, yield) && emit(&v.history, yield) &&",
			new:      "emit(&v.history, yield) &&",
			workload: "admissions", fault: "servers are killed and start from snapshots",
			// A snapshot carries the hash of the state, so the restarted server rejects it. Other crashes must not count, so
			// the exit status must be that of the reason SNAPSHOT.
			show: byRun("replay --short", "exited unexpectedly: exit status 74;"),
		},
	}
}

// The workload and faults of the random schedules.
const (
	everything = "moves, splits, merges, tables, events, rows"
	anyFault   = "crashes, partitions and delays in any order"
)

// within bounds the search for a bug.
func (b *seededBug) within() time.Duration { return 10 * time.Minute }
