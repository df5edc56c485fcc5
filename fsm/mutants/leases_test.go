package mutants

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// leaseMutant is one rule of leases, orders or tokens, broken. The rules of the state machine that a lease needs are here
// too, when a schedule rather than a script shows what they are for.
type leaseMutant struct {
	mutant
	// shown is the test that must fail: the simulation, or the cheapest test that names the rule.
	shown shown
}

// shown is a test of a package.
type shown struct {
	pkg, test string
	// rules, of the simulation, are those of its judge that count: what stands before the colon.
	rules []string
}

const simulation = "TestSimulation"

// The judge's rules, as dispatcher/control has them.
const (
	oneWriter   = "one writer per key"
	overBefore  = "a lease is over before the work is given away"
	notReopened = "no ack opens an expired lease"
	neverNamed  = "an ended incarnation is never named"
	ackAccepted = "an ack follows a tick that accepted the name"
	ackYounger  = "an ack follows an entry that is younger than the heartbeat"
	usedOnce    = "incarnations are not used again"
	deadExpires = "a dead node expires although leaders keep changing"
	runsAgain   = "everything runs again when the faults have stopped"
)

func bySimulation(rules ...string) shown {
	return shown{pkg: "./dispatcher/control", test: simulation, rules: rules}
}

func byTestOf(pkg, name string) shown { return shown{pkg: pkg, test: name} }

// leaseMutants are all of them.
func leaseMutants() []leaseMutant {
	all := slices.Concat(deadlineMutants(), expiryMutants(), orderMutants(), tokenMutants())
	for i := range all {
		all[i].number = i + 1
	}
	return all
}

// deadlineMutants let a node write for too long.
func deadlineMutants() []leaseMutant {
	return []leaseMutant{
		{
			mutant: mutant{
				id: "deadline-from-receipt", rules: []string{"N1"},
				breaks: "the lease counts from when the ack came, not from when the heartbeat was sent",
				file:   "fence/lease.go",
				old:    "next := &window{deadline: sent.Add(l.cfg.Lease)",
				new:    "next := &window{deadline: now.Add(l.cfg.Lease)",
			},
			shown: bySimulation(overBefore, oneWriter, notReopened),
		},
		{
			mutant: mutant{
				id: "ack-before-commit", rules: []string{"C1"},
				breaks: "acks leave when the tick is proposed",
				file:   "dispatcher/control/tick.go",
				old:    "verdicts, err := r.cfg.Proposer.ProposeTick(",
				new:    "r.release(r.tracker.Release(batch, r.term, nil, now), r.recent().Meta().Index, now)\n\tverdicts, err := r.cfg.Proposer.ProposeTick(",
			},
			shown: bySimulation(ackAccepted, ackYounger, overBefore),
		},
		{
			mutant: mutant{
				id: "ack-of-a-refused-name", rules: []string{"R02"},
				breaks: "a tick that was applied releases the acks of those that it refused",
				file:   "dispatcher/control/tick.go",
				old:    "out = append(out, uint64(inc))",
				new:    "_ = inc",
			},
			shown: bySimulation(ackAccepted, notReopened),
		},
		{
			mutant: mutant{
				id: "ack-of-later-heartbeats", rules: []string{"C1"},
				breaks: "a tick releases the ack of what was heard after it was built",
				file:   "fence/tracker.go",
				old:    "ack := Ack{Incarnation: h.incarnation, Seq: h.seq,",
				new:    "ack := Ack{Incarnation: h.incarnation, Seq: c.newest,",
			},
			shown: bySimulation(ackYounger),
		},
		{
			mutant: mutant{
				id: "tick-names-nodes", rules: []string{"R03"},
				breaks: "a tick that names an old incarnation counts for the one that has come after it",
				file:   "fsm/node.go",
				old:    "n, ok := s.NodeOf(inc)\n\tif !ok || n.Status != NodeStatusLive {\n\t\treturn false",
				new: "n, ok := s.NodeOf(inc)\n\tfor next := range s.Nodes() {\n\t\tif !ok && next.Incarnation > inc {\n\t\t\tn, ok = next, true\n\t\t}\n\t}\n" +
					"\tif !ok || n.Status != NodeStatusLive {\n\t\treturn false",
			},
			shown: bySimulation(neverNamed),
		},
		{
			mutant: mutant{
				id: "gate-is-a-flag", rules: []string{"R04", "N2"},
				breaks: "a write looks at whether somebody has closed the gate, and not at the clock",
				file:   "fence/gate.go",
				old:    "return g.lease.Check(g.clock.Now(), w)",
				new:    "g.mu.Lock()\n\tdefer g.mu.Unlock()\n\tif !g.open {\n\t\treturn ErrLapsed\n\t}\n\treturn nil",
			},
			shown: byTestOf("./fence", "TestReview_R04_TheWriteItselfComparesTheClock"),
		},
	}
}

// expiryMutants give work away too early, or never.
func expiryMutants() []leaseMutant {
	return []leaseMutant{
		{
			mutant: mutant{
				id: "wait-from-election", rules: []string{"C2", "B45"},
				breaks: "a leader waits from when it heard the node itself, or from its election",
				file:   "fence/tracker.go",
				old:    "silent := clock.MinElapsed(t.cfg.Appends.LearnTick(n.Incarnation, n.LastTick, now), now)",
				new: "soft := t.contacts[n.Incarnation]\n\t\tif soft == nil {\n\t\t\tsoft = &contact{heardAt: now}\n\t\t\tt.contacts[n.Incarnation] = soft\n\t\t}\n" +
					"\t\tsilent := clock.MinElapsed(soft.heardAt, now)",
			},
			shown: bySimulation(deadExpires),
		},
		{
			mutant: mutant{
				id: "no-compare-and-set", rules: []string{"C2"},
				breaks: "an expiry that was proposed before the node's last tick goes through",
				file:   "fsm/node.go",
				old:    "if n.LastTick != m.ExpectTick {",
				new:    "if n.LastTick < m.ExpectTick {",
			},
			shown: bySimulation(overBefore, oneWriter, notReopened),
		},
		{
			mutant: mutant{
				id: "incarnation-reused", rules: []string{"A4"},
				breaks: "a node that comes back gets its old incarnation number",
				file:   "fsm/node.go",
				old:    "\ts.meta.LastIncarnation++\n\tn := Node{",
				new:    "\tif !known {\n\t\ts.meta.LastIncarnation++\n\t}\n\tn := Node{",
			},
			shown: bySimulation(usedOnce),
		},
		{
			mutant: mutant{
				id: "lock-of-a-copy", rules: []string{"R09"},
				breaks: "who holds the lock of a copied folder takes the name of a process that lives, without a wait",
				file:   "fsm/exit.go",
				old:    "m.LockDevice == old.LockDevice && m.LockInode == old.LockInode",
				new:    "m.LockInode == old.LockInode",
			},
			shown: byTestOf("./fsm", "TestReview_R09_OnlyTheLocksNextHolderProvesAnExit"),
		},
		{
			mutant: mutant{
				id: "wait-from-a-setting", rules: []string{"R10"},
				breaks: "the leader waits for a lease of its own settings, not for the recorded one",
				file:   "dispatcher/control/expiry.go",
				old:    "LastTick: n.LastTick, Lease: leaseOf(n),",
				new:    "LastTick: n.LastTick, Lease: time.Second,",
			},
			shown: bySimulation(overBefore, oneWriter),
		},
		{
			mutant: mutant{
				id: "clock-class-ignored", rules: []string{"R10"},
				breaks: "the leader takes every node's clock for a good one",
				file:   "fence/tracker.go",
				old:    "if silent < Wait(n.Lease, n.Class, t.cfg.Class) {",
				new:    "if silent < Wait(n.Lease, clock.BootRaw, t.cfg.Class) {",
			},
			shown: bySimulation(overBefore, oneWriter),
		},
		{
			mutant: mutant{
				id: "append-time-kept", rules: []string{"R29"},
				breaks: "an entry that replaces another one keeps the time of the first",
				file:   "fence/appends.go",
				old:    "\t\ta.ring[i%size] = at\n",
				new:    "\t\tif a.first == 0 || i < a.first || i > a.last {\n\t\t\ta.ring[i%size] = at\n\t\t}\n",
			},
			shown: bySimulation(overBefore, oneWriter),
		},
		{
			mutant: mutant{
				id: "registration-is-no-tick", rules: []string{"R29"},
				breaks: "an incarnation that was never named has no last tick to compare with",
				file:   "fsm/node.go",
				old:    "Status: NodeStatusLive, LastTick: x.index,",
				new:    "Status: NodeStatusLive,",
			},
			shown: byTestOf("./fsm", "TestReview_R29_RegistrationIsTheFirstTick"),
		},
		{
			mutant: mutant{
				id: "silent-owner-kept", rules: []string{"R18"},
				breaks: "nobody fences a node that never confirms a stop",
				file:   "dispatcher/scheduler/repair.go",
				old:    "if !waits || row.Phase == fsm.Absent",
				new:    "if waits || row.Phase == fsm.Absent",
			},
			shown: bySimulation(runsAgain),
		},
		{
			mutant: mutant{
				id: "closed-and-named", rules: []string{"R19"},
				breaks: "a node that is heard while its gate stays closed is named for ever",
				file:   "fence/tracker.go",
				old:    "return s.closed && clock.MinElapsed(s.closedSince, now) > s.limit ||",
				new:    "return s.limit < 0 ||",
			},
			shown: byTestOf("./fence", "TestReview_R19_HeardButClosedIsNotNamedForEver"),
		},
	}
}

// orderMutants let something run again that has ended.
func orderMutants() []leaseMutant {
	const file = "dispatcher/internal/placement/table.go"
	return []leaseMutant{
		{
			mutant: mutant{
				id: "order-of-any-age", rules: []string{"R01"},
				breaks: "a node obeys orders older than the newest it has obeyed",
				file:   file, old: "if !m.atLeast(t.floor) {", new: "if false {",
			},
			shown: bySimulation(oneWriter),
		},
		{
			mutant: mutant{
				id: "memory-ends-with-the-ack", rules: []string{"R01"},
				breaks: "a node forgets an ended placement, and does not refuse the orders from before that",
				file:   file, old: "t.floor = t.floor.max(m)", new: "_ = m",
			},
			shown: bySimulation(oneWriter),
		},
		{
			mutant: mutant{
				id: "start-repeated", rules: []string{"R01"},
				breaks: "a start that is repeated starts again what has ended meanwhile",
				file:   file, old: "if _, known := t.pairs[p]; known {", new: "if e := t.pairs[p]; e != nil && !e.ended {",
			},
			shown: bySimulation(oneWriter),
		},
	}
}

// tokenMutants let a stale owner write at a sink that checks tokens.
func tokenMutants() []leaseMutant {
	return []leaseMutant{
		{
			mutant: mutant{
				id: "token-by-id", rules: []string{"R05"},
				breaks: "only a claim of the very same range fences an owner, as rows by dispatcher do",
				file:   "fence/sqltoken/guard.go",
				old:    "if exists && own.token == g.token && own.span == g.cfg.Range {",
				new:    "if !exists || own.span != g.cfg.Range || own.token == g.token {",
			},
			shown: byTestOf("./fence/sqltoken", "TestReview_R05_ZombieParentIsRefused"),
		},
		{
			mutant: mutant{
				id: "resume-before-claim", rules: []string{"theorem 2"},
				breaks: "the resume position is read before the owners' rows are locked, so that their last writes are missed",
				file:   "fence/sqltoken/guard.go",
				old:    "if p, err = planClaim(g.cfg.Table, own, rows); err != nil {",
				new:    "if _, err = planClaim(g.cfg.Table, own, rows); err != nil {",
			},
			shown: byTestOf("./fence/sqltoken", "TestRaceOfClaimsAndWrites"),
		},
		{
			mutant: mutant{
				id: "stalled-owner-waited-for", rules: []string{"R20"},
				breaks: "a claim waits for the transaction of an owner that stands still",
				file:   "fence/sqltoken/stalled.go",
				old:    "if b == nil || g.cfg.Lease <= 0 {",
				new:    "if b == nil || g.cfg.Lease >= 0 {",
			},
			shown: byTestOf("./fence/sqltoken", "TestReview_R20_StalledOwnerIsOvertaken"),
		},
		{
			mutant: mutant{
				id: "claim-number-ignored", rules: []string{"R31"},
				breaks: "a write under an older claim of the same epoch is let in",
				file:   "fence/sqltoken/guard.go",
				old:    "if exists && own.token == g.token && own.span == g.cfg.Range {",
				new:    "if exists && own.token.Epoch == g.token.Epoch && own.span == g.cfg.Range {",
			},
			shown: byTestOf("./fence/sqltoken", "TestReview_R31_ClaimNumberFencesTheOwnLateWrite"),
		},
		{
			mutant: mutant{
				id: "claim-number-kept", rules: []string{"R31"},
				breaks: "a claim that is repeated after a pause does not raise the token, so that an own late write is let in",
				file:   "dispatcher/call.go",
				old:    "w.claimed++",
				new:    "w.claimed = 1",
			},
			shown: byTestOf("./dispatcher", "TestReview_R31_AClaimIsRepeatedAndAnUnfencedSinkWaits"),
		},
	}
}

// plain are the mutants as the machinery takes them.
func plain(all []leaseMutant) []mutant {
	out := make([]mutant, len(all))
	for i := range all {
		out[i] = all[i].mutant
	}
	return out
}

// leaseRules must each be broken: those of the theory of leases that a mutant can break, and the review sequences about
// leases, orders and tokens.
func leaseRules() []string {
	return append(strings.Fields("N1 N2 C1 C2 A4 R01 R02 R03 R04 R05 R09 R10 R18 R19 R20 R29 R31"), "theorem 2")
}

func TestEveryRuleOfLeasesIsBroken(t *testing.T) {
	ids, broken := map[string]bool{}, map[string]bool{}
	for _, m := range leaseMutants() {
		require.False(t, ids[m.id], "two mutants are called %s", m.id)
		ids[m.id] = true
		for _, r := range m.rules {
			broken[r] = true
		}
		_, err := m.mutated(root)
		require.NoError(t, err)
	}
	for _, r := range leaseRules() {
		require.True(t, broken[r], "no mutant breaks %s", r)
	}
	_, err := variants(root, plain(leaseMutants()))
	require.NoError(t, err)
}

// The tests that must fail are there, and the rules that the simulation must name are those of its judge.
func TestWhatShowsLeaseMutantsIsThere(t *testing.T) {
	for _, m := range leaseMutants() {
		paths, err := filepath.Glob(filepath.Join(root, m.shown.pkg, "*_test.go"))
		require.NoError(t, err)
		var text strings.Builder
		for _, path := range paths {
			data, err := os.ReadFile(path)
			require.NoError(t, err)
			text.Write(data)
		}
		require.Contains(t, text.String(), "func "+m.shown.test+"(", m.id)
		for _, rule := range m.shown.rules {
			require.Regexp(t, `violation\("`+regexp.QuoteMeta(rule)+`:`, text.String(), m.id)
		}
	}
}
