package plane

import (
	"context"
	"errors"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/server"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/raftnode"
)

// MemberStates implements server.Backend.
func (r *replica) MemberStates() []*weirv1.MemberState {
	var members []*weirv1.MemberState
	for _, s := range r.Membership() {
		members = append(members, &weirv1.MemberState{
			Id: string(s.ID), RaftAddress: s.RaftAddress, Voter: s.Voter, Leaving: s.Leaving, CaughtUp: s.CaughtUp, MatchedIndex: s.Matched,
		})
	}
	return members
}

// CheckRemoval implements server.Backend.
func (r *replica) CheckRemoval(ctx context.Context, id fsm.ServerID) error {
	err := r.Node.CheckRemoval(ctx, id)
	if errors.Is(err, raftnode.ErrQuorumAtRisk) {
		return explained(server.Error{Kind: server.QuorumAtRisk}, err)
	}
	return err
}

// TransferLeadership implements server.Backend.
func (r *replica) TransferLeadership(ctx context.Context, id fsm.ServerID) (fsm.ServerID, error) {
	leader, err := r.Node.TransferLeadership(ctx, id)
	if _, classified := errors.AsType[*raftnode.Error](err); err != nil && !classified {
		return "", &server.Error{
			Kind: server.TransferFailed, Err: err,
			Text:     err.Error(),
			NextStep: "check the servers with: weir cluster members",
		}
	}
	return leader, err
}

const (
	joinAttempt = 5 * time.Second
	joinPause   = time.Second
	// joinWarnEvery is the number of attempts between warnings.
	joinWarnEvery = 10
)

// join repeats the join request until the leader's entries arrive or the cluster rejects this server for good.
func (p *Plane) join(ctx context.Context) error {
	if len(p.joinVia.Addresses) == 0 {
		return nil
	}
	c, err := client.New(p.joinVia)
	if err != nil {
		return err
	}
	defer c.Close()
	for attempt := 0; ctx.Err() == nil; attempt++ {
		self := p.Node.JoinRequest()
		if self.Member {
			p.log.Info("this server is a member of the cluster", "cluster", p.Node.Cluster())
			break
		}
		resp, err := c.Join(ctx, &weirv1.JoinRequest{
			Server: string(self.Server), Address: self.Address, RaftAddress: self.RaftAddress, Directory: self.Directory,
			HighestLevel: self.HighestLevel, Cluster: p.Node.Cluster(),
		})
		if final := finalJoinError(err, self.Server); final != nil {
			return final
		}
		if err == nil {
			err = p.Node.Joined(resp.GetCluster(), resp.GetLineage())
		}
		switch {
		case attempt%joinWarnEvery != 0 || ctx.Err() != nil:
		case err != nil:
			p.log.Warn("cannot join yet; retrying", "servers", p.joinVia.Addresses, "error", err)
		case attempt > 0:
			p.log.Warn("joined, but no entries have arrived: check that the leader can reach the Raft address", "raft", self.RaftAddress)
		}
		_ = clock.Sleep(ctx, p.joinVia.Timers, joinPause) // the loop checks the context
	}
	return nil
}

// finalJoinError returns nil if a retry may succeed.
func finalJoinError(err error, id fsm.ServerID) error {
	e, ok := errors.AsType[*client.Error](err)
	switch {
	case !ok || e.Class == client.NotProposed || e.Class == client.Unknown:
		return nil
	case e.Reason == fsm.FeatureLevel.String() && e.Number("want") <= fsm.HighestLevel:
		return nil // a new or restored cluster reaches its level shortly after its first election
	case e.Reason == fsm.ServerRemoved.String():
		return raftnode.Removed(id)
	default:
		return err
	}
}
