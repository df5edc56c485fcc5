package dispatcher

import (
	"cmp"
	"context"
	"fmt"
)

// A copy or a lookup reads rows that are newer than its span's position, so the sync points in between must get no record. A
// [ReplicaWriter] stores how much newer the rows are, and decides that itself. A plain sink (plaincopy.go) cannot. The spans run on
// other nodes than the writer of a sync point, and they move, so the source keeps the bound for them.
//
// The invariant is that the source has a bound beyond a sync point before the sink has any row that is newer than that sync point.

// noteLaterRows is called before a plain sink gets a batch. It writes to the source at most once for each sync point.
func (s *sourceConn) noteLaterRows(ctx context.Context, b *Batch, page *CopyProgress) error {
	every := s.work.SyncPointEvery
	if every == 0 {
		return nil
	}
	var newest uint64
	if page != nil { // a table that has joined ahead of the others takes no part in the sync points before its position
		newest = max(page.ReadUpTo, b.Resume.TS)
	}
	for i := range b.Changes {
		newest = max(newest, b.Changes[i].ReadUpTo)
	}
	lastUnfit := (max(newest, 1) - 1) / every * every
	if lastUnfit <= s.notedUnfit {
		return nil
	}
	if err := s.copy.plain.NoteReadUpTo(ctx, s.spec(), lastUnfit+1); err != nil {
		return err
	}
	s.notedUnfit = lastUnfit
	return nil
}

// unlessLaterRows calls write, unless the barrier is a sync point and a plain sink may have newer rows. A table that has just been added
// does not wait at the sync point, so the source holds back its first rows meanwhile.
func (bp *barrierPassage) unlessLaterRows(ctx context.Context, write func(context.Context) error) error {
	if bp.copy.plain == nil || bp.batch.barrier.event != nil {
		return write(ctx)
	}
	work := bp.work
	schedule := fmt.Sprintf("%d/%d/%d", work.Run, work.SyncPointEvery, work.SyncPointAfter.TS)
	var writeErr error
	err := bp.copy.plain.UnlessReadPast(ctx, bp.source.spec(), schedule, bp.batch.barrier.key.At.TS, func(ctx context.Context) { writeErr = write(ctx) })
	return cmp.Or(err, writeErr)
}
