package verification

import (
	"context"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

// VerifyReplica is a [reconciler.VerifyFunc]. It records nothing, because the reconciliation decides what a difference means.
func (vr *Verifier) VerifyReplica(ctx context.Context, id fsm.TableID) (*weirv1.TableVerification, error) {
	view, err := vr.host.LeaderView()
	if err != nil {
		return nil, err
	}
	table, _ := view.Table(id)
	feed, exists := view.ChangefeedByID(table.Changefeed)
	if !exists {
		return nil, errTableDropped
	}
	v, err := vr.newVerification(view, feed.Name, nil)
	if err != nil {
		return nil, err
	}
	vr.host.Logger.Info("verifying a replica that is in doubt", "changefeed", feed.Name, "table", fsm.TableRef{Schema: table.Schema, Name: table.Name}.String())
	t := &tableComparison{verification: v, id: id, found: &weirv1.TableVerification{}}
	p := &tablePass{tableComparison: t, slice: &weirv1.Slice{}, scan: sliceScan, untilWrong: true}
	for !p.ended {
		if err := p.step(ctx); err != nil {
			return nil, err
		}
	}
	t.conclude(false) // a reconciliation reports a definition that differs, and no copy must alter it
	return t.found, nil
}
