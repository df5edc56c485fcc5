package mutants

// renewalMutants break the rules for renewing a lease outside the log.
func renewalMutants() []leaseMutant {
	return []leaseMutant{
		{
			mutant: mutant{
				id: "quorum-not-awaited", rules: []string{"ack-after-quorum"},
				breaks: "heartbeats are acknowledged although the quorum check has failed",
				file:   "leader/renewal.go",
				old:    "r.cfg.Confirm(ctx, r.term); err != nil {",
				new:    "r.cfg.Confirm(ctx, r.term); false {",
			},
			shown: bySimulation(ackConfirmed, overBefore, notReopened),
		},
		{
			mutant: mutant{
				id: "capture-after-quorum", rules: []string{"ack-after-quorum"},
				breaks: "a quorum check covers heartbeats that arrived after it began",
				file:   "leader/renewal.go",
				old:    "r.tracker.Release(batch, ",
				new:    "r.tracker.Release(r.tracker.CaptureEnrolled(), ",
			},
			shown: bySimulation(ackConfirmed),
		},
		{
			mutant: mutant{
				id: "old-term-confirmed", rules: []string{"ack-after-quorum"},
				breaks: "a follower confirms a term that it has left",
				file:   "raftnode/inbox.go",
				old:    "q.Term != b.n.raft.CurrentTerm() ||",
				new:    "q.Term > b.n.raft.CurrentTerm() ||",
			},
			shown: byNamedTest("./raftnode", "TestConfirm_fails_once_a_successor_is_elected"),
		},
		{
			mutant: mutant{
				id: "fenced-renewed", rules: []string{"rejected-tick"},
				breaks: "a quorum check renews an incarnation that has been fenced",
				file:   "leader/renewal.go",
				old:    "return known && n.Status == fsm.NodeStatusLive",
				new:    "return known && !ended(n.Status)",
			},
			shown: bySimulation(fencedStays),
		},
		{
			mutant: mutant{
				id: "enrolled-without-a-tick", rules: []string{"enrollment"},
				breaks: "a leader renews an incarnation that has no tick in its term",
				file:   "fence/enrollment.go",
				old:    "return e.enrolledTick > e.dueTick",
				new:    "return e.enrolledTick > e.dueTick || e.dueTick == 0",
			},
			shown: bySimulation(ackAccepted),
		},
		{
			mutant: mutant{
				id: "renewed-while-expiring", rules: []string{"enrollment"},
				breaks: "a leader goes on renewing an incarnation whose expiry it has proposed",
				file:   "fence/tracker.go",
				old:    "c.dueTick = max(c.dueTick, n.LastTick)",
				new:    "c.dueTick = 0",
			},
			shown: bySimulation(overBefore, oneWriter, notReopened),
		},
		{
			mutant: mutant{
				id: "enrolled-by-a-due-tick", rules: []string{"enrollment"},
				breaks: "a tick enrolls an incarnation after its expiry has been decided",
				file:   "fence/enrollment.go",
				old:    "h.contact.enrolledTick = index",
				new:    "h.contact.enrolledTick, h.contact.dueTick = index, 0",
			},
			shown: byNamedTest("./fence", "TestHazard_ATickThatIsDueEnrollsNobody"),
		},
		{
			mutant: mutant{
				id: "renewal-not-waited-for", rules: []string{"renewal-wait"},
				breaks: "a leader waits from the last tick, and ignores its own later renewals",
				file:   "fence/tracker.go",
				old:    "return min(silent, c.sinceRenewal(now))",
				new:    "return silent",
			},
			shown: bySimulation(overBefore, oneWriter, notReopened),
		},
		{
			mutant: mutant{
				id: "renewal-forgotten", rules: []string{"renewal-wait"},
				breaks: "an old view makes a leader forget a renewal",
				file:   "fence/tracker.go",
				old:    " && c.sinceRenewal(now) >= MaxWait() {",
				new:    " {",
			},
			shown: byNamedTest("./fence", "TestHazard_ARenewalOutlivesAViewThatLacksItsNode"),
		},
		{
			mutant: mutant{
				id: "lease-not-carried", rules: []string{"carried-lease"},
				breaks: "a new leader ignores its predecessor's renewals",
				file:   "fsm/cluster.go",
				old:    "s.carryLeases(x.index)",
				new:    "_ = x",
			},
			shown: bySimulation(overBefore, oneWriter, notReopened),
		},
		{
			mutant: mutant{
				id: "fenced-lease-not-carried", rules: []string{"carried-lease"},
				breaks: "a new leader ignores the renewals of a node that was fenced afterwards",
				file:   "fsm/node.go",
				old:    "if !n.ended() && n.LastTick >",
				new:    "if n.Status == NodeStatusLive && n.LastTick >",
			},
			shown: byNamedTest("./fsm", "TestHazard_ANewTermCarriesTheLeasesOfTheLastOnce"),
		},
		{
			mutant: mutant{
				id: "lease-carried-for-ever", rules: []string{"carried-lease"},
				breaks: "every election extends a dead node's lease",
				file:   "fsm/node.go",
				old:    "n.LastTick > s.meta.BeganAt",
				new:    "n.LastTick >= s.meta.BeganAt",
			},
			shown: bySimulation(deadExpires),
		},
	}
}
