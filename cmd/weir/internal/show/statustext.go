package show

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// shownConcerns is low, because a concern takes up to seven lines.
const shownConcerns = 3

// Sections returns the lines of weir status, with at most limit items in each list.
func (s *Status) Sections(limit int) [][]string {
	concerns := s.Concerns[:min(len(s.Concerns), shownConcerns)]
	sections := [][]string{
		Paragraph("", s.Headline),
		append(ConcernLines(concerns), omitted(s.ConcernCount-len(concerns), "weir cluster concerns")...),
	}
	if s.leaderless {
		sections = append(sections, slices.Concat(
			Paragraph("Stopped: ", s.stoppedText()),
			Paragraph("Agents:  ", textIf(s.replicates(), "none can renew its lease without a leader")),
			Paragraph("Servers: ", s.serverText())))
	} else {
		sections = append(sections, s.changefeedLines(limit), s.copyLines(limit), s.groupLines(limit), s.quotaLines(limit),
			slices.Concat(Paragraph("Agents:  ", textIf(s.replicates(), s.agentText(limit))), Paragraph("Servers: ", s.serverText())))
	}
	sections = append(sections, Paragraph("This certificate shows only: ", strings.Join(s.CallerGroups, ", ")))
	return slices.DeleteFunc(sections, func(lines []string) bool { return len(lines) == 0 })
}

// replicates is false for a cluster without changefeeds and agents. Its status mentions neither.
func (s *Status) replicates() bool { return len(s.Changefeeds)+len(s.Agents) > 0 }

// usesGroups also counts a group that has been removed while its workers run.
func (s *Status) usesGroups() bool {
	return len(s.Groups)+len(s.CallerGroups) > 0 || slices.ContainsFunc(s.Concerns, func(c Concern) bool { return c.Group != "" })
}

func (s *Status) stoppedText() string {
	return textIf(len(s.Changefeeds) > 0, counted(len(s.Changefeeds), "changefeed")+" and ") + counted(len(s.Groups), "group")
}

func omitted(n int, command string) []string {
	return Paragraph("", textIf(n > 0, fmt.Sprintf("and %d more; see: %s", n, command)))
}

// lines returns no line for an empty grid.
func (g *Grid) lines() []string {
	var text strings.Builder
	_ = g.PrintWithin(&text, "", Width) // writing to a builder cannot fail
	return strings.FieldsFunc(text.String(), func(r rune) bool { return r == '\n' })
}

func (s *Status) changefeedLines(limit int) []string {
	if len(s.Changefeeds) == 0 && !s.usesGroups() {
		return []string{"The cluster has no work yet. Create a group with: weir group create NAME --shards N. For replication, see: weir help"}
	}
	g := NewGrid("CHANGEFEED", "STATUS", "HEALTH", "LAG", "ROWS/S")
	for i := range min(len(s.Changefeeds), limit) {
		f := &s.Changefeeds[i]
		g.Add(f.Name, f.Status, f.Health, Ago(f.LagMS), Rate(f.RowsPerSecond))
	}
	g.AddColumnIfUsed("REASON", func(i int) string { return cmp.Or(s.Changefeeds[i].HealthReason, s.Changefeeds[i].Reason) })
	return append(g.lines(), omitted(len(s.Changefeeds)-limit, "weir changefeed list")...)
}

func (s *Status) copyLines(limit int) []string {
	g := NewGrid("COPYING", "CHANGEFEED", "PROGRESS")
	expectation := "Wait: each table starts streaming by itself when its copy ends. Until then, its replica is incomplete or stale."
	for i := range s.Changefeeds {
		f := &s.Changefeeds[i]
		for _, c := range f.Copies[:min(len(f.Copies), limit-len(g.rows))] {
			g.Add(c.Table, f.Name, c.Summary())
			if f.Health == "retrying" || f.Health == "stopped" {
				expectation = "A copy may not advance until its changefeed's problem is fixed. Its replica is incomplete or stale."
			}
		}
	}
	if len(g.rows) == 0 {
		return nil
	}
	return slices.Concat(g.lines(), omitted(s.copyCount()-len(g.rows), "weir table list CHANGEFEED"), []string{expectation})
}

func (s *Status) groupLines(limit int) []string {
	g := NewGrid("GROUP", "HEALTH", "SHARDS RUNNING", "WORKERS")
	for i := range min(len(s.Groups), limit) {
		group := &s.Groups[i]
		g.Add(group.Name, group.Health, fmt.Sprintf("%d of %d", group.Running, group.Shards), strconv.Itoa(int(group.Workers)))
	}
	g.AddColumnIfUsed("LAG", func(i int) string { return s.Groups[i].BriefLag() })
	g.AddColumnIfUsed("WATERMARK", func(i int) string { return s.Groups[i].BriefWatermark() })
	g.AddColumnIfUsed("BARRIER", func(i int) string { return s.Groups[i].Barrier.Brief() })
	g.AddColumnIfUsed("WATCHED BY", func(i int) string {
		return s.Groups[i].Watchers() + textIf(s.Groups[i].Unwatched != "", " (may miss a handler that does no work)")
	})
	return append(g.lines(), omitted(len(s.Groups)-limit, "weir group list")...)
}

func (s *Status) quotaLines(limit int) []string {
	const shownGroups = 3
	g := NewGrid("TEAM", "SHARDS OF QUOTA")
	for _, q := range s.TeamQuotas[:min(len(s.TeamQuotas), limit)] {
		team := strings.Join(q.Groups[:min(len(q.Groups), shownGroups)], ",")
		team += textIf(len(q.Groups) > shownGroups, fmt.Sprintf(" and %d more", len(q.Groups)-shownGroups))
		g.Add(team, fmt.Sprintf("%d of %d", q.UsedShards, q.MaxShards))
	}
	return append(g.lines(), omitted(len(s.TeamQuotas)-limit, "weir status -o json")...)
}

func (s *Status) agentText(limit int) string {
	if len(s.Agents) == 0 {
		return "none"
	}
	live := 0
	var remarks []string
	for i := range s.Agents {
		switch n := &s.Agents[i]; {
		case n.Status != "live":
			remarks = append(remarks, n.Name+" "+n.Status)
		case !s.Stale && (n.Lease == nil || !n.Lease.GateOpen || n.Lease.HeardAgeMS > uint64(n.LeaseMS)): // only the leader knows leases
			remarks = append(remarks, n.Name+" without a lease")
		case n.Drain != nil:
			live++
			remarks = append(remarks, n.Name+" "+cmp.Or(textIf(n.Drain.Complete(), "drained"), "draining"))
		default:
			live++
		}
	}
	remarks = slices.Concat(remarks[:min(len(remarks), limit)], omitted(len(remarks)-limit, "weir node list"))
	return fmt.Sprintf("%d of %d live", live, len(s.Agents)) + textIf(len(remarks) > 0, "; "+strings.Join(remarks, ", "))
}

func (s *Status) serverText() string {
	var down []string
	for i := range s.Cluster.Members {
		if m := &s.Cluster.Members[i]; !m.Reachable {
			down = append(down, m.ID+textIf(m.Address != "", " at "+m.Address))
		}
	}
	all := len(s.Cluster.Members)
	return fmt.Sprintf("%d of %d reachable", all-len(down), all) +
		textIf(!s.leaderless && s.Cluster.Leader != "", "; the leader is "+s.Cluster.Leader) +
		textIf(len(down) > 0, "; no response from "+strings.Join(down, ", ")) +
		textIf(s.Cluster.AvailableLevel != 0, fmt.Sprintf("; feature level %d is available: weir cluster upgrade", s.Cluster.AvailableLevel))
}
