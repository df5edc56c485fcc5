package dispatcher

import (
	"context"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/fsm"
)

// prefetcher reads the source in the background, so that the worker can flush a batch while Next blocks.
type prefetcher struct {
	queue  *readQueue
	taken  []readResult // from queue, and not yet in a batch
	cancel context.CancelFunc
	done   sync.WaitGroup
	reader Reader

	// Only a trigger uses these, for checkUnclaimed. watermarks holds the newest watermark from the leader, and unclaimed is
	// History.Unclaimed.
	watermarks chan fsm.Position // holds the newest one
	unclaimed  map[TableName]fsm.Position
}

// startPrefetcher delivers replay, then reads until ctx is done or the reader fails. An error is the last result. Positions
// received from released are passed to the reader if it is a Releaser.
func startPrefetcher(
	ctx context.Context, work *fsm.Work, replay []Transaction, reader Reader, queue *readQueue, released <-chan fsm.Position, log hclog.Logger,
) *prefetcher {
	ctx, cancel := context.WithCancel(ctx)
	f := &prefetcher{queue: queue, cancel: cancel, reader: reader, watermarks: make(chan fsm.Position, 1)}
	f.done.Go(func() { f.read(ctx, work, replay) })
	f.done.Go(func() { f.release(ctx, released, log) })
	return f
}

func (f *prefetcher) read(ctx context.Context, work *fsm.Work, replay []Transaction) {
	for _, tx := range replay {
		if !f.queue.put(ctx, readResult{tx: tx}) {
			return
		}
	}
	for {
		tx, err := f.reader.Next(ctx)
		if err == nil {
			err = confine(&tx, work)
		}
		if !f.queue.put(ctx, readResult{tx: tx, err: err}) || err != nil {
			return
		}
	}
}

func (f *prefetcher) release(ctx context.Context, released <-chan fsm.Position, log hclog.Logger) {
	for {
		select {
		case <-ctx.Done():
			return
		case at := <-released:
			select {
			case <-f.watermarks:
			default:
			}
			f.watermarks <- at
			r, ok := f.reader.(Releaser)
			if !ok {
				continue
			}
			if err := r.Release(ctx, at); err != nil && ctx.Err() == nil {
				log.Warn("failed to release the source's log", "watermark", at.String(), "error", err)
			}
		}
	}
}

// close waits for the goroutines to exit and closes the reader.
func (f *prefetcher) close() {
	f.cancel()
	f.done.Wait()
	f.queue.take()
	f.queue.release()
	_ = f.reader.Close()
}
