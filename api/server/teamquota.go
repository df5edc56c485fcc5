package server

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/identity"
)

// The groups of a team's certificate share a quota of shards, so that one team cannot use up max_dispatchers. The state machine
// knows no certificates, so the leader checks the quota before it proposes. A worker can create its group, so its certificate can
// name the team's groups too.

// teamShare leaves a margin: a group with shards of mixed sizes can reach twice its claim if the scheduler splits before it merges.
const teamShare = 4

// quotaGroups returns the groups whose quota a request counts against, if any.
func quotaGroups(ctx context.Context, req mutation) []string {
	switch req.(type) {
	case *weirv1.CreateGroupRequest, *weirv1.ChangeShardsRequest, *weirv1.SetShardsRequest, *weirv1.ResizeGroupRequest, *weirv1.ReshardRequest:
		caller, _ := ctx.Value(callerKey{}).(identity.Identity)
		return caller.Groups.All()
	default:
		return nil
	}
}

// awaitShardsTurn lets one request at a time change shards. Concurrent ones would all count on the same room in a quota, or make the
// difference that SetShards has computed out of date. All teams share the turn, since their groups can overlap.
func (s *Server) awaitShardsTurn(ctx context.Context) (end func(), err error) {
	select {
	case s.addingShards <- struct{}{}:
		return func() { <-s.addingShards }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// needsShardsTurn reports whether a request counts against a quota, or removes shards.
func needsShardsTurn(ctx context.Context, req mutation) bool {
	change, _ := req.(*weirv1.ChangeShardsRequest)
	return len(quotaGroups(ctx, req)) > 0 || len(change.GetRemove()) > 0
}

func (s *Server) mutateInTurn(ctx context.Context, req mutation) (fsm.Verdict, error) {
	endTurn, err := s.awaitShardsTurn(ctx)
	if err != nil {
		return fsm.Verdict{}, err
	}
	defer endTurn()
	view, err := s.replica.Read(ctx)
	if err != nil {
		return fsm.Verdict{}, err
	}
	return s.mutateAt(context.WithoutCancel(ctx), view, req) // the turn must last until the outcome is known
}

// exceedsTeamQuota passes a command that adds no shard, so that a team above its quota can shrink.
func exceedsTeamQuota(ctx context.Context, view *fsm.View, req mutation, command fsm.Command) (rejection fsm.Verdict, exceeds bool) {
	groups := quotaGroups(ctx, req)
	if len(groups) == 0 {
		return rejection, false
	}
	need := addedShards(view, command)
	if _, retry := view.Request(fsm.RequestID(req.GetHeader().GetRequestId())); retry || need <= 0 {
		return rejection, false
	}
	for _, name := range groups {
		need += claimedShards(view, name)
	}
	limit := maxTeamShards(view)
	facts := fsm.Facts{Limit: fsm.LimitTeamShards, Have: uint64(need), Want: limit}
	return fsm.Verdict{Reason: fsm.LimitReached, Facts: facts, Index: view.Meta().Index}, uint64(need) > limit
}

func maxTeamShards(view *fsm.View) uint64 { return view.Meta().Policy.MaxDispatchers / teamShare }

// knownTeams returns the teams that have called this server with a certificate that is not revoked.
func (s *Server) knownTeams() (teams []identity.Groups) {
	for _, caller := range s.teams.Callers() {
		if s.checkNotWithdrawn(caller) == nil {
			teams = append(teams, caller.Groups)
		}
	}
	slices.Sort(teams)
	return slices.Compact(teams)
}

// teamQuotas returns the fullest quota first.
func teamQuotas(view *fsm.View, teams ...identity.Groups) (all []*weirv1.TeamQuota) {
	claimed := map[string]int{} // teams can overlap, and counting a group visits each of its shards
	for _, team := range teams {
		q := &weirv1.TeamQuota{Groups: team.All(), MaxShards: maxTeamShards(view)}
		for _, name := range q.GetGroups() {
			if _, counted := claimed[name]; !counted {
				claimed[name] = claimedShards(view, name)
			}
			q.UsedShards += uint64(claimed[name])
		}
		all = append(all, q)
	}
	slices.SortStableFunc(all, func(a, b *weirv1.TeamQuota) int { return cmp.Compare(b.GetUsedShards(), a.GetUsedShards()) })
	return all
}

// claimedShards includes the shards that are still stopping, and those that a group can get without a further request.
func claimedShards(view *fsm.View, name string) (shards int) {
	group, exists := view.Group(name)
	if !exists {
		return 0
	}
	for range view.Tables(group.ID) {
		shards++
	}
	if !group.IsResized() {
		return shards
	}
	for op := range view.Operators() {
		if op.Changefeed == name {
			shards += max(0, len(op.Children)-len(op.Subjects()))
		}
	}
	return max(shards, int(group.ShardCount()), int(group.Resizing.Auto.MaxCount))
}

// addedShards returns the most that a command adds to its group's claim.
func addedShards(view *fsm.View, command fsm.Command) (added int) {
	switch c := command.(type) {
	case *fsm.CreateGroup:
		if _, exists := view.Group(c.Name); !exists {
			added = int(c.Count) + len(c.Shards)
		}
	case *fsm.ChangeShards:
		group, _ := view.Group(c.Group)
		for _, name := range c.Add {
			if _, _, exists := view.Shard(group, name); !exists {
				added++
			}
		}
	case *fsm.ResizeGroup:
		added = int(max(c.Count, c.Auto.MaxCount)) - claimedShards(view, c.Name)
	case *fsm.Reshard:
		added = int(math.Round(shareOfKeys(view, c.Sources)*float64(c.Count))) - len(c.Sources)
	}
	return added
}

// shareOfKeys returns the fraction of their group's keys that numbered shards have.
func shareOfKeys(view *fsm.View, shards []fsm.DispatcherID) (share float64) {
	for _, id := range shards {
		row, _ := view.Dispatcher(id)
		shard, _ := view.Table(row.Table)
		if group, _ := view.ChangefeedByID(shard.Changefeed); group.Group.Kind == fsm.GroupCounted {
			share += 1 / float64(group.KeysOf(&shard).Count)
		}
	}
	return share
}
