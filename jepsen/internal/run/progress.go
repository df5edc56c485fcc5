package run

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/fault"
)

// progress prints the status of a composed run.
type progress struct {
	of    *composed
	begun time.Time

	mu     sync.Mutex
	active []fault.Record
	over   int
	hit    int
}

func (p *progress) print(ctx context.Context) { p.of.options.printf("%s", p.line(ctx)) }

// line formats the current status.
func (p *progress) line(ctx context.Context) string {
	outcomes := p.of.recorder.Outcomes()
	leader := cmp.Or(p.of.leaders.leader(ctx), "none")
	p.mu.Lock()
	defer p.mu.Unlock()
	active := "none"
	if len(p.active) > 0 {
		var list []string
		for i := range p.active {
			list = append(list, p.active[i].Detail)
		}
		active = strings.Join(list, "; ")
	}
	return fmt.Sprintf(
		"%4.0f s | ok %d, rejected %d, not proposed %d, unknown %d | faults %d, %d hit, active: %s | leader %s | violations %d",
		time.Since(p.begun).Seconds(), outcomes[history.OK], outcomes[history.Rejected], outcomes[history.NotProposed],
		outcomes[history.Unknown], p.over, p.hit, active, leader, p.of.summary.ViolationCount()+checker.Hashes(p.of.Observer.samples()).Count)
}

// onFault is called when a fault is injected and when it is healed.
func (p *progress) onFault(r fault.Record) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if r.Mended == 0 {
		p.active = append(p.active, r)
		return
	}
	p.active = slices.DeleteFunc(p.active, func(o fault.Record) bool { return o.N == r.N })
	p.over++
	if r.Hit() {
		p.hit++
	}
	text := fmt.Sprintf("fault %d: %s for %v, %d requests and %d sink calls in flight", r.N, r.Detail,
		time.Duration(r.Mended-r.Begun).Round(time.Millisecond), r.Operations, r.Calls)
	if r.Trigger != "" {
		text += ", trigger: " + r.Trigger
	}
	if r.Overlaps > 0 {
		text += fmt.Sprintf(", overlapping %d others", r.Overlaps)
	}
	p.of.options.printf("%s", text)
}
