package watch

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

const (
	// feedPause groups the entries of a busy log, which bounds the responses per watcher and second.
	feedPause = 10 * time.Millisecond
	// feedLinger is how often the feed checks whether it still has watchers. The delay lets a client that reconnects find
	// the buffer still there.
	feedLinger = 10 * time.Second
)

// watchRegistry counts the watchers and owns the feed, the goroutine that fills their buffer.
type watchRegistry struct {
	mu       sync.Mutex
	watchers int
	buffer   *watchBuffer // nil while no feed runs
	feeds    sync.WaitGroup
}

// addWatcher returns the buffer, and starts a feed if none runs. After a success the caller must call removeWatcher.
func (e *Engine) addWatcher(ctx context.Context) (*watchBuffer, error) {
	w := &e.registry
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case e.host.Stopping():
		return nil, &apierror.Error{Kind: apierror.ShuttingDown}
	case w.watchers >= e.maxWatchers:
		return nil, &apierror.Error{
			Kind:     apierror.Overloaded,
			Text:     fmt.Sprintf("this server has its limit of %d watchers", w.watchers),
			NextStep: "try another server",
		}
	}
	if w.buffer == nil {
		view, _, ok := e.host.Local()
		if !ok {
			return nil, &apierror.Error{Kind: apierror.NotReady}
		}
		m := view.Meta()
		buffer, r := newWatchBuffer(e.bufferSize, m.Index, uint64(m.Generation)), e.newReplayer(view, m.Index)
		w.buffer = buffer
		w.feeds.Go(func() {
			ctx, cancel := e.host.UntilStopped(ctx)
			defer cancel()
			if err := e.feed(ctx, r, buffer); err != nil {
				w.detach()
				buffer.fail(e.watchError(err))
			}
		})
	}
	w.watchers++
	return w.buffer, nil
}

func (w *watchRegistry) removeWatcher() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.watchers--
}

func (w *watchRegistry) active() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.watchers > 0
}

// detach makes the next watcher start another feed.
func (w *watchRegistry) detach() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.buffer = nil
}

func (w *watchRegistry) detachIfIdle() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.watchers == 0 {
		w.buffer = nil
	}
	return w.watchers == 0
}

// wait returns once the feeds of a stopped server have exited.
func (w *watchRegistry) wait() {
	w.detach() // the lock orders this after any addWatcher that began before the shutdown
	w.feeds.Wait()
}

// feed follows the applied log until no watcher is left or an error occurs.
func (e *Engine) feed(ctx context.Context, r *replayer, buffer *watchBuffer) error {
	linger := e.host.Timers.NewTicker(feedLinger)
	defer linger.Stop()
	for {
		changed := r.log.Changed()
		err := r.each(ctx, e.host.AppliedIndex(), func(replayed *replayedEntry) bool {
			buffer.append(newChangeBatch(replayed), uint64(replayed.diff.After.Meta().Generation))
			return true
		})
		if err == nil {
			err = clock.Sleep(ctx, e.host.Timers, feedPause)
		}
		if err != nil {
			return err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-linger.C():
			if e.registry.detachIfIdle() {
				return nil
			}
		}
	}
}

// backfill extends the buffer back to index by replaying the log, as far as the buffer's limit allows. It finishes even if
// the client gives up, so that the client's next attempt is quick.
func (e *Engine) backfill(ctx context.Context, buffer *watchBuffer, index uint64) error {
	if through, _, _ := buffer.missing(index); through == index {
		return nil
	}
	select {
	case buffer.backfilling <- struct{}{}:
		defer func() { <-buffer.backfilling }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	through, room, fits := buffer.missing(index)
	if through == index || !fits {
		return nil
	}
	ctx, cancel := e.host.UntilStopped(ctx)
	defer cancel()
	view, err := e.StateAt(ctx, index)
	if err != nil {
		return err
	}
	var batches []*changeBatch
	err = e.newReplayer(view, index).each(ctx, through, func(replayed *replayedEntry) bool {
		if batch := newChangeBatch(replayed); len(batch.changes) > 0 {
			batches = append(batches, batch)
			if len(batches) > 1 { // the oldest batch does not count
				room -= batch.size
			}
		}
		return room >= 0
	})
	switch {
	case err != nil:
		return err
	case room < 0 && len(batches) > 0:
		buffer.refuse(index)
	default:
		buffer.prepend(index, through, batches)
	}
	return nil
}

// watchError converts an error of a replay into one that tells a watcher what to do.
func (e *Engine) watchError(err error) error {
	switch cause := apierror.As(err); {
	case e.host.Stopping():
		return &apierror.Error{Kind: apierror.ShuttingDown}
	case cause != nil && cause.Kind == apierror.IndexTooOld:
		return &apierror.Error{Kind: apierror.WatchExpired, Have: cause.Have, Want: cause.Want, Err: err}
	default:
		return err
	}
}
