package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/evidence"
)

// event is one line of a violation's context.
type event struct {
	at int64
	// Offset is the time relative to the violation.
	Offset string
	// Who is the node, server, client or fault that acted.
	Who string
	// Kind is gate, call, operation, fault or leader.
	Kind string
	Text string
	// Near marks the first event at or after the violation.
	Near bool
}

// maxEventsPerKind limits the events of each kind to those nearest the violation.
const maxEventsPerKind = 24

// eventsAround collects the events that concern a violation's subjects around its time.
func eventsAround(r *Run, v *violation, requests map[string][]*history.Operation) []event {
	s := &eventCollector{run: r, violation: v, window: span{v.At - 2*before, v.At + 2*after}}
	s.calls()
	s.operations(requests)
	s.gates()
	s.faults()
	s.leaders()
	slices.SortStableFunc(s.events, func(x, y event) int { return cmp.Compare(distance(x.at, v.At), distance(y.at, v.At)) })
	counts := map[string]int{}
	s.events = slices.DeleteFunc(s.events, func(e event) bool {
		counts[e.Kind]++
		return counts[e.Kind] > maxEventsPerKind
	})
	slices.SortStableFunc(s.events, func(x, y event) int { return cmp.Compare(x.at, y.at) })
	marked := false
	for i := range s.events {
		e := &s.events[i]
		e.Offset = offset(e.at - v.At)
		e.Near = !marked && e.at >= v.At
		marked = marked || e.Near
	}
	return s.events
}

func distance(a, b int64) int64 { return max(a-b, b-a) }

type eventCollector struct {
	run       *Run
	violation *violation
	window    span
	events    []event
}

func (s *eventCollector) add(at int64, who, kind, format string, args ...any) {
	if s.window.holds(at) {
		s.events = append(s.events, event{at: at, Who: who, Kind: kind, Text: fmt.Sprintf(format, args...)})
	}
}

func (s *eventCollector) calls() {
	for i := range s.run.Agents.Calls {
		if c := &s.run.Agents.Calls[i]; slices.Contains(s.violation.dispatchers, c.Dispatcher) {
			s.add(c.Begun, c.Node, "call", "%s", describe(c))
		}
	}
}

// describe formats a sink call.
func describe(c *evidence.Call) string {
	text := "writes " + c.Table
	if c.Kind == "claim" {
		text = "claims " + c.Table
	}
	text += fmt.Sprintf(" for dispatcher %d under epoch %v", c.Dispatcher, c.Epoch)
	if c.Unfinished() {
		return text + ": the process exited before the sink responded"
	}
	took := duration(c.Returned - c.Begun)
	switch c.Outcome {
	case "accepted":
		return text + ": accepted after " + took
	case "fenced":
		return text + ": REJECTED after " + took + ", a newer owner had claimed it"
	default:
		return strings.TrimSpace(text + ": " + c.Outcome + " after " + took + " " + c.Error)
	}
}

func (s *eventCollector) operations(requests map[string][]*history.Operation) {
	addOperation := func(op *history.Operation) {
		s.add(op.Call, op.Client, "operation", "sends %s (request %s); response after %s: %s",
			describeRequest(&op.Spec), op.Request, duration(op.Return-op.Call), op.Answer.Brief())
	}
	for _, id := range s.violation.requests {
		for _, op := range requests[id] {
			addOperation(op)
		}
	}
	for _, op := range s.run.Operations {
		id := max(op.Spec.Dispatcher, op.Answer.Dispatcher)
		if id != 0 && slices.Contains(s.violation.dispatchers, id) && !slices.Contains(s.violation.requests, op.Request) {
			addOperation(op)
		}
	}
}

// describeRequest formats an operation's parameters.
func describeRequest(spec *history.Spec) string {
	text := string(spec.Kind)
	if spec.Dispatcher != 0 {
		text += fmt.Sprintf(" dispatcher %d", spec.Dispatcher)
	}
	if spec.Kind == history.Move {
		from := spec.From
		switch {
		case spec.FromAny:
			from = "any node"
		case from == "":
			from = "no node"
		}
		text += " from " + from
	}
	if spec.To != "" {
		text += " to " + spec.To
	}
	if spec.Operator != 0 {
		text += fmt.Sprintf(" operator %d", spec.Operator)
	}
	if spec.Table != "" {
		text += " " + spec.Changefeed + "." + spec.Table
	}
	return text
}

func (s *eventCollector) gates() {
	for _, e := range s.run.Agents.Edges {
		if !slices.Contains(s.violation.nodes, e.Node) {
			continue
		}
		switch late := e.NoticedAt - e.Deadline; {
		case e.Kind == "opened":
			s.add(e.NoticedAt, e.Node, "gate", "gate opens: writes are permitted")
		case e.Deadline != 0 && late > 0:
			s.add(e.Deadline, e.Node, "gate", "lease expires: writes are denied (%s, %s; noticed %s later)", e.Kind, e.Reason, duration(late))
		default:
			s.add(e.NoticedAt, e.Node, "gate", "gate is %s: %s", e.Kind, e.Reason)
		}
	}
}

func (s *eventCollector) faults() {
	for i := range s.run.Faults {
		f := &s.run.Faults[i]
		concerns := slices.ContainsFunc(f.Targets, func(name string) bool {
			return slices.Contains(s.violation.nodes, name) || !slices.Contains(s.run.Nodes(), name)
		})
		if !concerns {
			continue
		}
		s.add(f.Begun, "fault", "fault", "%s", describeFault(f))
		if f.Mended != 0 {
			s.add(f.Mended, "fault", "fault", "healed: %s", describeFault(f))
		}
	}
}

func (s *eventCollector) leaders() {
	last := State{}
	for _, now := range s.run.States {
		if now.Leader != last.Leader || now.Term != last.Term {
			if now.Leader == "" {
				s.add(now.At, "servers", "leader", "no leader")
			} else {
				s.add(now.At, now.Leader, "leader", "leads in term %d", now.Term)
			}
			last = now
		}
	}
}

// offset formats a signed duration in milliseconds.
func offset(ns int64) string { return fmt.Sprintf("%+.1f ms", float64(ns)/1e6) }

// duration formats a duration with three significant digits.
func duration(ns int64) string {
	d := time.Duration(ns)
	switch {
	case d >= time.Minute && d%time.Minute < time.Second:
		return fmt.Sprintf("%d min", d/time.Minute)
	case d >= time.Minute:
		return fmt.Sprintf("%d min %d s", d/time.Minute, d%time.Minute/time.Second)
	case d >= time.Second:
		return fmt.Sprintf("%.3g s", d.Seconds())
	case d >= time.Millisecond:
		return fmt.Sprintf("%.3g ms", float64(d)/1e6)
	default:
		return fmt.Sprintf("%.3g µs", float64(d)/1e3)
	}
}
