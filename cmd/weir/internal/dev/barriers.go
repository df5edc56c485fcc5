package dev

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/clip"
)

// barriers lists the demo's ended and open barriers in position order.
func (d *demo) barriers(ctx context.Context) (all []*weirv1.Barrier, err error) {
	for _, ended := range []bool{true, false} {
		for b, err := range d.api.Barriers(ctx, &weirv1.ListBarriersRequest{Changefeed: feedName, Ended: ended}) {
			if err != nil {
				return nil, err
			}
			all = append(all, b)
		}
	}
	slices.SortFunc(all, func(a, b *weirv1.Barrier) int {
		return show.ToPosition(a.GetAt()).Compare(show.ToPosition(b.GetAt()))
	})
	return all, nil
}

// expected lists the positions of the log's schema changes and sync points.
func (d *demo) expected() []fsm.Position {
	var keys []fsm.Position
	for n := range d.feed.events {
		keys = append(keys, d.feed.position(n))
	}
	for at, ok := fsm.NextSyncPoint(syncEvery, d.feed.start()); ok && at.Less(d.feed.end()); at, ok = fsm.NextSyncPoint(syncEvery, at) {
		keys = append(keys, at)
	}
	slices.SortFunc(keys, fsm.Position.Compare)
	return keys
}

// checkBarriers prints each barrier's history and returns the violations: barriers missing or written twice, and rows
// written on the wrong side of one.
func (d *demo) checkBarriers(ctx context.Context, db *sql.DB, ledger []write) (violations []string, err error) {
	all, err := d.barriers(ctx)
	if err != nil {
		return nil, fmt.Errorf("list barriers: %w", err)
	}
	g := show.NewGrid("EVENT", "AT", "STATEMENT", "STATE", "OPENED", "GRANTED", "WRITTEN", "ENDED", "PERMISSIONS", "WRITTEN BY")
	again := 0
	for n, b := range all {
		r := show.BarrierRow(b)
		text := cmp.Or(r.Statement, "sync point")
		g.Add(fmt.Sprint(n+1), r.At, clip.Text(text, maxStatement), r.State(), show.Entry(r.OpenedAt), show.Entry(r.GrantedAt), show.Entry(r.WrittenAt),
			show.Entry(r.EndedAt), fmt.Sprint(r.Permission), show.Dash(r.WriterNode))
		again += max(0, int(r.Permission)-1)
	}
	d.out.line("\nbarriers:")
	d.out.grid(g, "none")
	d.out.line("%d write permissions were granted again because their holder was lost or moved", again)
	violations = append(violations, checkPositions(d.expected(), all)...)
	violations = append(violations, checkWriteOrder(all, ledger)...)
	for _, table := range goneTables() {
		var there int
		if err := db.QueryRowContext(ctx, "SELECT count(*) FROM sqlite_master WHERE name = ?", table).Scan(&there); err != nil {
			return nil, fmt.Errorf("look for table %s: %w", table, err)
		}
		if there > 0 {
			violations = append(violations, "table "+table+" is still there")
		}
	}
	return violations, nil
}

// maxStatement is the display width of a statement.
const maxStatement = 48

// checkPositions checks that exactly the expected barriers exist, and that all ended as written.
func checkPositions(want []fsm.Position, all []*weirv1.Barrier) (violations []string) {
	var have []fsm.Position
	for _, b := range all {
		at := show.ToPosition(b.GetAt())
		have = append(have, at)
		if b.GetStatus() != weirv1.BarrierStatus_BARRIER_STATUS_ENDED || b.GetResult() != weirv1.BarrierResult_BARRIER_RESULT_WRITTEN {
			r := show.BarrierRow(b)
			violations = append(violations, fmt.Sprintf("the barrier at %s is %s", at, r.State()))
		}
	}
	if !slices.Equal(want, have) {
		violations = append(violations, fmt.Sprintf("the log has barriers at %v, the changefeed had them at %v", want, have))
	}
	return violations
}

// checkWriteOrder checks that each barrier was applied once, after all earlier rows and before all later rows of the tables
// that it affects, in the sink's commit order.
func checkWriteOrder(all []*weirv1.Barrier, ledger []write) (violations []string) {
	for _, b := range all {
		at := show.ToPosition(b.GetAt())
		line := slices.IndexFunc(ledger, func(w write) bool { return w.op == "ddl" && w.resume == at })
		times := 0
		for _, w := range ledger {
			if w.op == "ddl" && w.resume == at {
				times++
			}
		}
		if times != 1 {
			violations = append(violations, fmt.Sprintf("the barrier at %s took effect %d times at the sink", at, times))
			continue
		}
		for n, w := range ledger {
			if w.op != "write" || w.rows == 0 || !concerns(b, w.table) {
				continue
			}
			if before := w.resume.Less(at); before != (n < line) {
				violations = append(violations, fmt.Sprintf("rows of %s up to %s are on the wrong side of the barrier at %s", w.table, w.resume, at))
				break
			}
		}
	}
	return violations
}

func concerns(b *weirv1.Barrier, table string) bool {
	if b.GetSpec().GetInfluence() == weirv1.Influence_INFLUENCE_ALL {
		return true
	}
	return slices.ContainsFunc(b.GetSpec().GetTables(), func(t *weirv1.TableRef) bool { return t.GetName() == table })
}

// errBarrierEnded means that a barrier ended before a fault could be injected.
var errBarrierEnded = errors.New("the barrier ended before it was observed")

// awaitBarrier waits for a barrier to open. It returns errBarrierEnded if the barrier has already ended.
func (d *demo) awaitBarrier(ctx context.Context, at fsm.Position) (found *weirv1.Barrier, err error) {
	err = untilEvery(ctx, time.Millisecond, faultLimit, func(ctx context.Context) (bool, error) {
		all, err := d.barriers(ctx)
		for _, b := range all {
			if show.ToPosition(b.GetAt()) == at {
				found = b
			}
		}
		return found != nil, err
	})
	if err == nil && found.GetStatus() == weirv1.BarrierStatus_BARRIER_STATUS_ENDED {
		err = errBarrierEnded
	}
	return found, err
}
