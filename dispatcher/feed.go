package dispatcher

import (
	"context"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/fsm"
)

// feedDepth is how many transactions are read ahead.
const feedDepth = 16

// delivered is one answer of a reader.
type delivered struct {
	tx  Transaction
	err error
}

// feed reads ahead of the worker, so that waiting for the source does not hold back what has been read.
type feed struct {
	out    chan delivered
	cancel context.CancelFunc
	done   sync.WaitGroup
	reader Reader

	// For the trigger's checkUnclaimed.
	watermarks chan fsm.Position // holds the newest one
	unclaimed  map[TableName]fsm.Position
}

// startFeed delivers replay, then reads until the context ends or the reader returns an error, which is the last thing
// delivered. A reader that can release its source's log is told the positions that come through released.
func startFeed(ctx context.Context, replay []Transaction, reader Reader, released <-chan fsm.Position, log hclog.Logger) *feed {
	ctx, cancel := context.WithCancel(ctx)
	f := &feed{out: make(chan delivered, feedDepth), cancel: cancel, reader: reader, watermarks: make(chan fsm.Position, 1)}
	f.done.Go(func() { f.read(ctx, replay) })
	f.done.Go(func() { f.release(ctx, released, log) })
	return f
}

func (f *feed) read(ctx context.Context, replay []Transaction) {
	for _, tx := range replay {
		select {
		case f.out <- delivered{tx: tx}:
		case <-ctx.Done():
			return
		}
	}
	for {
		tx, err := f.reader.Next(ctx)
		select {
		case f.out <- delivered{tx, err}:
		case <-ctx.Done():
			return
		}
		if err != nil {
			return
		}
	}
}

func (f *feed) release(ctx context.Context, released <-chan fsm.Position, log hclog.Logger) {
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
				log.Warn("the source keeps more of its log than needed", "watermark", at.String(), "error", err)
			}
		}
	}
}

// close returns when the reader has been closed.
func (f *feed) close() {
	f.cancel()
	f.done.Wait()
	_ = f.reader.Close()
}
