package raftnode

import (
	"context"
	"slices"
	"strings"

	"github.com/weir-project/weir/fsm"
)

// checkSpace rejects client requests that add work while commits depend on a server that is low on space.
func (n *Node) checkSpace(ctx context.Context, proposals []fsm.Proposal) error {
	low := n.watchdog.shortage.Load()
	if low == nil || !slices.ContainsFunc(proposals, isNewWork) {
		return nil
	}
	// A retry of a request that was already applied must get its original verdict instead of this error. Only a linearizable read
	// is sure to include an attempt that is still in flight, or that a newer leader has applied.
	view, err := n.Read(ctx)
	if err != nil {
		return err
	}
	for _, p := range proposals {
		if _, applied := view.Request(p.Request); applied || p.RequestTimeMS < view.Meta().RequestFloorMS {
			return nil
		}
	}
	return classError(ClassDiskSpaceLow, "the disk of server "+strings.Join(*low, " and of server ")+" is nearly full")
}

// isNewWork reports whether a proposal is a user's request for more work, which can wait until there is disk space. The
// scheduler's operators, which have no request id, keep existing work running and are never held back.
func isNewWork(p fsm.Proposal) bool {
	switch c := p.Command.(type) {
	case *fsm.CreateChangefeed, *fsm.ReserveChangefeed, *fsm.AddTables, *fsm.ResumeChangefeed, *fsm.CreateGroup, *fsm.ResumeGroup:
		return true
	case *fsm.ChangeShards:
		return len(c.Add) > 0
	case *fsm.ResizeGroup:
		return c.Count != 0
	case *fsm.Reshard:
		return p.Request != ""
	case *fsm.AdmitOperator:
		return p.Request != "" && rebalances(*c)
	case *fsm.AdmitMany:
		return p.Request != "" && slices.ContainsFunc(c.Items, rebalances)
	default:
		return false
	}
}

// rebalances reports whether an operator rearranges running dispatchers, as opposed to placing or removing one.
func rebalances(c fsm.AdmitOperator) bool {
	return c.Op == fsm.OpSplit || c.Op == fsm.OpMerge || c.Op == fsm.OpMove && (c.From != "" || c.FromAny)
}
