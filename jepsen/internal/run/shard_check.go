package run

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/evidence"
	"github.com/weir-project/weir/jepsen/internal/fault"
	"github.com/weir-project/weir/jepsen/internal/jsonfile"
)

const (
	commitsFile = "commits.jsonl"
	windowsFile = "progress-windows.json"
	// shardStallBound allows for several faults in a row that hit one shard, and for its backoff after failures.
	shardStallBound = time.Minute
)

// shardEvidence is what the workers and the database have recorded.
type shardEvidence struct {
	*shardSetup
	agents *evidence.Agents
	writes []evidence.Entry
	byKind map[workerKind]*workerTally
}

// workerTally counts the events of one kind of worker.
type workerTally struct {
	placements, committed, broken int
	// overstayed counts the placements that could still write after a successor had begun.
	overstayed                   int
	staleAccepted, staleRejected int
	// successors counts the handoffs by the kind of the next owner.
	successors map[workerKind]int
}

func (u *shardSetup) readEvidence(rec *recording) (*shardEvidence, error) {
	writes, err := jsonfile.ReadLines[evidence.Entry](rec.path(commitsFile))
	if err != nil {
		return nil, err
	}
	return u.newEvidence(rec.agents, writes), nil
}

func (u *shardSetup) newEvidence(agents *evidence.Agents, writes []evidence.Entry) *shardEvidence {
	var calls []evidence.Call
	for _, call := range agents.Calls {
		for _, call.Table = range keysOf(call.Table) {
			calls = append(calls, call)
		}
	}
	agents = &evidence.Agents{Calls: calls, Edges: agents.Edges, Steps: agents.Steps}
	e := &shardEvidence{shardSetup: u, agents: agents, writes: writes, byKind: map[workerKind]*workerTally{}}
	for _, kind := range e.kinds() {
		e.byKind[kind] = &workerTally{successors: map[workerKind]int{}}
	}
	for i := range agents.Calls {
		switch c := &agents.Calls[i]; {
		case c.Unfinished():
			// An agent's unfinished call counts as permitted until its process exits, because its lease check is not on record.
			// These workers record the check with the attempt.
			c.Returned = c.Allowed
		case c.Outcome == "fenced":
			e.tally(c.Node).staleRejected++
		case c.Outcome == "broken":
			e.tally(c.Node).broken++
		}
	}
	e.tallyWrites()
	e.tallyPlacements()
	return e
}

func (e *shardEvidence) tally(node string) *workerTally { return e.byKind[e.kindOf[node]] }

func (e *shardEvidence) tallyWrites() {
	newest := map[string]evidence.Epoch{}
	for _, w := range e.writes {
		e.tally(w.Session).committed++
		if w.Epoch < newest[w.Table] {
			e.tally(w.Session).staleAccepted++
		}
		newest[w.Table] = max(newest[w.Table], w.Epoch)
	}
}

func (e *shardEvidence) tallyPlacements() {
	previous := map[string]*checker.OwnershipInterval{}
	for _, next := range checker.OwnershipIntervals(e.leased(), nil) {
		e.tally(next.Node).placements++
		if before := previous[next.Table]; before != nil {
			e.tally(before.Node).successors[e.kindOf[next.Node]]++
			if before.To >= next.From {
				e.tally(before.Node).overstayed++
			}
		}
		previous[next.Table] = next
	}
}

func (e *shardEvidence) noteTable(s *Summary) {
	const row = "%-8v %11v %9v %9v %15v %15v"
	s.note(row, "worker", "placements", "writes", "overlaps", "stale accepted", "stale rejected")
	for _, kind := range e.kinds() {
		t := e.byKind[kind]
		s.note(row, kind, t.placements, t.committed, t.overstayed, t.staleAccepted, t.staleRejected)
	}
}

// check is the checker of the run with fencing.
func (u *shardSetup) check(_ context.Context, rec *recording, s *Summary) error {
	e, evidenceErr := u.readEvidence(rec)
	reports, reportsErr := jsonfile.ReadLines[groupReport](rec.path(reportsFile))
	var windows []checker.Window
	windowsErr := jsonfile.Read(rec.path(windowsFile), &windows)
	if err := errors.Join(evidenceErr, reportsErr, windowsErr); err != nil {
		return err
	}
	setting, records := &rec.setting, rec.faults
	checkSameClock(s, setting, e.agents)
	rounds := float64(max(1, int(setting.Seconds/u.slowestRound().Seconds())))
	committed := e.writes
	if u.failsafe {
		lost, err := e.checkFailsafe(rec, s, rounds)
		if err != nil {
			return err
		}
		committed = slices.Concat(committed, lost)
	}
	s.add(
		checker.Owners(e.leased(), nil), checker.SinkOrder("PostgreSQL", e.writes), checker.ShardEvidence(e.agents, committed),
		checker.ShardProgress(u.keyNames(), e.writes, windows, shardStallBound+longestOutage(records)),
		checker.FaultEffects(u.faultEffects(records), e.agents, setting.Lives, shardLease),
	)
	span := checker.Window{From: windows[0].From, To: setting.Mended}
	(&groupRecords{shardSetup: u, span: span, lives: setting.Lives, calls: e.agents.Calls, faults: records, reports: reports}).check(s)
	e.noteTable(s)
	e.countCoverage(s, rounds)
	var deliveriesErr, cursorErr error
	if u.resizes {
		deliveriesErr = checkDeliveries(rec, s, rounds)
	}
	if u.consumes {
		cursorErr = u.checkCursor(rec, s, rounds)
	}
	return errors.Join(deliveriesErr, cursorErr)
}

// countCoverage sets the minimum counts for each kind of worker.
func (e *shardEvidence) countCoverage(s *Summary, rounds float64) {
	for _, kind := range e.kinds() {
		t := e.byKind[kind]
		s.count(fmt.Sprintf("%s: committed writes", kind), float64(t.committed), 300*rounds)
		s.count(fmt.Sprintf("%s: shards failed while broken", kind), float64(t.broken), rounds)
		for _, next := range e.kinds() {
			s.count(fmt.Sprintf("%s: handoffs to %s", kind, next), float64(t.successors[next]), rounds)
		}
	}
	generations := map[uint64]bool{}
	for _, w := range e.writes {
		generations[w.Epoch.Generation()] = true
	}
	s.count("generations with committed writes", float64(len(generations)), 2)
}

// actionOf returns the name of a fault without its target, such as "pause" for pause-python.
func actionOf(r *fault.Record) string { return r.Kind[:max(0, strings.LastIndex(r.Kind, "-"))] }

// faultEffects lists the processes that had to die, and the workers that had to stop writing within a lease.
func (u *shardSetup) faultEffects(records []fault.Record) (effects []checker.FaultEffect) {
	for i := range records {
		r := &records[i]
		action := actionOf(r)
		for _, target := range r.Targets {
			effect := checker.FaultEffect{N: r.N, Kind: r.Kind, Target: target, Begun: r.Begun, Mended: r.Mended, Kills: action == "kill"}
			if u.kindOf[target] != "" && slices.Contains([]string{"pause", "isolate", "one-way"}, action) {
				effect.Silences = true
				effect.Begun = r.Injected
			}
			effects = append(effects, effect)
		}
	}
	return effects
}

// checkControl is the checker of the control run. The checkers' findings are minimum counts there, except on the shards that
// still check tokens.
func (u *shardSetup) checkControl(_ context.Context, rec *recording, s *Summary) error {
	e, err := u.readEvidence(rec)
	if err != nil {
		return err
	}
	s.note("control run: the workers ignore the end of their leases, and only the shards with odd numbers check tokens")
	e.noteTable(s)
	e.countAnomalies(s)
	fenced := slices.DeleteFunc(slices.Clone(e.writes), func(w evidence.Entry) bool {
		number, err := strconv.Atoi(w.Table)
		return err == nil && number%2 == 0
	})
	s.add(checker.SinkOrder("PostgreSQL", fenced), checker.ShardEvidence(e.agents, e.writes))
	return u.checkCursorControl(rec, s)
}

func (e *shardEvidence) countAnomalies(s *Summary) {
	s.count("overlaps that the ownership checker found", float64(checker.Owners(e.agents, nil).Figures[checker.Overlaps]), 1)
	s.count("stale writes that the token checker found", float64(checker.SinkOrder("PostgreSQL", e.writes).Count), 1)
	for _, kind := range e.kinds() {
		t := e.byKind[kind]
		s.count(fmt.Sprintf("%s: overlaps", kind), float64(t.overstayed), 1)
		s.count(fmt.Sprintf("%s: stale writes accepted without a full token check", kind), float64(t.staleAccepted), 1)
		s.count(fmt.Sprintf("%s: stale writes rejected by the token check", kind), float64(t.staleRejected), 1)
	}
}
