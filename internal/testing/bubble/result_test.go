package bubble

import (
	"fmt"
	"hash/fnv"
	"slices"
	"strings"
	"time"

	"github.com/weir-project/weir/dispatcher"
)

// runResult summarizes one or more random schedules.
type runResult struct {
	// Fingerprint is a fingerprint of every call at the sink with its time, and of the final state: equal for equal runs.
	Fingerprint uint64
	// Actions counts faults and requests by kind.
	Actions map[string]int
	// Recovery is the time until all dispatchers ran again, and Drained the further time until the sink caught up.
	Recovery, Drained time.Duration
	// Age is the log time that passed before the first fault of one schedule.
	Age time.Duration
	// States counts checked states, Verdicts retried requests.
	States, Verdicts int
	// Accepted and Rejected count calls at the sink; Smallest is the least time between an owner's last call and the first of
	// the next.
	Accepted, Rejected, Handovers int
	Smallest                      time.Duration
	// Written counts applied barriers, Known repeated writes that the sink deduplicated.
	Written, Known int
}

func (p *runResult) add(o runResult) {
	for label, n := range o.Actions {
		p.Actions[label] += n
	}
	p.Recovery, p.Drained, p.Smallest = max(p.Recovery, o.Recovery), max(p.Drained, o.Drained), min(p.Smallest, o.Smallest)
	p.States, p.Verdicts = p.States+o.States, p.Verdicts+o.Verdicts
	p.Accepted, p.Rejected, p.Handovers = p.Accepted+o.Accepted, p.Rejected+o.Rejected, p.Handovers+o.Handovers
	p.Written, p.Known = p.Written+o.Written, p.Known+o.Known
}

func (p *runResult) String() string {
	return fmt.Sprintf("%d faults and requests: %s; %d states checked, %d requests retried; %d calls accepted at the sink, %d rejected, "+
		"%d handovers, smallest gap %v; recovery took at most %v, and catching up at most %v more; "+
		"%d barriers written, %d repeated writes deduplicated",
		sum(p.Actions), formatCounts(p.Actions), p.States, p.Verdicts, p.Accepted, p.Rejected, p.Handovers, p.Smallest, p.Recovery, p.Drained,
		p.Written, p.Known)
}

// line is one entry of the trace.
type line struct {
	at   time.Duration
	text string
}

func (m *nemesis) tracef(format string, args ...any) {
	m.trace = append(m.trace, line{m.now(), fmt.Sprintf(format, args...)})
}

// traceTail is the number of trace lines printed on failure.
const traceTail = 60

// printTrace prints the last faults, requests and sink claims before a failure.
func (m *nemesis) printTrace() {
	if !m.t.Failed() {
		return
	}
	lines := slices.Clone(m.trace)
	for _, e := range m.world.effects() {
		if e.kind == dispatcher.CallClaim {
			lines = append(lines, line{e.at.Sub(m.began), fmt.Sprintf("%s claims %+v with %v, accepted %t", e.node, e.place, e.token, e.accepted)})
		}
	}
	slices.SortStableFunc(lines, func(a, b line) int { return int(a.at - b.at) })
	var text strings.Builder
	for _, l := range lines[max(0, len(lines)-traceTail):] {
		fmt.Fprintf(&text, "\n%9.3fs  %s", l.at.Seconds(), l.text)
	}
	m.t.Logf("end of the trace, seed %d:%s", m.seed, text.String())
}

func (m *nemesis) fingerprint() uint64 {
	h := fnv.New64a()
	for _, e := range m.world.effects() {
		_, _ = fmt.Fprintln(h, e.at.Sub(m.began), e.kind, e.node, e.place, e.token, e.accepted, e.first, e.last)
	}
	for _, s := range m.Servers {
		view := s.View()
		_, _ = fmt.Fprintln(h, view.Meta().Index, view.Hash())
	}
	return h.Sum64()
}
