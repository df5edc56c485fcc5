package conformance

import "fmt"

// ledger judges the lines that the worker prints. The harness writes its own marks into the same pipe, so their order is causal, and a
// slow machine cannot make a correct worker look late.
type ledger struct {
	placements map[uint64]*placement // by token
	violation  string                // the first
}

// placement is what the ledger knows of one token.
type placement struct {
	shard          string
	starts, writes int
	reads          int // responses from memory, which only the checks of failsafe mode restrict
	// barred says why the placement may write no more. One write may follow a lapse, because it can have passed its check just before.
	barred string
	slack  int
}

func (l *ledger) violate(format string, args ...any) {
	if l.violation == "" {
		l.violation = fmt.Sprintf(format, args...)
	}
}

// bar forbids all but slack further writes.
func (p *placement) bar(why string, slack int) {
	if p.barred == "" || slack < p.slack {
		p.barred, p.slack = why, slack
	}
}

// barAll bars the placements that have started, or with no slack, all of them.
func (l *ledger) barAll(why string, slack int) {
	for _, p := range l.placements {
		if slack == 0 || p.starts > 0 {
			p.bar(why, slack)
		}
	}
}

// record judges a line of the form "start|write|read SHARD TOKEN", and ignores any other.
func (l *ledger) record(line string, leased bool) {
	var event, shard string
	var token uint64
	if _, err := fmt.Sscan(line, &event, &shard, &token); err != nil {
		return
	}
	p := l.placements[token]
	switch {
	case event == "read" && p != nil:
		p.reads++
	case event != "start" && event != "write":
	case p == nil || p.shard != shard:
		l.violate("no order has given shard %q the token %d; a floating-point number cannot hold a token", shard, token)
	case !leased:
		l.violate("shard %q has begun work before the first ack", shard)
	case event == "start" && p.starts > 0:
		l.violate("shard %q was started twice with the same token", shard)
	case p.barred != "" && p.slack == 0:
		l.violate("shard %q has worked %s", shard, p.barred)
	case event == "start":
		p.starts++
	default:
		p.writes++
		p.slack--
	}
}
