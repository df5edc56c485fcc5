package raftnode

import (
	"context"
	"fmt"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/featurelevel"
)

// bootstrapBy is the requester's name in a cluster's first BeginGeneration. A new cluster starts at level 1, and should rise to
// the level of the version that created it. Every server must learn that level, because any of them may be the leader when the
// last voter has announced itself. Release 0.1.0 could not decode a new field, so the level is written into this display text.
const bootstrapBy = "leader (feature level %d)"

// initialLevel returns the level recorded by an entry that created the cluster, or 0.
func initialLevel(e fsm.Entry, verdicts []fsm.Verdict) (level uint32) {
	for i := range e.Proposals {
		p := &e.Proposals[i]
		if c, ok := p.Command.(*fsm.BeginGeneration); ok && c.Why == fsm.GenerationBootstrap && verdicts[i].OK() {
			_, _ = fmt.Sscanf(p.By, bootstrapBy, &level) // release 0.1.0 records no level
		}
	}
	return level
}

// raiseLevel raises the feature level without being asked, as soon as every member has announced that it can follow:
//
//   - A new or restored cluster rises to the level of the version that created it.
//   - Any cluster rises to [fsm.MinLevel], because this version serves nothing below that.
//
// Any further upgrade is the operator's decision, because it rules out a rollback to the previous release.
func (n *Node) raiseLevel(ctx context.Context) {
	retry := n.cfg.Timers.NewTicker(announceLater)
	defer retry.Stop()
	for {
		changed := n.machine.Changed()
		view, fault := n.machine.View()
		if fault != nil {
			return
		}
		level, err := n.identity.initialLevel(n.machine.initialLevel.Load())
		level = max(level, fsm.MinLevel)
		if m := view.Meta(); m.Generation != 0 && m.Level >= level {
			return
		}
		if err == nil {
			err = n.proposeLevel(ctx, view, level)
		}
		if err != nil {
			n.log.Debug("cannot raise the feature level", "level", level, "error", err)
			changed = nil // a rejected proposal is itself a change, so waiting for one would retry without a pause
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-retry.C():
			if _, leads := n.lead.leading(); leads && view.Meta().Level < fsm.MinLevel {
				n.peerLog.Warn("not serving yet", "reason", featurelevel.Awaited(view, n.memberIDs()).Line())
			}
		}
	}
}

// proposeLevel raises the level as far toward the target as every member supports, if this server leads.
func (n *Node) proposeLevel(ctx context.Context, view *fsm.View, target uint32) error {
	if _, leads := n.lead.leading(); !leads || view.Meta().Generation == 0 {
		return nil
	}
	supported, _ := featurelevel.Supported(view, n.memberIDs())
	level := min(supported, target)
	if level < fsm.MinLevel || level <= view.Meta().Level {
		return nil
	}
	if err := Outcome(n.Propose(ctx, fsm.Proposal{By: "leader", Command: &fsm.SetFeatureLevel{Level: level}})); err != nil {
		return err
	}
	n.log.Info("raised the feature level", "from", view.Meta().Level, "to", level)
	return nil
}

func (n *Node) memberIDs() (ids []fsm.ServerID) {
	for _, m := range n.storedMembers() {
		ids = append(ids, m.ID)
	}
	return ids
}
