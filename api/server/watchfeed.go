package server

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/weir-project/weir/fence/clock"
)

const (
	// feedPause groups the entries of a busy log, which bounds the responses per watcher and second.
	feedPause = 10 * time.Millisecond
	// feedLinger is how often the feed checks whether it has watchers. Until then a client that reconnects finds the buffer.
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
func (s *Server) addWatcher(ctx context.Context, log Log) (*watchBuffer, error) {
	w := &s.watches
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case s.stopping.Load():
		return nil, &Error{Kind: ShuttingDown}
	case w.watchers >= s.limits.Watchers:
		return nil, &Error{Kind: Overloaded, Text: fmt.Sprintf("this server has its limit of %d watchers; try another server", w.watchers)}
	}
	if w.buffer == nil {
		view, _, ok := s.replica.Local()
		if !ok {
			return nil, &Error{Kind: NotReady}
		}
		m := view.Meta()
		buffer, r := newWatchBuffer(s.limits.WatchBuffer, m.Index, uint64(m.Generation)), s.newReplayer(log, view, m.Index)
		w.buffer = buffer
		w.feeds.Go(func() {
			ctx, cancel := s.untilStopped(ctx)
			defer cancel()
			if err := s.feed(ctx, r, buffer); err != nil {
				w.detach()
				buffer.fail(s.watchError(err))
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
func (s *Server) feed(ctx context.Context, r *replayer, buffer *watchBuffer) error {
	linger := s.config.Timers.NewTicker(feedLinger)
	defer linger.Stop()
	for {
		changed := r.log.Changed()
		err := r.each(ctx, s.replica.AppliedIndex(), func(e *replayedEntry) bool {
			buffer.append(newChangeBatch(e), uint64(e.diff.After.Meta().Generation))
			return true
		})
		if err == nil {
			err = clock.Sleep(ctx, s.config.Timers, feedPause)
		}
		if err != nil {
			return err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-linger.C():
			if s.watches.detachIfIdle() {
				return nil
			}
		}
	}
}

// backfill extends the buffer back to index by replaying the log, as far as the buffer's limit allows. It finishes even if
// the client gives up, so that the client's next attempt is quick.
func (s *Server) backfill(ctx context.Context, log Log, buffer *watchBuffer, index uint64) error {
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
	ctx, cancel := s.untilStopped(ctx)
	defer cancel()
	view, err := s.stateAt(ctx, log, index)
	if err != nil {
		return err
	}
	var batches []*changeBatch
	err = s.newReplayer(log, view, index).each(ctx, through, func(e *replayedEntry) bool {
		if batch := newChangeBatch(e); len(batch.changes) > 0 {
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

// untilStopped returns a context that outlives ctx, and ends when the server begins to shut down.
func (s *Server) untilStopped(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	go func() {
		select {
		case <-s.stopped:
			cancel()
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}

// watchError converts an error of a replay into one that tells a watcher what to do.
func (s *Server) watchError(err error) error {
	switch e := asError(err); {
	case s.stopping.Load():
		return &Error{Kind: ShuttingDown}
	case e != nil && e.Kind == IndexTooOld:
		return &Error{Kind: WatchExpired, Have: e.Have, Want: e.Want, Err: err}
	default:
		return err
	}
}
