package scheduler

import (
	"slices"

	"github.com/weir-project/weir/leader/policy/warmup"
)

// A move stops a dispatcher that works before it is known to work at the destination. This file limits the harm that a broken
// destination can do. A node that performs checks must first pass one. A node that runs nothing of the changefeed then gets
// one dispatcher, the probe, and gets more only once that works (pace.go). After a failed probe, the node waits for Limits.ProbeMS.

// trust is the scheduler's one judgment of a node, as a destination for one changefeed or group. Lower is better. Each kind of evidence
// sets a minimum, and the worst decides. A member that is not trusted is never proven.
type trust uint8

const (
	trusted     trust = iota
	waiting           // a probe of some changefeed has just failed there
	failsToLoad       // a warm-up has recently failed there; see warm_up.go
	onProbation       // it has yet to outlive the workers that keep crashing, or to serve one shard after an ejection
	reserved          // it is kept free for shards that kill their workers; see isolate.go
	suspect           // placements of this changefeed have failed there; see failures.go
	unreachable       // it is an agent whose check has failed
	ejected           // it is a worker that does not serve its callers; see outliers.go
)

// distrust lowers the trust in a member to the given level, unless it is lower already.
func (m *member) distrust(level trust) { m.trust, m.proven = max(m.trust, level), false }

// maxProbeDoublings limits the growth of the interval between the probes of a suspect.
const maxProbeDoublings = 3

// probeCostFactor is the interval between the probes of a suspect worker, as a multiple of the work that one of them loses.
const probeCostFactor = 20

// proven reports whether the node runs some of the changefeed and is not suspect.
func (p *planner) proven(f *feed, n *node) bool {
	running, _ := p.in.View.RunningSet(f.ID, n.incarnation)
	_, suspected := p.past.suspects[suspicion{n.name, f.ID}]
	return running > 0 && !suspected && p.hasLastingWork(n)
}

// judgeMembers sets the trust of a new pool's members.
func (p *planner) judgeMembers(f *feed) {
	probationMS := p.probationMS()
	for i := range f.pool.members {
		m := &f.pool.members[i]
		if level := p.judge(f, m, probationMS); level != trusted {
			m.distrust(level)
		}
	}
}

// judge returns the level of the worst evidence against a member.
func (p *planner) judge(f *feed, m *member, probationMS uint64) trust {
	check, checked := p.checks[Route{m.incarnation, f.ID}]
	_, suspected := p.past.suspects[suspicion{m.name, f.ID}]
	switch {
	case m.ejected:
		return ejected
	case checked && !check.OK:
		return unreachable
	case suspected:
		return suspect
	case m.ageMS < probationMS || m.hasTrialShard():
		return onProbation
	case p.hasWarmUpFailures && warmup.Recent(p.in.View, p.warmUpFailureOn(m.node)):
		return failsToLoad
	case !m.proven && p.justInterrupted(m.node):
		return waiting
	default:
		return trusted
	}
}

func (p *planner) justInterrupted(n *node) bool {
	atMS, interrupted := p.past.interruptedMS[n.name]
	return interrupted && p.nowMS-atMS < p.in.Limits.ProbeMS
}

// probeDueMS returns when a suspect may be probed. The interval grows with its failures, and starts above ProbeMS so that a
// node that is broken for one changefeed gets its turn with the others. A worker serves one group, and its probe costs as much
// as the shard then runs in vain.
func (p *planner) probeDueMS(s Suspect) uint64 {
	if p.isGroup() {
		return s.LastMS + max(p.in.Limits.ProbeMS, probeCostFactor*s.ranMS)
	}
	return s.LastMS + p.in.Limits.ProbeMS<<min(s.Failures, maxProbeDoublings)
}

// worthTrying reports whether the member may get running work now or once a check or a probe has finished.
func (p *planner) worthTrying(f *feed, m *member) bool {
	if m.trust == failsToLoad {
		return !p.justInterrupted(m.node) && p.nowMS >= warmup.RetryAtMS(p.warmUpFailureOn(m.node))
	}
	if m.trust != suspect {
		return m.trust == trusted
	}
	return !p.justInterrupted(m.node) && p.nowMS >= p.probeDueMS(p.past.suspects[suspicion{m.name, f.ID}])
}

// accepts reports whether one more running dispatcher of the changefeed may move to the member now. If only a check is
// missing, it requests that check.
func (p *planner) accepts(f *feed, m *member) bool {
	if !m.free() || !p.worthTrying(f, m) {
		return false
	}
	route := Route{m.incarnation, f.ID}
	_, checked := p.checks[route]
	if !checked && !p.in.DryRun && p.in.CanCheck != nil && p.in.CanCheck(m.incarnation) {
		p.request(route)
		return false
	}
	if m.proven || p.in.Limits.ProbeMS == 0 || (p.in.DryRun && m.trust == trusted) {
		return true
	}
	if f.IsGroup() && p.isOnTrial(m.node) {
		p.awaitsProbe = true
		return false
	}
	// A node that has passed its checks is unlikely to be broken, so its probes for different changefeeds may overlap.
	return !m.probed && (checked || !m.probing)
}

// checksPerPlan limits Plan.Checks.
const checksPerPlan = 64

func (p *planner) request(route Route) {
	if len(p.wanted) < checksPerPlan && !slices.Contains(p.wanted, route) {
		p.wanted = append(p.wanted, route)
	}
}
