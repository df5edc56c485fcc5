package wal2json

import (
	"context"
	"os"
	"sync"
	"time"
)

// poller lets the readers of a followed file share one ticker. Whichever reader receives a tick examines the file, and wakes
// the others only if it has changed, so an idle file costs the same for any number of readers.
type poller struct {
	path    string
	ticks   <-chan time.Time
	stop    func()
	readers int // guarded by pollers.mu

	mu      sync.Mutex
	last    os.FileInfo   // nil forces a change
	changed chan struct{} // closed and replaced at each change
}

// pollers holds the poller of each followed file.
type pollers struct {
	mu     sync.Mutex
	byPath map[string]*poller
}

// subscription is one reader's use of a poller.
type subscription struct {
	*poller
	// next is closed when the poller sees the file change. The reader takes this channel before it reads, so it is also woken
	// by a change that happens between the end of that read and its call of wait.
	next  <-chan struct{}
	close func()
}

func (ps *pollers) subscribe(path string, start func() (<-chan time.Time, func())) *subscription {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	p := ps.byPath[path]
	if p == nil {
		p = &poller{path: path, changed: make(chan struct{})}
		p.ticks, p.stop = start()
		ps.byPath[path] = p
	}
	p.readers++
	return &subscription{poller: p, next: p.nextChange(), close: sync.OnceFunc(func() {
		ps.mu.Lock()
		defer ps.mu.Unlock()
		p.readers--
		if p.readers == 0 {
			p.stop()
			delete(ps.byPath, path)
		}
	})}
}

// wait returns when the file may have changed.
func (s *subscription) wait(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-s.next:
	case <-s.ticks:
		s.poll()
	}
	s.next = s.nextChange()
	return nil
}

func (p *poller) nextChange() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.changed
}

// wakeAtNextTick makes the next poll count as a change.
func (p *poller) wakeAtNextTick() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.last = nil
}

func (p *poller) poll() {
	p.mu.Lock()
	defer p.mu.Unlock()
	now, _ := os.Stat(p.path) // after an error, each reader finds the cause itself
	if !os.SameFile(p.last, now) || now.Size() != p.last.Size() || !now.ModTime().Equal(p.last.ModTime()) {
		close(p.changed)
		p.changed = make(chan struct{})
	}
	p.last = now
}
