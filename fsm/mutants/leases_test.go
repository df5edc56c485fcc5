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

// leaseMutant breaks one rule of leases, orders or tokens. That includes state machine rules whose purpose only a simulation
// shows.
type leaseMutant struct {
	mutant
	// shown is the test that must fail: the simulation, or the cheapest test that names the rule.
	shown shown
}

// shown is a test of a package.
type shown struct {
	pkg, test string
	// rules lists the simulation checker's rules that count. A violation's message starts with its rule.
	rules []string
}

const simulation = "TestSimulation"

// The rules of the simulation checker in leader.
const (
	oneWriter    = "one writer per key"
	overBefore   = "a lease is over before the work is given away"
	notReopened  = "no ack opens an expired lease"
	ackAccepted  = "an ack follows a tick that accepted the name"
	ackConfirmed = "an ack follows a quorum check that is younger than the heartbeat"
	fencedStays  = "a fenced node is not renewed"
	usedOnce     = "incarnations are not used again"
	deadExpires  = "a dead node expires although leaders keep changing"
	runsAgain    = "everything runs again when the faults have stopped"
)

func bySimulation(rules ...string) shown {
	return shown{pkg: "./leader", test: simulation, rules: rules}
}

func byNamedTest(pkg, name string) shown { return shown{pkg: pkg, test: name} }

func leaseMutants() []leaseMutant {
	all := slices.Concat(deadlineMutants(), expiryMutants(), orderMutants(), tokenMutants(), renewalMutants(), failsafeMutants(),
		failedWarmUpMutants(), policyMutants())
	for i := range all {
		all[i].number = i + 1
	}
	return all
}

// deadlineMutants let a node write for too long.
func deadlineMutants() []leaseMutant {
	return []leaseMutant{
		{
			id: "deadline-from-receipt", rules: []string{"lease-deadline"},
			breaks: "the lease counts from when the ack came, not from when the heartbeat was sent",
			file:   "fence/lease.go",
			old:    "next := &window{deadline: sent.Add(l.cfg.Lease)",
			new:    "next := &window{deadline: now.Add(l.cfg.Lease)",
			shown:  bySimulation(overBefore, oneWriter, notReopened),
		},
		{
			id: "ack-before-commit", rules: []string{"ack-after-apply"},
			breaks: "acks are sent when the tick is proposed",
			file:   "leader/tick.go",
			old:    "verdicts, err := r.cfg.Proposer.ProposeTick(",
			new: "r.release(r.tracker.Release(batch, r.term, nil, now), r.recent().Meta().Index, now)\n\tverdicts, err := " +
				"r.cfg.Proposer.ProposeTick(",
			shown: bySimulation(ackAccepted, ackConfirmed, overBefore),
		},
		{
			id: "ack-of-a-rejected-incarnation", rules: []string{"rejected-tick"},
			breaks: "a tick releases acks for incarnations that it rejected",
			file:   "leader/tick.go",
			old:    "out = append(out, uint64(inc))",
			new:    "_ = inc",
			shown:  byNamedTest("./leader", "TestHazard_AnAckIsNotReleasedByATickThatRejectedTheNode"),
		},
		{
			id: "ack-of-later-heartbeats", rules: []string{"ack-after-apply"},
			breaks: "a tick releases the ack of a heartbeat that arrived after it was built",
			file:   "fence/tracker.go",
			old:    "ack := Ack{Incarnation: h.incarnation, Seq: h.seq,",
			new:    "ack := Ack{Incarnation: h.incarnation, Seq: c.newest,",
			shown:  bySimulation(ackConfirmed),
		},
		{
			id: "tick-names-nodes", rules: []string{"tick-incarnation"},
			breaks: "a tick for an old incarnation renews its successor",
			file:   "fsm/node.go",
			old:    "n, ok := s.NodeOf(inc)\n\tif !ok || n.Status != NodeStatusLive {\n\t\treturn false",
			new: "n, ok := s.NodeOf(inc)\n\tfor next := range s.Nodes() {\n\t\tif !ok && next.Incarnation > inc {\n\t\t\tn, ok = " +
				"next, true\n\t\t}\n\t}\n" +
				"\tif !ok || n.Status != NodeStatusLive {\n\t\treturn false",
			shown: byNamedTest("./fsm", "TestHazard_ATickNamesIncarnationsNotSlots"),
		},
		{
			id: "gate-is-a-flag", rules: []string{"paused-writer", "write-check"},
			breaks: "a write checks the gate's cached state instead of the clock",
			file:   "fence/gate.go",
			old:    "return g.lease.Check(g.clock.Now(), w)",
			new:    "g.mu.Lock()\n\tdefer g.mu.Unlock()\n\tif !g.open {\n\t\treturn ErrLapsed\n\t}\n\treturn nil",
			shown:  byNamedTest("./fence", "TestHazard_TheWriteItselfComparesTheClock"),
		},
	}
}

// expiryMutants reassign work too early, or never.
func expiryMutants() []leaseMutant {
	return []leaseMutant{
		{
			id: "wait-from-election", rules: []string{"expiry-wait", "B45"},
			breaks: "a leader waits from when it heard the node itself, or from its election",
			file:   "fence/tracker.go",
			old:    "silent := t.silence(n, now)",
			new: "soft := t.contacts[n.Incarnation]\n\t\tif soft == nil {\n\t\t\tsoft = &contact{receivedAt: now}\n" +
				"\t\t\tt.contacts[n.Incarnation] = soft\n\t\t}\n" +
				"\t\tsilent := clock.MinElapsed(soft.receivedAt, now)",
			shown: bySimulation(deadExpires),
		},
		{
			id: "no-compare-and-set", rules: []string{"expiry-wait"},
			breaks: "an expiry proposed before the node's last tick is accepted",
			file:   "fsm/node.go",
			old:    "if n.LastTick != m.ExpectTick {",
			new:    "if n.LastTick < m.ExpectTick {",
			shown:  bySimulation(overBefore, oneWriter, notReopened),
		},
		{
			id: "incarnation-reused", rules: []string{"unique-incarnation"},
			breaks: "a node that comes back gets its old incarnation number",
			file:   "fsm/node.go",
			old:    "\ts.meta.LastIncarnation++\n\tn := Node{",
			new:    "\tif !known {\n\t\ts.meta.LastIncarnation++\n\t}\n\tn := Node{",
			shown:  bySimulation(usedOnce),
		},
		{
			id: "lock-of-a-copy", rules: []string{"exit-proof"},
			breaks: "the lock of a copied directory takes over a live process's name without a wait",
			file:   "fsm/exit.go",
			old:    "m.LockDevice == old.LockDevice && m.LockInode == old.LockInode",
			new:    "m.LockInode == old.LockInode",
			shown:  byNamedTest("./fsm", "TestHazard_OnlyTheLocksNextHolderProvesAnExit"),
		},
		{
			id: "wait-from-a-setting", rules: []string{"recorded-lease"},
			breaks: "the leader waits for its configured lease instead of the recorded one",
			file:   "leader/expiry.go",
			old:    "LastTick: n.LastTick, Lease: leaseOf(n),",
			new:    "LastTick: n.LastTick, Lease: time.Second,",
			shown:  bySimulation(overBefore, oneWriter),
		},
		{
			id: "clock-class-ignored", rules: []string{"recorded-lease"},
			breaks: "the leader assumes that every node has the best clock class",
			file:   "fence/tracker.go",
			old:    "if silent < Wait(n.Lease, n.Class, t.cfg.Class) {",
			new:    "if silent < Wait(n.Lease, clock.BootRaw, t.cfg.Class) {",
			shown:  bySimulation(overBefore, oneWriter),
		},
		{
			id: "append-time-kept", rules: []string{"first-tick"},
			breaks: "an entry that replaces another one keeps the time of the first",
			file:   "fence/appends.go",
			old:    "\t\ta.ring[i%size] = at\n",
			new:    "\t\tif a.first == 0 || i < a.first || i > a.last {\n\t\t\ta.ring[i%size] = at\n\t\t}\n",
			shown:  byNamedTest("./fence", "TestHazard_AnIndexStoredAgainGetsItsNewTime"),
		},
		{
			id: "registration-is-no-tick", rules: []string{"first-tick"},
			breaks: "an incarnation without heartbeats has no last tick to compare with",
			file:   "fsm/node.go",
			old:    "Status: NodeStatusLive, LastTick: x.index,",
			new:    "Status: NodeStatusLive,",
			shown:  byNamedTest("./fsm", "TestHazard_RegistrationIsTheFirstTick"),
		},
		{
			id: "silent-owner-kept", rules: []string{"unconfirmed-stop"},
			breaks: "a node that never confirms a stop is not fenced",
			file:   "leader/scheduler/repair.go",
			old:    "if !waits || row.Phase == fsm.Absent",
			new:    "if waits || row.Phase == fsm.Absent",
			shown:  bySimulation(runsAgain),
		},
		{
			id: "closed-and-named", rules: []string{"stalled-node"},
			breaks: "a node whose gate stays closed is renewed forever",
			file:   "fence/tracker.go",
			old:    "return s.closed && clock.MinElapsed(s.closedSince, now) > s.limit ||",
			new:    "return s.limit < 0 ||",
			shown:  byNamedTest("./fence", "TestHazard_TicksOmitANodeWhoseGateStaysClosed"),
		},
	}
}

// orderMutants revive an ended placement.
func orderMutants() []leaseMutant {
	const file = "internal/node/noderuntime/placement/table.go"
	return []leaseMutant{
		{
			id: "order-of-any-age", rules: []string{"duplicate-start"},
			breaks: "a node obeys orders older than the newest it has obeyed",
			file:   file, old: "if !m.atLeast(t.floor) {", new: "if false {",
			shown: bySimulation(oneWriter),
		},
		{
			id: "memory-ends-with-the-ack", rules: []string{"duplicate-start"},
			breaks: "a node drops a tombstone without rejecting older orders",
			file:   file, old: "t.floor = t.floor.max(m)", new: "_ = m",
			shown: bySimulation(oneWriter),
		},
		{
			id: "start-repeated", rules: []string{"duplicate-start"},
			breaks: "a duplicate start order revives an ended placement",
			file:   file, old: "if _, known := t.pairs[p]; known {", new: "if e := t.pairs[p]; e != nil && !e.ended {",
			shown: bySimulation(oneWriter),
		},
	}
}

// tokenMutants let a stale owner write at a sink that checks tokens.
func tokenMutants() []leaseMutant {
	return []leaseMutant{
		{
			id: "token-by-id", rules: []string{"stale-ancestor"},
			breaks: "only a claim of the identical range fences an owner",
			file:   "fence/sqltoken/guard.go",
			old:    "if exists && own.token == g.token && own.span == g.cfg.Range {",
			new:    "if !exists || own.span != g.cfg.Range || own.token == g.token {",
			shown:  byNamedTest("./fence/sqltoken", "TestHazard_ZombieParentIsRejected"),
		},
		{
			id: "resume-before-claim", rules: []string{"resume-position"},
			breaks: "the resume position is read before the owners' rows are locked, so that their last writes are missed",
			file:   "fence/sqltoken/guard.go",
			old:    "g.lockRows(ctx, s, session, rows)",
			new:    "g.lockRows(ctx, s, session, append([]row(nil), rows...))",
			shown:  byNamedTest("./fence/sqltoken", "TestRaceOfClaimsAndWrites"),
		},
		{
			id: "stalled-owner-waited-for", rules: []string{"stalled-transaction"},
			breaks: "a claim waits for a stalled owner's transaction",
			file:   "fence/sqltoken/stalled.go",
			old:    "if b == nil || g.cfg.Lease <= 0 {",
			new:    "if b == nil || g.cfg.Lease >= 0 {",
			shown:  byNamedTest("./fence/sqltoken", "TestHazard_StalledOwnerIsOvertaken"),
		},
		{
			id: "claim-number-ignored", rules: []string{"delayed-write"},
			breaks: "a write under an older claim of the same epoch is accepted",
			file:   "fence/sqltoken/guard.go",
			old:    "if exists && own.token == g.token && own.span == g.cfg.Range {",
			new:    "if exists && own.token.Epoch == g.token.Epoch && own.span == g.cfg.Range {",
			shown:  byNamedTest("./fence/sqltoken", "TestHazard_ClaimNumberFencesTheOwnLateWrite"),
		},
		{
			id: "claim-number-kept", rules: []string{"delayed-write"},
			breaks: "a new claim after a pause keeps its token, so the owner's delayed write is accepted",
			file:   "dispatcher/call.go",
			old:    "k.claimed++",
			new:    "k.claimed = 1",
			shown:  byNamedTest("./dispatcher", "TestHazard_AClaimIsRepeatedAndAnUnfencedSinkWaits"),
		},
	}
}

// plain returns the embedded mutants.
func plain(all []leaseMutant) []mutant {
	out := make([]mutant, len(all))
	for i := range all {
		out[i] = all[i].mutant
	}
	return out
}

// leaseRules lists the lease rules and hazards that each need a mutant.
func leaseRules() []string {
	return append(strings.Fields("lease-deadline write-check ack-after-apply expiry-wait unique-incarnation duplicate-start "+
		"rejected-tick tick-incarnation paused-writer stale-ancestor exit-proof recorded-lease unconfirmed-stop stalled-node "+
		"stalled-transaction first-tick delayed-write ack-after-quorum enrollment renewal-wait carried-lease failsafe"), "resume-position")
}

func TestEveryLeaseRuleHasAMutant(t *testing.T) {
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

// The tests and checker rules that the mutants refer to must exist.
func TestLeaseMutantCatchersExist(t *testing.T) {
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
