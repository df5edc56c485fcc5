package bubble

import (
	"fmt"
	"hash/fnv"
	"slices"
	"strings"
	"time"

	"github.com/weir-project/weir/dispatcher"
)

// played is what came of a random schedule, or of many.
type played struct {
	// Print is a fingerprint of every call at the sink with its time, and of the final state: equal for equal runs.
	Print uint64
	// Did counts faults and requests by word.
	Did map[string]int
	// Calm is how long it took until everything ran again, Drained how long after that until everything was downstream.
	Calm, Drained time.Duration
	// Age is the log time that passed before the first fault of one schedule.
	Age time.Duration
	// Looks counts states that were checked, Verdicts those that were asked for again.
	Looks, Verdicts int
	// Accepted and Refused count calls at the sink; Smallest is the least time between an owner's last call and the first of
	// the next.
	Accepted, Refused, Handovers int
	Smallest                     time.Duration
	// Written counts events that took effect, Known those that were written again, and whose record was found.
	Written, Known int
}

func (p *played) add(o played) {
	for word, n := range o.Did {
		p.Did[word] += n
	}
	p.Calm, p.Drained, p.Smallest = max(p.Calm, o.Calm), max(p.Drained, o.Drained), min(p.Smallest, o.Smallest)
	p.Looks, p.Verdicts = p.Looks+o.Looks, p.Verdicts+o.Verdicts
	p.Accepted, p.Refused, p.Handovers = p.Accepted+o.Accepted, p.Refused+o.Refused, p.Handovers+o.Handovers
	p.Written, p.Known = p.Written+o.Written, p.Known+o.Known
}

func (p *played) String() string {
	return fmt.Sprintf("%d faults and requests: %s; %d states checked, %d verdicts asked for again; %d calls accepted at the sink, %d refused, "+
		"%d handovers, smallest gap %v; all ran again after at most %v, everything was downstream after at most %v more; "+
		"%d events took effect, %d were asked for again after that",
		sum(p.Did), words(p.Did), p.Looks, p.Verdicts, p.Accepted, p.Refused, p.Handovers, p.Smallest, p.Calm, p.Drained, p.Written, p.Known)
}

// line is something that was done, for people.
type line struct {
	at   time.Duration
	text string
}

func (m *storm) tell(format string, args ...any) {
	m.told = append(m.told, line{m.now(), fmt.Sprintf(format, args...)})
}

// retold is how many of the last lines a failure shows.
const retold = 60

// retell shows what happened last before a failure: what was done to the cluster, and who claimed what at the sink.
func (m *storm) retell() {
	if !m.t.Failed() {
		return
	}
	lines := slices.Clone(m.told)
	for _, e := range m.world.effects() {
		if e.kind == dispatcher.CallClaim {
			lines = append(lines, line{e.at.Sub(m.began), fmt.Sprintf("%s claims %+v with %v, accepted %t", e.node, e.place, e.token, e.accepted)})
		}
	}
	slices.SortStableFunc(lines, func(a, b line) int { return int(a.at - b.at) })
	var text strings.Builder
	for _, l := range lines[max(0, len(lines)-retold):] {
		fmt.Fprintf(&text, "\n%9.3fs  %s", l.at.Seconds(), l.text)
	}
	m.t.Logf("what happened last, seed %d:%s", m.seed, text.String())
}

func (m *storm) fingerprint() uint64 {
	h := fnv.New64a()
	for _, e := range m.world.effects() {
		_, _ = fmt.Fprintln(h, e.at.Sub(m.began), e.kind, e.node, e.place, e.token, e.accepted, e.first, e.last)
	}
	for _, s := range m.servers {
		view := s.view()
		_, _ = fmt.Fprintln(h, view.Meta().Index, view.Hash())
	}
	return h.Sum64()
}
