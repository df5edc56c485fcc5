package dev

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/position"
)

// A barrier usually ends within milliseconds. To change an owner while one is open, the demo holds back the traffic of another participant's
// agent, for much less than a lease.

// renamedTable takes part in the barrier of eventRename, together with the trigger.
const renamedTable = "order_items"

// delayRenamedTable precedes that barrier, and keeps the table's report from arriving until moveTrigger has ended.
func (d *demo) delayRenamedTable(ctx context.Context, r *faultResults) error {
	at := d.feed.position(eventRename)
	earlier := slices.Index(d.expected(), at)
	// The scheduler could otherwise move the table away from the delayed agent, or the trigger to it.
	if err := d.setBalancing(ctx, false); err != nil {
		return err
	}
	return until(ctx, faultLimit, func(ctx context.Context) (bool, error) {
		barriers, err := d.barriers(ctx)
		if isOpen := func(b *weirv1.Barrier) bool { return b.GetEndedAt() == 0 }; len(barriers) < earlier || slices.ContainsFunc(barriers, isOpen) {
			return false, err // those need every agent
		}
		table, _, err := d.chooseFrom(ctx, func(one *weirv1.Dispatcher) bool { return one.GetTable() == renamedTable })
		if table == nil {
			return false, err
		}
		trigger, destinations, err := d.chooseFrom(ctx, (*weirv1.Dispatcher).GetTrigger)
		if len(destinations) < 2 {
			return false, err
		}
		if trigger.GetNode() == table.GetNode() {
			_, err = d.api.AdmitOperator(ctx, moveOf(trigger, destinations[0]))
			return false, err
		}
		r.delayed, r.endDelay = table.GetNode(), d.fleet.byName(table.GetNode()).link.partition()
		return true, nil
	})
}

// moveTrigger moves the trigger after it has reported the barrier, and waits for its successor's report.
func (d *demo) moveTrigger(ctx context.Context, r *faultResults) (err error) {
	defer func() { err = errors.Join(err, d.setBalancing(ctx, true)) }()
	defer r.endDelay()
	err = d.admit(ctx, r, "move of the trigger", func(ctx context.Context) (*weirv1.OperatorSpec, error) {
		chosen, destinations, err := d.chooseFrom(ctx, (*weirv1.Dispatcher).GetTrigger)
		destinations = slices.DeleteFunc(destinations, func(name string) bool { return name == r.delayed })
		if len(destinations) == 0 {
			return nil, err
		}
		return moveOf(chosen, destinations[0]), nil
	})
	if err != nil {
		return err
	}
	req := &weirv1.GetBarrierRequest{Changefeed: feedName, At: position.Encode(d.feed.position(eventRename)), Record: true}
	return until(ctx, faultLimit, func(ctx context.Context) (bool, error) {
		b, err := d.api.Barrier(ctx, req)
		reports := b.GetRecord().GetReports()
		i := slices.IndexFunc(reports, func(one *weirv1.CountedReport) bool { return one.GetDroppedAt() != 0 })
		if i >= 0 {
			r.seen.droppedReport = fmt.Sprintf("At a later barrier, the report of %s replaced that of %s: %s",
				reports[i+1].GetNode(), reports[i].GetNode(), d.barrierURL(show.ToPosition(b.GetAt())))
		}
		return i >= 0 || b.GetEndedAt() != 0, err
	})
}

func (d *demo) setBalancing(ctx context.Context, on bool) error {
	_, err := d.api.SetPolicy(ctx, &weirv1.SetPolicyRequest{Policy: &weirv1.Policy{BalanceOff: new(!on)}, UpdateFields: []string{"balance_off"}})
	return err
}

func (d *demo) barrierURL(at fsm.Position) string {
	return d.fleet.consoleURL() + "#/barrier?" + url.Values{"changefeed": {feedName}, "at": {at.String()}}.Encode()
}
