package leader

import (
	"context"
	"slices"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// A message of barrier reports gets one response, with a result for each placement in it. Nodes retransmit their reports, and
// the leader keeps those that would change nothing out of the log:
//
//  1. prepareResponse asks the applied state what Apply would answer. If the report would change nothing, that answer is the
//     result.
//  2. The other reports are packed into commands of limited size, and a resultSlot remembers where each one's result belongs.
//  3. proposeBarriers proposes the commands and fills in the slots.
//  4. A response is sent only if all its results are known. Otherwise the node retransmits the message.

// barrierInbox queues one node's barrier reports. It drops messages when full, because nodes retransmit.
type barrierInbox struct {
	queue []session.BarrierReport
	// The totals of the queue.
	pairs, bytes int
}

func (b *barrierInbox) put(m session.BarrierReport) {
	n := pairsIn(&m)
	isFull := len(b.queue) >= maxQueuedBarrierMessages || b.bytes >= maxQueuedBarrierBytes
	if isFull || b.pairs+n > maxQueuedReports {
		return
	}
	b.queue = append(b.queue, m)
	b.pairs, b.bytes = b.pairs+n, b.bytes+bytesIn(&m)
}

// take dequeues as many messages as fit into one log entry, and at least one if any is queued.
func (b *barrierInbox) take() []session.BarrierReport {
	n, size := 0, 0
	for n < len(b.queue) {
		bytes := bytesIn(&b.queue[n])
		if size += bytes; n > 0 && size > reportBytes {
			break
		}
		b.pairs, b.bytes = b.pairs-pairsIn(&b.queue[n]), b.bytes-bytes
		n++
	}
	out := b.queue[:n:n]
	b.queue = b.queue[n:]
	return out
}

func pairsIn(m *session.BarrierReport) (n int) {
	for i := range m.Reports {
		n += len(m.Reports[i].Pairs) + len(m.Reports[i].Except)
	}
	return n
}

func bytesIn(m *session.BarrierReport) (n int) {
	for i := range m.Reports {
		rep := &m.Reports[i]
		n += sizeOf(rep) + len(rep.Pairs)*pairSize
		for _, value := range rep.Values {
			n += len(value)
		}
		for _, runs := range rep.ServerRuns {
			n += len(runs)
		}
	}
	return n
}

// pairSize and traceSize are upper bounds on the encoded sizes of a pair and of a table's trace, in bytes.
const pairSize, traceSize = 20, 12

// sizeOf returns an upper bound on the encoded size of a report without its pairs and values, in bytes.
func sizeOf(rep *fsm.BarrierReport) int {
	n := 2*reportOverhead + len(rep.Name) + len(rep.Spec.Schema) + len(rep.Spec.Statement) + len(rep.Except)*pairSize/2 + len(rep.Spec.Traces)*traceSize
	for _, refs := range [][]fsm.TableRef{rep.Spec.Tables, rep.Spec.Drop} {
		for _, t := range refs {
			n += len(t.Schema) + len(t.Name) + 4
		}
	}
	for _, t := range rep.Spec.Add {
		n += len(t.Schema) + len(t.Name) + 8
		for _, key := range t.SplitKeys {
			n += len(key) + 4
		}
	}
	for _, t := range rep.Spec.Rename {
		n += len(t.From.Schema) + len(t.From.Name) + len(t.To.Schema) + len(t.To.Name) + 8
	}
	return n
}

// pendingResponse collects the results for one BarrierReport message.
type pendingResponse struct {
	seq     uint64
	results []fsm.Reason // zero until known
	index   uint64
}

// processBarrierReports responds to no-op reports from the view, and proposes the rest in one entry if they fit.
func (r *leaderTerm) processBarrierReports(ctx context.Context, k *nodeSession, batch []session.BarrierReport) {
	view := r.fresh()
	if !r.owns(view) {
		return
	}
	responses := make([]*pendingResponse, len(batch))
	proposal := &barrierProposal{node: k.hello.Node, inc: k.inc}
	var orphans []fsm.Pair
	known := 0
	for i := range batch {
		if epoch := highestEpoch(&batch[i]); epoch > view.Meta().LastEpoch {
			k.close(staleServer("epoch", epoch, view.Meta().LastEpoch))
			return
		}
		resp := prepareResponse(view, k.inc, &batch[i], proposal)
		known += len(resp.results)
		responses[i] = resp
	}
	known -= len(proposal.slots)
	r.counters.barrierReportsDeduplicated.Add(uint64(known))
	if len(proposal.commands) > 0 {
		r.proposeBarriers(ctx, k, proposal)
	}
	for i, resp := range responses {
		orphans = append(orphans, resp.stale(&batch[i])...)
		if resp.complete() {
			k.respondBarrier(session.BarrierAnswer{Term: r.term, Index: resp.index, Seq: resp.seq, Answers: resp.results})
		}
	}
	r.stopOrphans(k, orphans...)
}

func highestEpoch(m *session.BarrierReport) (highest fsm.Epoch) {
	for i := range m.Reports {
		for _, p := range m.Reports[i].Pairs {
			highest = max(highest, p.Epoch)
		}
	}
	return highest
}

// prepareResponse fills in the results that the view determines, and adds the other reports to the proposal.
func prepareResponse(view *fsm.View, inc fsm.Incarnation, m *session.BarrierReport, proposal *barrierProposal) *pendingResponse {
	resp := &pendingResponse{seq: m.Seq, index: view.Meta().Index}
	for i := range m.Reports {
		rep := &m.Reports[i]
		if rep.All {
			result, decided := proposal.final(view.BarrierAnswerAll(inc, rep))
			resp.results = append(resp.results, result)
			if !decided {
				proposal.addAll(rep, resp, len(resp.results)-1)
			}
			continue
		}
		answers := view.BarrierAnswers(inc, rep)
		proposal.hasServerRuns = view.RequireLevel(fsm.Level9).OK()
		for j := range rep.Pairs {
			result, decided := proposal.final(answers[j])
			resp.results = append(resp.results, result)
			if !decided {
				proposal.addPair(rep, j, resp, len(resp.results)-1)
			}
		}
	}
	return resp
}

// complete reports whether every result is known.
func (resp *pendingResponse) complete() bool {
	return !slices.Contains(resp.results, 0)
}

// stale returns the reported pairs that are not current placements.
func (resp *pendingResponse) stale(m *session.BarrierReport) (pairs []fsm.Pair) {
	at := 0
	for i := range m.Reports {
		if m.Reports[i].All {
			at++
			continue
		}
		for _, p := range m.Reports[i].Pairs {
			if resp.results[at] == fsm.ReportStale {
				pairs = append(pairs, p)
			}
			at++
		}
	}
	return pairs
}

// barrierProposal accumulates the commands to propose, and maps their results back to responses.
type barrierProposal struct {
	node     fsm.NodeName
	inc      fsm.Incarnation
	commands []*fsm.ReportBarrier
	slots    []resultSlot       // in the order of the commands' results
	last     *fsm.BarrierReport // the report whose pairs are being added
	size     int                // of the last command
	// hasServerRuns is false while a server of an earlier release may have to decode the commands.
	hasServerRuns bool
}

// resultSlot says that the next result of a command belongs at an index of a response.
type resultSlot struct {
	response *pendingResponse
	at       int
	command  int
}

// final takes the view's answer to a report, and returns it with true if the report needs no log entry.
//
// The view does not include the reports that are already in this proposal, and those can change the answer. For example, a
// dispatcher may report that it has passed one barrier and is waiting at the next. Once the proposal has a report, only the
// answers "duplicate" and "stale" are therefore final.
func (a *barrierProposal) final(result fsm.Reason) (fsm.Reason, bool) {
	mayChange := len(a.commands) > 0 && result != fsm.ReportInert && result != fsm.ReportStale
	if result == fsm.ReportCounted || mayChange {
		return 0, false
	}
	return result, true
}

func (a *barrierProposal) addAll(rep *fsm.BarrierReport, resp *pendingResponse, at int) {
	a.begin(rep)
	a.last = nil
	a.slots = append(a.slots, resultSlot{resp, at, len(a.commands) - 1})
}

func (a *barrierProposal) addPair(rep *fsm.BarrierReport, pair int, resp *pendingResponse, at int) {
	size := pairSize + len(rep.ValueOf(pair)) + len(rep.ServerRunsOf(pair))
	if a.last != rep || a.size+size > reportBytes {
		a.begin(rep)
	}
	c := a.commands[len(a.commands)-1]
	mine := &c.Reports[len(c.Reports)-1]
	mine.Pairs = append(mine.Pairs, rep.Pairs[pair])
	if len(rep.Values) > 0 {
		mine.Values = append(mine.Values, rep.ValueOf(pair))
	}
	if len(rep.ServerRuns) > 0 && a.hasServerRuns {
		mine.ServerRuns = append(mine.ServerRuns, rep.ServerRunsOf(pair))
	}
	a.size += size
	a.slots = append(a.slots, resultSlot{resp, at, len(a.commands) - 1})
}

// begin adds a report without pairs, to a new command if the last one has no room.
func (a *barrierProposal) begin(rep *fsm.BarrierReport) {
	size := sizeOf(rep)
	if len(a.commands) == 0 || a.size+size+pairSize+fsm.MaxArrivalValue+fsm.MaxServerRuns > reportBytes {
		a.commands = append(a.commands, &fsm.ReportBarrier{Node: a.node, Incarnation: a.inc})
		a.size = 0
	}
	c := a.commands[len(a.commands)-1]
	part := *rep
	part.Pairs, part.Values, part.ServerRuns = nil, nil, nil
	c.Reports = append(c.Reports, part)
	a.last, a.size = rep, a.size+size
}

// proposeBarriers proposes the commands and fills in the results of those applied. The node retransmits the rest.
func (r *leaderTerm) proposeBarriers(ctx context.Context, k *nodeSession, proposal *barrierProposal) {
	commands := make([]fsm.Command, len(proposal.commands))
	for i, c := range proposal.commands {
		commands[i] = c
	}
	verdicts, err := r.propose(ctx, byNode(k.hello.Node), commands...)
	if err != nil || len(verdicts) != len(commands) {
		r.log.Debug("barrier reports not applied; the node will retransmit", "node", k.hello.Node, "error", err)
		return
	}
	next := make([]int, len(commands))
	for _, w := range proposal.slots {
		v := &verdicts[w.command]
		i := next[w.command]
		next[w.command]++
		if !v.OK() || i >= len(v.Reports) {
			continue
		}
		w.response.results[w.at] = v.Reports[i]
		w.response.index = max(w.response.index, v.Index)
		r.counters.barrierReports.Add(1)
	}
	for i := range verdicts {
		if !verdicts[i].OK() {
			r.log.Debug("barrier reports rejected", "node", k.hello.Node, "reason", verdicts[i].Reason)
		}
	}
	r.kick()
}
