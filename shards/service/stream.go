package service

import (
	"context"
	"sync"
	"time"

	"github.com/weir-project/weir/fence/clock"
)

// streamWait is how long a stopping shard waits for a stream. Most that look like one are ordinary responses that are about to finish.
const streamWait = 50 * time.Millisecond

// stream is a part of a request whose length depends on the client. When its shard stops, the shard moves on without it, and after a
// grace period the stream is cut.
type stream struct {
	request *request

	mu    sync.Mutex
	grace time.Duration
	// cut interrupts blocked reads and writes. It is nil once the stream has ended, because the connection may then serve another request.
	cut func()
	// disarm cancels the next step.
	disarm func() bool
}

// openStream must be followed by a call of end.
func (r *request) openStream(grace time.Duration, cut func()) *stream {
	s, o := &stream{request: r, grace: grace, cut: cut}, r.ownership
	r.addStreams(1)
	o.dispatch.forwarder.meter.Streams.Add(1)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.disarm = context.AfterFunc(o.stopping, s.step(s.beginStop))
	return s
}

// LongPoll declares that the request of ctx waits for an event, and makes it a stream. Without that, a request that writes nothing
// would delay a move, and count as hanging.
func LongPoll(ctx context.Context) {
	if r := requestOf(ctx); r != nil && r.hasCaller && r.isAwaited() {
		context.AfterFunc(r, r.openStream(r.ownership.dispatch.forwarder.StreamGrace, func() {}).end)
		r.countMessage()
	}
}

// step makes f run under the lock, unless the stream has ended.
func (s *stream) step(f func()) func() {
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.cut != nil {
			f()
		}
	}
}

func (s *stream) beginStop() { s.disarm = clock.AfterFunc(streamWait, s.step(s.leaveShard)) }

func (s *stream) leaveShard() {
	s.request.outliveShard()
	s.request.release()
	s.disarm = clock.AfterFunc(s.grace-streamWait, s.step(s.close))
}

// close cuts first. A handler that returns because its context has ended would otherwise complete a truncated response.
func (s *stream) close() {
	s.request.cut.Store(true)
	s.cut()
	s.request.finish()
}

// end may be called for a nil stream, and more than once.
func (s *stream) end() {
	if s == nil {
		return
	}
	s.step(func() {
		s.cut = nil
		s.disarm()
		s.request.addStreams(-1)
		s.request.ownership.dispatch.forwarder.meter.Streams.Add(-1)
	})()
}

// bytesPerLoad is the part of a large body that counts as much load as a request.
const bytesPerLoad = 64 << 10

// countBytes adds n to the total of a body, and counts the load.
func (r *request) countBytes(total *int64, n int) {
	before := *total / bytesPerLoad
	*total += int64(n)
	r.ownership.shard.AddLoad(int(*total/bytesPerLoad - before))
}

// countMessage counts a message of a stream as load. The first also shows that the shard serves, because its client will end the stream.
func (r *request) countMessage() {
	r.ownership.shard.AddLoad(1)
	if !r.recorded.Load() {
		r.record("")
	}
}
