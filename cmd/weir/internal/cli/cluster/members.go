package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
)

type clusterMembers struct {
	Wait   bool `help:"Wait until every member is a caught-up voter."`
	Voters uint `placeholder:"N" help:"Wait as with --wait, and until there are this many."`
}

type memberRow struct {
	ID           string `json:"id"`
	Address      string `json:"address"`
	RaftAddress  string `json:"raft_address"`
	Voter        bool   `json:"voter"`
	Leader       bool   `json:"leader"`
	Leaving      bool   `json:"leaving"`
	CaughtUp     bool   `json:"caught_up"`
	MatchedIndex uint64 `json:"matched_index"`
}

// Run lists the members.
func (c *clusterMembers) Run(x *call.Call) error {
	return x.WithClient(func(ctx context.Context, api *client.Client) (err error) {
		var members []*weirv1.MemberState
		if c.Wait || c.Voters > 0 {
			members, err = awaitMembers(ctx, x, api, c.pending)
		} else {
			members, err = api.Members(ctx, x.Read())
		}
		if err != nil {
			return err
		}
		rows, g := make([]memberRow, len(members)), show.NewGrid("SERVER", "ADDRESS", "RAFT ADDRESS", "STATE", "MATCHED")
		progressKnown := slices.ContainsFunc(members, (*weirv1.MemberState).GetCaughtUp)
		for i, m := range members {
			rows[i] = memberRow{
				ID: m.GetId(), Address: m.GetAddress(), RaftAddress: m.GetRaftAddress(), Voter: m.GetVoter(), Leader: m.GetLeader(),
				Leaving: m.GetLeaving(), CaughtUp: m.GetCaughtUp(), MatchedIndex: m.GetMatchedIndex(),
			}
			g.Add(m.GetId(), m.GetAddress(), m.GetRaftAddress(), memberState(m, progressKnown), show.Entry(m.GetMatchedIndex()))
		}
		return x.JSONOrTable(rows, g, "this server has not joined a cluster yet")
	})
}

func memberState(m *weirv1.MemberState, progressKnown bool) string {
	switch {
	case m.GetLeaving():
		return "leaving"
	case !m.GetVoter():
		return "joining"
	case m.GetLeader():
		return "leader"
	case progressKnown && !m.GetCaughtUp():
		return "down or lagging"
	default:
		return "follower"
	}
}

func readyVoter(m *weirv1.MemberState) bool {
	return m.GetVoter() && m.GetCaughtUp() && !m.GetLeaving()
}

func (c *clusterMembers) pending(members []*weirv1.MemberState) string {
	var reasons []string
	for _, m := range members {
		if !readyVoter(m) {
			reasons = append(reasons, m.GetId()+" is "+memberState(m, true))
		} else if m.GetAddress() == "" {
			reasons = append(reasons, m.GetId()+" has not announced its address")
		}
	}
	if len(members) == 2 && members[0].GetVoter() != members[1].GetVoter() {
		reasons = append(reasons, "a single voter promotes joiners only once there are two")
	}
	if c.Voters > 0 && uint(len(members)) != c.Voters {
		reasons = append(reasons, fmt.Sprintf("the member count is %d, not %d", len(members), c.Voters))
	}
	return strings.Join(reasons, ", ")
}

// awaitMembers polls the leader until pending names nothing to wait for, and reports each change on standard error.
func awaitMembers(
	ctx context.Context, x *call.Call, api *client.Client, pending func([]*weirv1.MemberState) string,
) ([]*weirv1.MemberState, error) {
	for waiting := ""; ; {
		members, err := api.Members(ctx, nil)
		if err != nil && waiting != "" && ctx.Err() != nil {
			return nil, &client.Error{
				Class: client.NotProposed, Reason: "DEADLINE", Err: err,
				Explanation: advice.Sayf("timed out while %s", waiting).
					Next("check the servers' logs, or wait longer with --timeout"),
			}
		}
		if err != nil {
			return nil, err
		}
		reason := pending(members)
		if reason == "" {
			return members, nil
		}
		if reason != waiting {
			x.Remark("weir: waiting: %s", reason)
		}
		waiting = reason
		_ = clock.Sleep(ctx, clock.SystemTimers{}, 100*time.Millisecond) // the next call reports the deadline
	}
}

func findMember(members []*weirv1.MemberState, id string) *weirv1.MemberState {
	if i := slices.IndexFunc(members, func(m *weirv1.MemberState) bool { return m.GetId() == id }); i >= 0 {
		return members[i]
	}
	return nil
}

// clusterRemove needs no --request-id: a server id is never reused, so repeating the command is safe.
type clusterRemove struct {
	ID string `arg:"" help:"The server's id."`
}

// Run removes a server and waits until it is out of the Raft configuration.
func (c *clusterRemove) Run(x *call.Call) error {
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		if _, err := api.Members(ctx, nil); err != nil { // --servers may name only the server that is about to exit
			return err
		}
		if _, err := api.RemoveServer(ctx, &weirv1.RemoveServerRequest{Id: c.ID}); err != nil {
			return err
		}
		members, err := awaitMembers(ctx, x, api, func(members []*weirv1.MemberState) string {
			if findMember(members, c.ID) != nil {
				return c.ID + " is leaving"
			}
			return ""
		})
		if err != nil {
			return err
		}
		if x.AsJSON() {
			return x.JSON(map[string]any{"removed": c.ID, "members": len(members)})
		}
		if len(members) < 3 {
			x.Note("weir: the cluster cannot tolerate a server failure; add a server with: weir server --join")
		}
		return x.PrintLine("removed server %s; members left: %d", c.ID, len(members))
	})
}

type clusterTransfer struct {
	ID string `arg:"" optional:"" help:"The next leader. Default: any caught-up voter."`
}

// Run transfers leadership and waits for the new leader.
func (c *clusterTransfer) Run(x *call.Call) error {
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		// The leader may be out of reach, so it is asked only to confirm that a server is unknown.
		members, err := api.Members(ctx, &weirv1.ReadOptions{Consistency: weirv1.Consistency_CONSISTENCY_STALE})
		if err == nil && c.ID != "" && findMember(members, c.ID) == nil {
			members, err = api.Members(ctx, nil)
		}
		if err != nil {
			return err
		}
		if c.ID != "" && findMember(members, c.ID) == nil {
			unknown := fsm.Verdict{Reason: fsm.UnknownServer, Facts: fsm.Facts{Server: fsm.ServerID(c.ID)}}
			return call.RejectedBy(unknown)
		}
		target, err := api.TransferLeadership(ctx, c.ID)
		if err != nil {
			return err
		}
		members, err = api.Members(ctx, nil)
		if err != nil {
			return err
		}
		if !findMember(members, target).GetLeader() {
			return call.CommandError(client.Rejected, "TRANSFER_FAILED", "server %s lost the election, or gave way because its API cannot be called", target).
				Next("check weir status, and run the command again. If the servers are far apart, raise --timing-multiplier on all of them")
		}
		return x.JSONOrLine(map[string]string{"leader": target}, "server %s is the leader", target)
	})
}
