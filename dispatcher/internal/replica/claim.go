package replica

import (
	"context"
	"fmt"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/fsm"
)

// claimer claims the span.
//
// A claim is one transaction with these steps:
//
//  1. prepare checks that the database is the right one, and not from before a backup (loss.go and history.go). It
//     registers the table, and decides whether a copy begins (tracking.go).
//  2. The guard takes the span from all fence rows with lower tokens, and chooseResume picks the position to continue from.
//  3. claimGaps updates the table's gaps.
type claimer struct {
	*fencedTable
	calls  *callRunner
	loss   *lossCheck
	checks *tableCheck

	// The arguments of the latest claim, and the gap that it opens, if it is the first of a copy.
	epoch   fsm.Epoch
	start   fsm.Position
	opening *dispatcher.Gap
}

// fenceAs makes the writer claim the given table from now on.
func (m *claimer) fenceAs(table string) (err error) {
	cfg, spec := &m.cfg, &m.cfg.Spec
	m.table = table
	m.fence = sqltoken.Config{
		DB:      cfg.Connector,
		Begin:   cfg.Begin,
		Dialect: cfg.Dialect,
		Table:   m.table,
		Range:   sqltoken.Range{Start: spec.Span.Start, End: spec.Span.End},
		Owner: sqltoken.Owner{
			Cluster: spec.Cluster, Changefeed: spec.Changefeed, Run: spec.Run, Session: spec.Session,
		},
		Prepare:   m.prepare,
		Claimed:   m.claimGaps,
		Lease:     cfg.Lease,
		GaveUp:    cfg.GaveUp,
		OnRefused: cfg.OnRefused,
	}
	m.guard, err = sqltoken.New(m.fence)
	if err == nil {
		m.guard.SetMarker(m.marker)
	}
	return err
}

// prepare runs in the transaction of each claim.
func (m *claimer) prepare(ctx context.Context, tx sqltoken.Tx) error {
	if m.cfg.Install != nil {
		if err := m.cfg.Install(ctx, tx); err != nil {
			return fmt.Errorf("create metadata tables: %w", err)
		}
	}
	if err := m.checkRestored(ctx, tx); err != nil {
		return err
	}
	if err := m.loss.checkIdentity(ctx, tx); err != nil || m.cfg.Spec.Trigger || m.unusable != nil {
		return err
	}
	if err := m.inheritAcrossRename(ctx, tx); err != nil {
		return err
	}
	m.opening = nil
	if m.tracksGaps() && !m.loss.written {
		if err := m.openCopy(ctx, tx); err != nil {
			return err
		}
	}
	return m.registerTable(ctx, tx)
}

// claim claims the span at the position that choose returns.
func (m *claimer) claim(
	ctx context.Context, token dispatcher.Token, start fsm.Position, allow func() error, choose sqltoken.ChooseResume,
) (fsm.Position, error) {
	call, end, err := m.calls.begin(ctx)
	if err != nil {
		return fsm.Position{}, err
	}
	defer end()
	release, err := m.calls.acquire(call)
	if err != nil {
		return fsm.Position{}, err
	}
	defer release()
	m.checks.tableExists, m.epoch, m.start = false, token.Epoch, start
	if m.cfg.Ready != nil {
		if err := m.cfg.Ready(call, m.fence, allow); err != nil {
			return fsm.Position{}, m.translateError(call, err)
		}
	}
	own := sqltoken.Token{Epoch: uint64(token.Epoch), Claim: token.Claim}
	resume, err := m.guard.ClaimFrom(call, own, allow, choose)
	// The replica's name belongs to another source table. Claim a pseudo-table instead, so that only this table is skipped.
	if collision := nameGap(err); collision != nil && m.tracksGaps() {
		m.unusable = collision
		err = m.fenceAs(unusableName(&m.cfg.Spec))
		if err == nil {
			resume, err = m.guard.ClaimFrom(call, own, allow, choose)
		}
	}
	if err != nil {
		return fsm.Position{}, m.translateError(call, err)
	}
	return fromGuard(resume), nil
}
