package bubble

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weir-project/weir/internal/testing/availability"
)

// note is one line of the timeline. Its group is empty if it concerns the whole site.
type note struct {
	at          time.Duration
	group, text string
}

func (s *site) notef(group, format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.notes = append(s.notes, note{s.now(), group, fmt.Sprintf(format, args...)})
}

// explain lists the first violations of each kind and group, and shows what led to the very first.
func (s *site) explain(found []availability.Violation) string {
	const listed, before, after = 3, 30 * time.Second, 3 * time.Second
	var text strings.Builder
	fmt.Fprintf(&text, "%d violations with seed %d:\n", len(found), s.seed)
	seen := map[[2]string]int{}
	for _, v := range found {
		key := [2]string{v.Group, string(v.Kind)}
		seen[key]++
		if seen[key] <= listed {
			fmt.Fprintf(&text, "violation: %v\n", v)
		}
	}
	if *timelineFlag {
		return text.String() + s.timeline("", period{To: s.end})
	}
	first := found[0]
	return text.String() + s.timeline(first.Group, period{From: first.During.From - before, To: first.During.To + after})
}

// timeline shows the troubles up to the end of the window, and all that happened within it to one group, or to all if it is empty.
func (s *site) timeline(group string, window availability.Interval) string {
	s.mu.Lock()
	notes := slices.Clone(s.notes)
	s.mu.Unlock()
	var text strings.Builder
	for _, a := range s.apps {
		if group == "" || a.name == group {
			fmt.Fprintf(&text, "group %v\n", a.appConfig)
			notes = append(notes, ownershipNotes(a.record())...)
		}
	}
	slices.SortStableFunc(notes, func(a, b note) int { return cmp.Compare(a.at, b.at) })
	for _, n := range notes {
		relevant := group == "" || n.group == "" || n.group == group
		if relevant && n.at <= window.To && (n.at >= window.From || strings.HasPrefix(n.text, troublePrefix)) {
			fmt.Fprintf(&text, "%8.2fs %-8s %s\n", n.at.Seconds(), n.group, n.text)
		}
	}
	return text.String()
}

func ownershipNotes(run availability.Run) (notes []note) {
	for _, shard := range run.Shards {
		for _, o := range shard.Ownerships {
			add := func(at time.Duration, event string) {
				notes = append(notes, note{at, run.Group, fmt.Sprintf("  shard %s %s on %s", shard.Name, event, o.Worker)})
			}
			add(o.Held.From, "starts")
			if o.Canceled > 0 && o.Canceled < o.Held.To {
				add(o.Canceled, "is canceled")
			}
			switch {
			case o.Held.To >= run.Span.To:
			case o.Failed:
				add(o.Held.To, "fails")
			case o.Canceled > 0:
				add(o.Held.To, "stops")
			default:
				add(o.Held.To, "is lost")
			}
		}
	}
	return notes
}

func (c appConfig) String() string {
	if c.traffic != nil {
		return fmt.Sprintf("%s: %d keys in %d shards, lease %v, warm-up %v, fixed names %t, traffic %+v",
			c.name, c.shards, c.count, c.lease, c.warmUp, c.fixedNames, *c.traffic)
	}
	return fmt.Sprintf("%s: %d shards, lease %v, stop grace %v, progress deadline %v, steps of %v, stops of %v, fixed names %t, fresh hosts %t",
		c.name, c.shards, c.lease, c.stopGrace, c.progressDeadline, c.step, c.stop, c.fixedNames, c.freshHosts)
}
