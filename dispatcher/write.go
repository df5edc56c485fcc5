package dispatcher

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/weir-project/weir/fence/clock"
)

// This file has a worker's main loop. Each step fills a batch from the source, writes it, and then waits at the barrier that
// has ended the batch, if there is one. The source is read ahead in the background (prefetch.go), so a batch normally holds
// what has arrived during the previous write.

// replicator is the main loop.
type replicator struct {
	*assignment
	sink     *sinkConn
	copy     *spanCopy
	batch    *batcher
	loss     *lossWatch
	source   *sourceConn
	claims   *claimer
	barriers *barrierPassage

	splits splitFinder
}

// loop replicates batches until the worker is stopped or fails.
func (r *replicator) loop(hard, soft context.Context) *exitStatus {
	if end := r.claims.awaitIdentity(hard, soft); end != nil {
		return end
	}
	if r.sink.replica != nil {
		r.loss.timer = r.node.cfg.Timers.NewTimer(probeEvery)
		defer r.loss.timer.Stop()
	}
	for {
		r.loss.trustIfReplayed()
		end := r.step(hard, soft)
		if end != nil && end.fatal && end.ofTable && r.copy.tracker != nil && !r.work.Trigger {
			end = r.skip(hard, soft, NewStopError(end.reason, end.parts))
		}
		if end != nil {
			r.copy.explainCopyNeeded(end)
			return end
		}
	}
}

// step replicates one batch, and waits at the barrier that ends it, if any.
func (r *replicator) step(hard, soft context.Context) *exitStatus {
	if end := r.requestSwap(hard, soft); end != nil {
		return end
	}
	from := r.batch.prefetch
	end, readErr := r.fillBatch(hard, soft)
	if end == nil && len(r.batch.pending) > 0 {
		end = r.flush(hard, soft)
	}
	if end != nil || r.batch.prefetch != from { // a new prefetcher means that the source was reopened
		return end
	}
	switch {
	case r.batch.barrier != nil:
		r.activity.wait(r.node.elapsed())
		end = r.barriers.waitAtBarrier(hard, soft)
		if end == nil {
			r.activity.done(r.node.elapsed())
		}
		return end
	case readErr != nil:
		return r.sourceEnded(hard, soft, readErr)
	default:
		return nil
	}
}

// fillBatch reads until the batch is full, reaches a barrier, or its delay expires. Without a delay, the batch is what has
// been read during the previous write. An error from the source, including io.EOF, also ends the batch and is returned as
// readErr.
func (r *replicator) fillBatch(hard, soft context.Context) (end *exitStatus, readErr error) {
	var (
		timer clock.Timer
		full  <-chan time.Time
		rows  bool // the timer runs with BatchDelay, not ProgressDelay
	)
	for {
		if err := r.batch.addTaken(); err != nil || r.batch.barrier != nil || r.batch.isFull() || (r.batch.rows > 0 && r.batch.delay() == 0) {
			return nil, err
		}
		switch {
		case len(r.batch.pending) == 0:
		case timer == nil:
			timer = r.node.cfg.Timers.NewTimer(r.batch.delay())
			defer timer.Stop()
			full, rows = timer.C(), r.batch.rows > 0
		case !rows && r.batch.rows > 0:
			timer.Reset(r.batch.delay())
			rows = true
		}
		r.batch.prefetch.queue.release()
		select {
		case <-soft.Done():
			return stopped(), nil
		case <-r.batch.prefetch.queue.filled:
			r.batch.prefetch.taken = r.batch.prefetch.queue.take()
			r.batch.pending = slices.Grow(r.batch.pending, len(r.batch.prefetch.taken))
		case at := <-r.batch.prefetch.watermarks:
			if end := r.checkUnclaimed(soft, at); end != nil {
				return end, nil
			}
		case <-r.copy.staging.recheck(r.node.cfg.Timers):
			r.copy.staging.timer.Reset(swapCheckPeriod)
			r.copy.staging.due = true
			return nil, nil
		case <-r.loss.due():
			if len(r.batch.pending) == 0 {
				return r.claims.probeIfIdle(hard, soft), nil
			}
			r.loss.timer.Reset(probeEvery)
		case <-full:
			if rows || !r.yieldsToStarts() {
				return nil, nil
			}
			timer.Reset(r.batch.delay())
		}
	}
}

// flush writes the pending transactions and records the activity.
func (r *replicator) flush(hard, soft context.Context) *exitStatus {
	n, from, copying := r.node, r.batch.prefetch, r.batch.last().Copied
	r.activity.write(n.elapsed(), n.cfg.Wall(), r.batch.pending)
	if end := r.write(hard, soft); end != nil {
		return end
	}
	r.activity.done(n.elapsed())
	// The first batch without copied rows ends a copy, unless the write has reopened the source, which may have begun a new one.
	if !copying && r.batch.prefetch == from {
		r.copy.finish()
	}
	return nil
}

// write writes the pending transactions. It claims the span again after every lease lapse or sink error.
func (r *replicator) write(hard, soft context.Context) *exitStatus {
	for len(r.batch.pending) > 0 {
		if soft.Err() != nil {
			return stopped()
		}
		if !r.sink.hasClaim() {
			if end := r.claims.claim(hard, soft); end != nil {
				return end
			}
			continue
		}
		if err := r.sink.awaitEffect(soft); err != nil {
			return stopped()
		}
		batch, streamed := r.batch.build(), 0
		if r.batch.sinkPos.Less(r.batch.lastChange) {
			batch.SchemaChange = r.batch.lastChange
		}
		c := r.sink.call(hard, SinkCall{Kind: CallWrite, Resume: batch.Resume, Rows: len(batch.Changes) + batch.Raw.rowCount()},
			func(ctx context.Context, a *attempt) error {
				batch.More = r.batch.last().stream(ctx, &streamed)
				batch.EnumLabels = r.batch.enumLabels(ctx)
				return r.send(ctx, batch, a.allow)
			})
		if c.result == resultDone {
			r.markWritten(batch, streamed)
			continue
		}
		if c.result == resultRetry && errors.Is(c.err, ErrBinaryPage) {
			r.sink.opening = 0 // the next claim reopens the source
			continue
		}
		if end := r.sink.handleFailure(soft, CallWrite, c); end != nil {
			// A write touches one table, so its failure leaves the others alone, unless the whole sink is the wrong database.
			end.ofTable = end.reason != ReasonSinkIsSource
			return end
		}
	}
	return nil
}

// send gives the batch to the writer, in the form that the writer takes.
func (r *replicator) send(ctx context.Context, b Batch, allow func() error) error {
	if r.copy.plain == nil {
		return r.sink.writer.Write(ctx, b, allow)
	}
	plain, err := r.copy.plainBatch(b)
	if err != nil {
		return err
	}
	if err := r.source.noteLaterRows(ctx, &plain, b.Copy); err != nil {
		return err
	}
	return r.sink.writer.Write(ctx, plain, allow)
}

func (r *replicator) markWritten(b Batch, streamed int) {
	// The worker's position becomes that of the batch, and not b.Resume. After a restore the sink can be further ahead, with
	// barriers in between that have yet to be reported.
	at := r.batch.last().Position
	r.batch.replace(nil)
	r.sink.failures, r.batch.sinkPos = 0, b.Resume
	r.loss.wrote = true
	r.copy.staging.due = r.copy.staging.due || (b.Copy != nil && b.Copy.Done)
	r.activity.accepted()
	rows := uint64(len(b.Changes) + b.Raw.rowCount() + streamed)
	r.node.countWrite(r.work.Changefeed, rows, uint64(streamed))
	r.splits.observeWrite(r.sink.replica, r.node.elapsed(), b.Changes)
	r.updateStatus(func(s *WorkerStatus) {
		s.Position, s.LastError, s.Idle = at, "", false
		s.Rows += rows
		if b.Copy != nil {
			s.CopiedRows, s.CopyTotal = b.Copy.Gap.Rows, b.Copy.Total
		}
	})
}

// sourceEnded handles a read error once the preceding transactions are written. At io.EOF the dispatcher stays idle. Any
// other error ends it.
func (r *replicator) sourceEnded(hard, soft context.Context, err error) *exitStatus {
	switch {
	case soft.Err() != nil:
		return stopped()
	case errors.Is(err, io.EOF):
		r.copy.finish()
		r.updateStatus(func(s *WorkerStatus) { s.Idle = true })
		return r.stayIdle(hard, soft)
	default:
		end := exitStatusOf(fmt.Errorf("read source %s after %v: %w", r.work.Source, r.Position(), err), ReasonSource)
		_, end.ofTable = errors.AsType[*TableError](err)
		return end
	}
}

// stayIdle waits at the end of a finite source. It returns nil if the sink has lost writes and the source was reopened.
func (r *replicator) stayIdle(hard, soft context.Context) *exitStatus {
	r.loss.trustIfReplayed()
	for from := r.batch.prefetch; r.batch.prefetch == from; {
		var end *exitStatus
		select {
		case <-soft.Done():
			return stopped()
		case at := <-r.batch.prefetch.watermarks:
			end = r.checkUnclaimed(soft, at)
		case <-r.loss.due():
			end = r.claims.probeIfIdle(hard, soft)
		}
		if end != nil {
			return end
		}
	}
	return nil
}
