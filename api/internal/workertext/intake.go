package workertext

import (
	"cmp"
	"fmt"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/errorcodes"
)

// reasonStalled is the reason code of a stall whose worker has given no valid one.
const reasonStalled = "SHARD_STALLED"

// TakeFromSession replaces all text in a message of a node's session by references.
func (s *Store) TakeFromSession(from Sender, m session.FromNode) {
	if m.Report != nil {
		s.takeFromReport(from, m.Report)
	}
	if m.Heartbeat != nil {
		s.takeFromHeartbeat(from, m.Heartbeat)
	}
}

func (s *Store) takeFromReport(from Sender, m *session.Report) {
	sent := *m
	m.Failures = nil
	for i := range m.Reports {
		r := &m.Reports[i]
		text, newerToken := sent.FailureOf(r)
		m.AddFailure(session.Pair{Dispatcher: r.Dispatcher, Epoch: r.Epoch}, session.Failure{NewerToken: newerToken})
		if from.IsWorker { // an agent's sink may have reason codes of its own
			r.Reason, text = knownReason(r.Reason, text, fsm.EndedByHandler)
		}
		if r.Reason == fsm.EndedByGoodbye && !r.Fatal { // the code says it all, and a shutdown ends thousands of placements
			text = ""
		}
		// A warm-up has its operator in place of an epoch, and one operator can warm up several shards.
		r.Detail = s.keep(from, fmt.Sprintf("failure %d.%d", r.Dispatcher, uint64(r.Epoch)), text, r.Fatal)
	}
}

func (s *Store) takeFromHeartbeat(from Sender, hb *session.Heartbeat) {
	for i := range hb.Progress {
		p := &hb.Progress[i]
		if !from.IsWorker {
			s.takeFromSpan(from, p)
			continue
		}
		text := cmp.Or(p.StallDetail, p.Stall.String())
		p.StallDetail, p.Stall, p.SkipReason, p.SkipDetail = "", session.Explanation{}, "", ""
		if p.StallReason != "" {
			p.StallReason, text = knownReason(p.StallReason, text, reasonStalled)
			p.StallDetail = s.keep(from, fmt.Sprintf("stall %d", uint64(p.Epoch)), text, false)
		}
	}
	if from.IsWorker {
		hb.GateReason, _ = knownReason(hb.GateReason, "", "")
	}
	if t := hb.Traffic; t != nil {
		t.Detail = s.keep(from, "requests", t.Detail, false)
		for i := range t.Unreached {
			u := &t.Unreached[i]
			u.Detail = s.keep(from, "deliveries to "+string(u.Node), u.Detail, false)
		}
	}
}

func (s *Store) takeFromSpan(agent Sender, p *session.Progress) {
	if p.StallReason == "" && p.SkipReason == "" { // as in nearly every report
		p.StallDetail, p.Stall, p.SkipDetail = "", session.Explanation{}, ""
		return
	}
	text := cmp.Or(p.StallDetail, p.Stall.String())
	p.StallDetail = s.keepWithParts(agent, fmt.Sprintf("stall %d.%d", p.Dispatcher, uint64(p.Epoch)), text, p.Stall, false)
	p.SkipDetail = s.keep(agent, fmt.Sprintf("skipped table %d.%d", p.Dispatcher, uint64(p.Epoch)), p.SkipDetail, false)
	p.Stall = session.Explanation{}
}

// TakeFromExit replaces the cause of an exit by a reference, and drops a shard's name that is none.
func (s *Store) TakeFromExit(view *fsm.View, exit *fsm.ReportExit) {
	from := Sender{Node: exit.Node, IsWorker: exit.Node.IsWorker()}
	exit.Cause = s.keep(from, fmt.Sprintf("exit %d", uint64(exit.Exit.Incarnation)), exit.Cause, false)
	group, _ := view.Group(from.group())
	if _, _, exists := view.Shard(group, exit.Shard); !exists {
		exit.Shard = ""
	}
}

// knownReason moves a reason that is not one of Weir's codes into the text. Its form alone would prove nothing, because a key can
// consist of capital letters too.
func knownReason(reason, text, fallback string) (code, fullText string) {
	switch {
	case reason == "" || errorcodes.Known(reason):
		return reason, text
	case text == "":
		return fallback, reason
	default:
		return fallback, reason + ": " + text
	}
}
