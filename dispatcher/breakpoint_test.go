package dispatcher

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/weir-project/weir/fsm"
)

// moment is a point in a dispatcher's lifecycle at which a test can block it.
type moment uint8

const (
	atGate       moment = iota // ordered while the gate is closed, so startup has not begun
	beforeOpen                 // its sink is being looked up
	inOpen                     // its sink is being opened
	halfOpen                   // its writer exists, but Open has not returned
	inClaim                    // between the two lease checks of a claim
	beforeSource               // its source is being looked up
	inSource                   // its source is being opened
	running                    // everything is written, and it waits for more
	inWrite                    // between the two lease checks of a write
	inClose                    // its writer is being closed
	moments
)

func (m moment) String() string {
	return [...]string{
		"at the gate", "before open", "in open", "half open", "in claim", "before source", "in source", "running", "in write", "in close",
	}[m]
}

// breakpoint is the fake source and sink of one placement, and blocks it once at a given moment. It records violations:
// using a writer after Close or after its placement has ended, closing it twice, and writing outside the lease.
type breakpoint struct {
	id             fsm.DispatcherID
	epoch          fsm.Epoch
	at             moment
	ignoresContext bool             // ignore the context and block until released
	lease          func() time.Time // the deadline that follows from the leader's acks
	caught         chan struct{}
	free           chan struct{}

	mu             sync.Mutex
	held           bool // the breakpoint was hit
	over           bool // the incarnation has ended, so no call may begin
	sinkLookups    int  // how often its sink was looked up
	opens, closes  int  // of writers
	reads, readEnd int  // of readers
	resume         fsm.Position
	written        []uint64
	wrongs         []string
}

func newBreakpoint(id fsm.DispatcherID, e fsm.Epoch, at moment, ignoresContext bool, lease func() time.Time) *breakpoint {
	return &breakpoint{
		id: id, epoch: e, at: at, ignoresContext: ignoresContext, lease: lease, caught: make(chan struct{}), free: make(chan struct{}),
	}
}

func (s *breakpoint) String() string {
	return fmt.Sprintf("dispatcher held %v (ignores its context: %v)", s.at, s.ignoresContext)
}

// order returns the start order for this placement.
func (s *breakpoint) order() fsm.Order {
	o := startOrder(s.id, s.epoch)
	o.Work.Source = "snare:" + strconv.FormatUint(uint64(s.epoch), 10)
	o.Work.Sink = o.Work.Source
	return o
}

// hold blocks the first caller that reaches the breakpoint's moment.
func (s *breakpoint) hold(ctx context.Context, m moment) error {
	s.mu.Lock()
	mine := m == s.at && !s.held
	s.held = s.held || mine
	s.mu.Unlock()
	if !mine {
		return nil
	}
	close(s.caught)
	if s.ignoresContext || m == inClose || m == beforeOpen || m == beforeSource { // the last three have no context
		<-s.free
		return nil
	}
	select {
	case <-s.free:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (s *breakpoint) change(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *breakpoint) violation(format string, args ...any) {
	s.wrongs = append(s.wrongs, s.String()+": "+fmt.Sprintf(format, args...))
}

// effect records a side effect at the sink. s.mu must be held.
func (s *breakpoint) effect(what string) {
	if end := s.lease(); !time.Now().Before(end) {
		s.violation("%s took effect %v after the end of the lease", what, time.Since(end))
	}
	if s.over {
		s.violation("%s took effect after the end of the incarnation", what)
	}
}

// breakpoints maps URIs to breakpoints.
type breakpoints struct {
	mu  sync.Mutex
	all map[string]*breakpoint
}

func (f *breakpoints) set(s *breakpoint) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.all[strconv.FormatUint(uint64(s.epoch), 10)] = s
}

func (f *breakpoints) find(uri string) *breakpoint {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.all[strings.TrimPrefix(uri, "snare:")]
}

func (f *breakpoints) sink(uri string) (Sink, error) {
	s := f.find(uri)
	s.change(func() { s.sinkLookups++ })
	return breakpointSink{s}, s.hold(context.Background(), beforeOpen)
}

func (f *breakpoints) source(uri string) (Source, error) {
	s := f.find(uri)
	return breakpointSource{s}, s.hold(context.Background(), beforeSource)
}

type breakpointSink struct{ s *breakpoint }

func (breakpointSink) Properties() SinkProperties { return SinkProperties{Fenced: true} }

func (k breakpointSink) Open(ctx context.Context, _ SinkSpec) (SpanWriter, error) {
	if err := k.s.hold(ctx, inOpen); err != nil {
		return nil, err
	}
	k.s.change(func() { k.s.opens++ })
	w := &breakpointWriter{s: k.s}
	if err := k.s.hold(ctx, halfOpen); err != nil {
		_ = w.Close() // like a driver that cleans up after a failed open
		return nil, err
	}
	return w, nil
}

// breakpointWriter is guarded by its breakpoint's lock.
type breakpointWriter struct {
	s      *breakpoint
	closed bool
}

// use records the start of a call.
func (w *breakpointWriter) use(what string) {
	w.s.change(func() {
		if w.closed {
			w.s.violation("%s by a writer that is closed", what)
		}
		if w.s.over {
			w.s.violation("%s begun after the end of the incarnation", what)
		}
	})
}

func (w *breakpointWriter) Claim(ctx context.Context, _ Token, start fsm.Position, allow func() error) (at fsm.Position, err error) {
	w.use("claim")
	if err := w.twice(ctx, inClaim, allow); err != nil {
		return fsm.Position{}, err
	}
	w.s.change(func() {
		w.s.effect("claim")
		at = start.Max(w.s.resume)
	})
	return at, nil
}

func (w *breakpointWriter) Write(ctx context.Context, b Batch, allow func() error) error {
	w.use("write")
	if err := w.twice(ctx, inWrite, allow); err != nil {
		return err
	}
	w.s.change(func() {
		w.s.effect("write")
		w.s.resume = b.Resume
		w.s.written = append(w.s.written, b.Resume.TS)
	})
	return nil
}

// twice checks the lease before the statements and before the commit, and may block in between.
func (w *breakpointWriter) twice(ctx context.Context, m moment, allow func() error) error {
	if err := allow(); err != nil {
		return err
	}
	if err := w.s.hold(ctx, m); err != nil {
		return err
	}
	return allow()
}

func (*breakpointWriter) WriteDDL(context.Context, DDL, func() error) (bool, error) {
	panic("the source has no schema changes")
}

func (*breakpointWriter) Delete(context.Context, func() error) error { panic("nobody deletes") }

func (w *breakpointWriter) Close() error {
	_ = w.s.hold(context.Background(), inClose)
	w.s.change(func() {
		if w.closed {
			w.s.violation("a writer is closed twice")
		}
		w.closed = true
		w.s.closes++
	})
	return nil
}

type breakpointSource struct{ s *breakpoint }

func (k breakpointSource) Open(ctx context.Context, spec SourceSpec) (Reader, error) {
	if err := k.s.hold(ctx, inSource); err != nil {
		return nil, err
	}
	k.s.change(func() { k.s.reads++ })
	r := &breakpointReader{s: k.s}
	for _, t := range []Transaction{tx(10, 1), tx(20, 1)} {
		if spec.Start.Less(t.Position) {
			t.Changes = movedInto(spec.Span, t.Changes)
			r.left = append(r.left, t)
		}
	}
	return r, nil
}

type breakpointReader struct {
	s    *breakpoint
	left []Transaction
}

func (r *breakpointReader) Next(ctx context.Context) (Transaction, error) {
	if len(r.left) > 0 {
		t := r.left[0]
		r.left = r.left[1:]
		return t, nil
	}
	if err := r.s.hold(ctx, running); err != nil {
		return Transaction{}, err
	}
	<-ctx.Done()
	return Transaction{}, context.Cause(ctx)
}

func (r *breakpointReader) Close() error {
	r.s.change(func() { r.s.readEnd++ })
	return nil
}
