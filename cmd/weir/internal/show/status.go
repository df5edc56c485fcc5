package show

import (
	"slices"
	"strconv"

	"github.com/weir-project/weir/api/weirv1"
)

// StatusInput holds the responses that weir status summarizes.
type StatusInput struct {
	Cluster *weirv1.GetStatusResponse
	// Concerns is nil if the server does not report any.
	Concerns    *weirv1.ListConcernsResponse
	Changefeeds []*weirv1.Changefeed
	Groups      []*weirv1.Group
	Agents      []*weirv1.Node
}

// Status is the summary of a cluster.
type Status struct {
	// State is ok, warning, action or unknown.
	State    string `json:"state"`
	Headline string `json:"headline"`
	Stale    bool   `json:"stale"`
	// Concerns may be truncated, and ConcernCount is complete.
	Concerns     []Concern    `json:"concerns"`
	ConcernCount int          `json:"concern_count"`
	Changefeeds  []Changefeed `json:"changefeeds"`
	Groups       []Group      `json:"groups"`
	Agents       []Node       `json:"agents"`
	Cluster      Cluster      `json:"cluster"`
	// CallerGroups is set if the caller's certificate shows only those groups.
	CallerGroups []string `json:"caller_groups,omitempty"`
	// TeamQuotas has the fullest first.
	TeamQuotas []TeamQuota `json:"team_quotas,omitempty"`

	// leaderless is set if no server that responds has a leader. The stored state then still calls everything live and running.
	leaderless bool
}

// TeamQuota is the quota of shards that a team's groups share.
type TeamQuota struct {
	Groups     []string `json:"groups"`
	UsedShards uint64   `json:"used_shards"`
	MaxShards  uint64   `json:"max_shards"`
}

const reasonNoQuorum = "SERVER_FENCED"

// StatusOf builds the summary. Changefeeds and groups that are not healthy come first.
func StatusOf(in *StatusInput) *Status {
	s := &Status{
		Cluster: ClusterRow(in.Cluster), Concerns: Rows(in.Concerns.GetConcerns(), ConcernRow), Changefeeds: ListedChangefeeds(in.Changefeeds),
		Groups: Rows(in.Groups, GroupRow), Agents: Rows(in.Agents, NodeRow),
	}
	s.Stale, s.CallerGroups = s.Cluster.Stale, in.Cluster.GetCallerGroups()
	s.leaderless = s.Stale && !slices.ContainsFunc(s.Cluster.Members, func(m Member) bool { return m.InContact })
	unlisted := max(int(in.Concerns.GetTotal())-len(s.Concerns), 0)
	for _, q := range in.Cluster.GetTeamQuotas() {
		s.TeamQuotas = append(s.TeamQuotas, TeamQuota{Groups: q.GetGroups(), UsedShards: q.GetUsedShards(), MaxShards: q.GetMaxShards()})
	}
	rank := map[string]int{"failed": -1, "stalled": -1, "copying": 1, "ok": 2}
	slices.SortStableFunc(s.Changefeeds, func(a, b Changefeed) int { return rank[a.Health] - rank[b.Health] })
	slices.SortStableFunc(s.Groups, func(a, b Group) int { return rank[a.Health] - rank[b.Health] })
	s.sortConcerns()
	s.ConcernCount = len(s.Concerns) + unlisted
	s.State, s.Headline = s.headline()
	return s
}

// impact orders the concerns of a status, the worst first.
type impact int

const (
	noLeader impact = iota
	stoppedGroupAction
	// A wrong clock precedes the failed connections that it causes.
	wrongClock
	actionOutsideGroups
	stoppedGroupWarning
	// A stopped group's further concerns rank lower, so that one group does not take every place in the text.
	stoppedGroupAgain
	workingGroupAction
	otherWarning
)

// sortConcerns moves up the groups in which no shard works. Servers order by severity and age, so old problems of single shards would
// keep a new outage out of the few concerns that the text details.
func (s *Status) sortConcerns() {
	health := map[string]string{}
	for i := range s.Groups {
		health[s.Groups[i].Name] = s.Groups[i].Health
	}
	var byImpact [otherWarning + 1][]Concern
	listed := map[string]bool{}
	for i := range s.Concerns {
		c := &s.Concerns[i]
		rank := c.impact(health[c.Group], listed[c.Group])
		byImpact[rank] = append(byImpact[rank], *c)
		listed[c.Group] = true
	}
	copy(s.Concerns, slices.Concat(byImpact[:]...))
}

// impact takes the health of the concern's group, which is empty if the group does not exist.
func (c *Concern) impact(groupHealth string, groupListed bool) impact {
	missing := c.Group != "" && groupHealth == ""
	stopped := groupHealth == "stalled" || missing && c.NeedsAction()
	switch {
	case c.Reason == reasonNoQuorum:
		return noLeader
	case stopped && groupListed:
		return stoppedGroupAgain
	case stopped && c.NeedsAction():
		return stoppedGroupAction
	case stopped:
		return stoppedGroupWarning
	case !c.NeedsAction():
		return otherWarning
	case c.Reason == "SERVER_CLOCK_SKEW":
		return wrongClock
	case c.Group == "":
		return actionOutsideGroups
	default:
		return workingGroupAction
	}
}

// headline says that nothing needs attention only if a leader has reported no concern.
func (s *Status) headline() (state, text string) {
	actions := 0
	for i := range s.Concerns {
		if s.Concerns[i].NeedsAction() {
			actions++
		}
	}
	warnings := s.ConcernCount - actions
	caveat := textIf(s.Stale, " This is a stale read from server "+s.Cluster.Server+", which may miss problems.")
	switch {
	case s.leaderless:
		return "action", "Work has stopped, except in failsafe mode: no server that responds has a leader."
	case actions > 0:
		return "action", "Action is required: " + counted(actions, "problem") + textIf(warnings > 0, " and "+counted(warnings, "warning")) + "." + caveat
	case warnings > 0:
		return "warning", "The cluster has " + counted(warnings, "warning") + "." + caveat
	case s.Stale:
		return "unknown", "Health is unknown." + caveat
	default:
		return "ok", "Nothing needs attention." + textIf(s.copyCount() > 0, " The sinks are incomplete until the copies below have ended.")
	}
}

func (s *Status) copyCount() (n int) {
	for i := range s.Changefeeds {
		n += int(s.Changefeeds[i].CopyCount)
	}
	return n
}

func counted(n int, noun string) string { return strconv.Itoa(n) + " " + noun + textIf(n != 1, "s") }
