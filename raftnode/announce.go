package raftnode

import (
	"context"
	"errors"
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

const (
	announceSoon  = 100 * time.Millisecond
	announceLater = time.Second
)

// announce keeps this server's addresses and supported feature level current in the replicated state, where other servers look
// them up. A leader proposes the update itself; a follower sends it through [Config.Forward].
func (n *Node) announce(ctx context.Context) {
	if n.cfg.GRPCAddress == "" {
		return
	}
	for {
		wait := announceLater
		if command := n.announcement(); command != nil {
			if err := n.proposeAnnouncement(ctx, command); err != nil {
				n.log.Debug("cannot announce this server", "error", err)
			}
			wait = announceSoon
		}
		if clock.Sleep(ctx, n.cfg.Timers, wait) != nil {
			return
		}
	}
}

// announcement returns the command that updates this server's row, or nil if the row is current.
func (n *Node) announcement() fsm.Command {
	view, fault := n.machine.View()
	if fault != nil {
		return nil
	}
	row, self := n.currentRow(n.cfg.ID), n.JoinRequest()
	current := row.Address == self.Address && row.HighestLevel == self.HighestLevel
	switch serves := view.Meta().Level >= fsm.MinLevel; {
	case serves && (!current || row.RaftAddress != self.RaftAddress || row.Directory != self.Directory):
		return self
	case !current: // the only announcement that every level accepts
		return &fsm.AnnounceServer{Server: self.Server, Address: self.Address, HighestLevel: self.HighestLevel}
	default:
		return nil
	}
}

func (n *Node) proposeAnnouncement(ctx context.Context, command fsm.Command) error {
	p := fsm.Proposal{By: string(n.cfg.ID), Command: command}
	if _, leads := n.lead.leading(); leads {
		return Outcome(n.Propose(ctx, p))
	}
	if n.cfg.Forward == nil {
		return errors.New("Config.Forward is not set")
	}
	ctx, cancel := context.WithTimeout(ctx, n.cfg.CommitTimeout)
	defer cancel()
	v, err := n.cfg.Forward(ctx, p)
	return Outcome([]fsm.Verdict{v}, err)
}
