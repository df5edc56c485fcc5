package replica

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/internal/base/advice"
)

// A server's lock timeout does not say who holds the lock, and a schema change repeats its attempts without ever returning an
// error. The server knows the holder only while a statement is waiting, and only another session can ask for it.
//
// Each pool therefore has a watcher, which runs while calls are in flight. If a call takes long, the watcher opens one
// connection and asks what blocks the call's sessions. It only reads, and no call ever waits for it.

const (
	// maxWatchInterval bounds the time between two looks at a long call. With a short lease the interval is shorter, so that
	// the watcher looks before the lock timeout.
	maxWatchInterval = 400 * time.Millisecond
	// evidenceLifetime is how long an observation counts. It bridges the pauses between a schema change's attempts.
	evidenceLifetime = 3 * time.Second
)

// lockWatcher finds out what the long calls of one pool are waiting for.
type lockWatcher struct {
	server   *Server
	timers   clock.Timers
	clock    clock.Clock
	interval time.Duration

	mu         sync.Mutex
	calls      map[*Link]*watchedCall
	stop       context.CancelFunc // ends the goroutine; nil if none is running
	latest     lockWait           // of any call
	progressed clock.Reading      // when any call last finished a chunk of rows
}

// watchedCall is a call in flight. The watcher's mutex guards it.
type watchedCall struct {
	began  clock.Reading
	queued bool // it waits for one of the pool's connections
	wait   lockWait
}

// lockWait is an unbroken series of observations of a blocked call. text describes the last one.
type lockWait struct {
	first, last clock.Reading
	text        advice.Message
}

func newLockWatcher(server *Server, cfg *SinkConfig) *lockWatcher {
	return &lockWatcher{
		server: server, timers: cfg.Timers, clock: clock.System(), interval: min(cfg.Lease/4, maxWatchInterval),
		calls: map[*Link]*watchedCall{},
	}
}

func (w *lockWatcher) since(at clock.Reading) time.Duration {
	return clock.MinElapsed(at, w.clock.Now())
}

func (w *lockWatcher) isRecent(at clock.Reading) bool {
	return at != (clock.Reading{}) && w.since(at) < evidenceLifetime
}

// enqueue records a call that waits for a connection.
func (w *lockWatcher) enqueue(l *Link) {
	w.mu.Lock()
	defer w.mu.Unlock()
	l.call = &watchedCall{began: w.clock.Now(), queued: true}
	w.calls[l] = l.call
}

// admit starts to watch the link's call.
func (w *lockWatcher) admit(l *Link) {
	w.mu.Lock()
	defer w.mu.Unlock()
	l.call.began, l.call.queued = w.clock.Now(), false
	if w.stop == nil {
		ctx, cancel := context.WithCancel(context.Background())
		w.stop = cancel
		go w.run(ctx)
	}
}

// finish records the end of the link's call.
func (w *lockWatcher) finish(l *Link) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.calls, l)
}

func (w *lockWatcher) noteProgress() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.progressed = w.clock.Now()
}

// close ends the goroutine without waiting for it, because an unresponsive server must not delay the Close of a writer.
func (w *lockWatcher) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.stop != nil {
		w.stop()
	}
}

// hold implements [dispatcher.HoldReporter] for a link. A queued call shares the fate of those that have the connections.
func (w *lockWatcher) hold(l *Link) (reason string, parts advice.Message, age time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch call := w.calls[l]; {
	case call == nil:
	case w.isRecent(call.wait.last):
		return ReasonBusy, call.wait.text, clock.MinElapsed(call.wait.first, call.wait.last)
	case call.queued && w.isRecent(w.latest.last):
		return ReasonBusy, w.latest.text, w.since(call.began)
	case call.queued && w.isRecent(w.progressed):
		return dispatcher.ReasonSinkSlow, advice.Sayf("other writes are using all connections to the sink"), w.since(call.began)
	}
	return "", advice.Message{}, 0
}

// lastBlocker describes what has blocked the link's latest call, if that is known.
func (w *lockWatcher) lastBlocker(l *Link) (_ advice.Message, known bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if l.call == nil || !w.isRecent(l.call.wait.last) {
		return advice.Message{}, false
	}
	return l.call.wait.text, true
}

func (w *lockWatcher) run(ctx context.Context) {
	observer := lockObserver{server: w.server}
	defer observer.close()
	var used clock.Reading
	for clock.Sleep(ctx, w.timers, w.interval) == nil {
		for l, call := range w.longCalls() {
			if blocker := observer.find(ctx, l.sessions()); blocker != nil {
				w.record(call, blocker.describe(w.server.Description))
			}
			used = w.clock.Now()
		}
		if !w.isRecent(used) {
			observer.close()
			w.stopIfIdle()
		}
	}
}

func (w *lockWatcher) longCalls() map[*Link]*watchedCall {
	w.mu.Lock()
	defer w.mu.Unlock()
	long := maps.Clone(w.calls)
	maps.DeleteFunc(long, func(_ *Link, call *watchedCall) bool { return call.queued || w.since(call.began) < w.interval })
	return long
}

func (w *lockWatcher) stopIfIdle() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.calls) == 0 && w.stop != nil {
		w.stop()
		w.stop = nil
	}
}

func (w *lockWatcher) record(call *watchedCall, text advice.Message) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := w.clock.Now()
	if !w.isRecent(call.wait.last) {
		call.wait.first = now
	}
	call.wait.last, call.wait.text = now, text
	w.latest = call.wait
}

// lockObserver is the watcher's connection, which is opened on demand.
type lockObserver struct {
	server  *Server
	session Session
}

// find returns the blocker of one of the sessions, or nil. It discards errors, because the watched call reports those that matter.
func (o *lockObserver) find(ctx context.Context, waiters []Session) *Blocker {
	if len(waiters) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, networkTimeout)
	defer cancel()
	if o.session == nil {
		session, err := o.server.Dial(ctx)
		if err != nil {
			return nil
		}
		o.session = session
	}
	for _, waiter := range waiters {
		blocker, err := o.session.Blocker(ctx, waiter)
		if err != nil {
			o.close()
			return nil
		}
		if blocker != nil {
			return blocker
		}
	}
	return nil
}

func (o *lockObserver) close() {
	if o.session != nil {
		_ = o.session.Close() // nothing was written
		o.session = nil
	}
}

// sessions returns the distinct sessions that the current call has used.
func (l *Link) sessions() (sessions []Session) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.used {
		if !slices.Contains(sessions, s.Session) {
			sessions = append(sessions, s.Session)
		}
	}
	return sessions
}

// ExplainHold implements [dispatcher.HoldReporter].
func (w *Writer) ExplainHold() (reason string, parts advice.Message, age time.Duration) {
	if w.cfg.Hold != nil {
		reason, parts, age = w.cfg.Hold()
	}
	if reason == "" && w.buildingKey.Load() {
		return dispatcher.ReasonSinkSlow, advice.Sayf("the sink is building the primary key of table %s", w.table), 0
	}
	return reason, parts, age
}
