package dispatcher

import (
	"context"
	"fmt"
	"time"

	"github.com/weir-project/weir/fsm"
)

// maxBatchBytes bounds the memory of a batch of wide rows.
const maxBatchBytes = 8 << 20

// batcher collects the source's transactions into the next batch, up to the next barrier. It calls neither the sink nor the leader.
//
// A worker tracks two positions:
//
//   - sinkPos is the resume position that the sink has stored, in the same transaction as the rows. Transactions up to it are
//     not written again.
//   - Position is what the worker reports to the leader. All rows up to it are at the sink, and all barriers up to it are
//     passed.
//
// A new placement starts with the Position of its start order, while the sink may be further ahead, because the previous owner
// kept writing after its last report. The worker still reads the source from Position. It skips the rows that the sink has, but
// stops at each barrier, because the state machine may not have heard of it.
//
// A batch stays in pending until the sink has confirmed it. After a failure, the next claim shows how much of it to keep.
type batcher struct {
	*assignment
	copy          *spanCopy
	checksReplays bool // the sink is a ReplicaWriter; see checkReplayable

	prefetch    *prefetcher
	pending     []Transaction // the current batch; never extends beyond barrier
	rows, bytes int           // in pending
	lookahead   *Transaction  // read, but beyond barrier
	barrier     *barrier      // reached and not yet passed

	sinkPos     fsm.Position // the sink's resume position
	lastBarrier fsm.Position // the last barrier passed, initially the ordered start; barriers up to it are skipped
	lastChange  fsm.Position // the last schema change passed
}

// addTaken moves transactions from the prefetcher to the batch, until the batch is full, reaches a barrier or none is left. It
// returns the error of the source once all transactions before that error have been moved.
func (b *batcher) addTaken() error {
	f := b.prefetch
	for b.addLookahead(); len(f.taken) > 0 && b.barrier == nil && !b.isFull(); {
		r := f.taken[0]
		if r.err != nil {
			return r.err
		}
		if err := b.checkReplayable(&r.tx); err != nil {
			return err
		}
		if r.tx.Event != nil && b.lastBarrier.Less(r.tx.Position) {
			if err := b.copy.checkBarrier(r.tx.Event); err != nil {
				return err
			}
		}
		f.taken[0], f.taken = readResult{}, f.taken[1:]
		b.addTransaction(r.tx)
	}
	if len(f.taken) == 0 {
		f.taken = nil
	}
	return nil
}

func (b *batcher) isFull() bool {
	n := len(b.pending)
	return b.rows >= b.node.cfg.Limits.BatchRows || b.bytes >= maxBatchBytes || (n > 0 && b.pending[n-1].endsBatch())
}

// addLookahead adds the transaction that was read before the last sync point was passed, and lies beyond it. The transaction
// may lie beyond the next sync point too, and then becomes the lookahead again.
func (b *batcher) addLookahead() {
	for b.lookahead != nil && b.barrier == nil {
		tx := *b.lookahead
		b.lookahead = nil
		b.addTransaction(tx)
	}
}

// delay returns how long the batch may wait for more transactions.
func (b *batcher) delay() time.Duration {
	// The first batch after a copy ends it, even if it has no rows.
	if _, copying := b.activity.copyTime(b.node.elapsed()); b.rows > 0 || copying {
		return b.node.cfg.Limits.BatchDelay
	}
	return b.node.cfg.Limits.ProgressDelay
}

// addTransaction appends tx to the batch, unless a barrier blocks it or the sink already has it.
func (b *batcher) addTransaction(tx Transaction) {
	if b.detectBarrier(&tx) {
		return
	}
	if !tx.missingAt(b.sinkPos) {
		b.advancePosition(tx.Position)
		return
	}
	if tx.Copied {
		b.copy.start()
		b.copy.copied += tx.rowCount()
	}
	if n := len(b.pending); n > 0 && tx.hasNoWrites() && b.pending[n-1].hasNoWrites() {
		b.pending[n-1] = tx // coalesce consecutive progress-only transactions
		return
	}
	b.pending = append(b.pending, tx)
	b.rows += len(tx.Changes)
	if !tx.endsBatch() {
		b.bytes += tx.memory()
	}
}

func (b *batcher) build() Batch {
	if tx := &b.pending[0]; len(b.pending) == 1 { // avoid copying the rows of a single transaction, which may be a page of a table copy
		return Batch{Changes: tx.Changes, Resume: b.sinkPos.Max(tx.Position), Copy: tx.Copy, Raw: tx.Raw}
	}
	all := Batch{Changes: make([]Change, 0, b.rows), Resume: b.sinkPos}
	for i := range b.pending {
		tx := &b.pending[i]
		all.Changes, all.Resume, all.Copy = append(all.Changes, tx.Changes...), all.Resume.Max(tx.Position), tx.Copy
		all.Raw = tx.Raw
	}
	return all
}

// enumLabels binds the reader's EnumLabels to a sink call. It returns nil if the reader has none.
func (b *batcher) enumLabels(ctx context.Context) func() (map[string][]string, error) {
	r, ok := b.prefetch.reader.(TableReader)
	if !ok {
		return nil
	}
	return func() (map[string][]string, error) { return r.EnumLabels(ctx) }
}

// last returns the newest transaction of a batch that is not empty.
func (b *batcher) last() *Transaction { return &b.pending[len(b.pending)-1] }

// replace exchanges the batch for transactions without rows.
func (b *batcher) replace(pending []Transaction) { b.pending, b.rows, b.bytes = pending, 0, 0 }

// discard closes the reader, and forgets all that has been read but not written.
func (b *batcher) discard() {
	b.prefetch.close()
	b.replace(nil)
	b.prefetch, b.lookahead, b.barrier = nil, nil, nil
}

// dropWritten removes the transactions that the sink has from the batch, and returns the position that the worker has thus reached.
func (b *batcher) dropWritten() fsm.Position {
	kept := b.pending[:0]
	b.rows, b.bytes = 0, 0
	at := b.Position()
	for _, tx := range b.pending {
		if tx.missingAt(b.sinkPos) {
			kept = append(kept, tx)
			b.rows, b.bytes = b.rows+len(tx.Changes), b.bytes+tx.memory()
		} else {
			at = at.Max(tx.Position)
		}
	}
	b.pending = kept
	return at
}

// checkReplayable rejects a schema change that the worker has passed and the sink has lost since.
func (b *batcher) checkReplayable(tx *Transaction) error {
	if !b.checksReplays || tx.Event == nil || b.lastBarrier.Less(tx.Position) || !b.sinkPos.Less(tx.Position) {
		return nil
	}
	return SinkLostCommits(b.work.Changefeed, fmt.Sprintf("the schema change at %v cannot be replayed", tx.Position))
}

// detectBarrier blocks the worker if tx is a schema change, or lies beyond the next sync point. Sync points are not in the
// source's log: they are at fixed intervals of the position, and the first transaction beyond one reveals it. detectBarrier
// returns true if it has consumed tx or saved it as the lookahead.
//
// Every barrier after the ordered start position counts, even one before the sink's resume position, because the state machine
// may not have seen it yet.
func (b *batcher) detectBarrier(tx *Transaction) bool {
	work := b.work
	if at, ok := fsm.NextSyncPoint(work.SyncPointEvery, b.lastBarrier.Max(work.SyncPointAfter)); ok && at.Less(tx.Position) {
		b.lookahead = tx
		b.blockAt(&barrier{key: b.barrierKey(at), midTransaction: tx.FirstTS != 0 && tx.FirstTS <= at.TS})
		return true
	}
	if tx.Event == nil || !b.lastBarrier.Less(tx.Position) {
		return false
	}
	b.blockAt(&barrier{key: b.barrierKey(tx.Position), event: tx.Event, commitTimeMS: tx.CommitTimeMS})
	return true
}

// blockAt ends the batch at a barrier, with a resume position just before it.
func (b *batcher) blockAt(s *barrier) {
	b.barrier = s
	b.queueProgress(s.key.Before())
}

// queueProgress makes the next batch advance the sink's resume position at least to at.
func (b *batcher) queueProgress(at fsm.Position) {
	if n := len(b.pending); b.sinkPos.Less(at) && (n == 0 || b.pending[n-1].Position.Less(at)) {
		b.pending = append(b.pending, Transaction{Position: at})
	}
}

// passBarrier unblocks the worker.
func (b *batcher) passBarrier(key fsm.BarrierKey) {
	b.recordBarrier(BarrierStepPassed, key, 0, false)
	b.lastBarrier, b.barrier = key.At, nil
	b.advancePosition(key.At)
	b.queueProgress(key.At)
}
