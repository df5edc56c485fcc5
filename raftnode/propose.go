package raftnode

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/logcodec"
)

// Limits of group commit.
const (
	// MaxEntryCommands is the maximum number of commands in an entry, excluding urgent ones.
	MaxEntryCommands = 256
	// MaxEntryBytes is the size at which batching stops. A single command may be larger.
	MaxEntryBytes = 64 << 10
	// MaxCommandBytes is the largest command other than a Goodbye.
	MaxCommandBytes = 512 << 10
	// A Goodbye lists all dispatchers of a node and cannot be split, because it ends the incarnation atomically.
	maxGoodbyeBytes = 8 << 20

	maxQueued       = 16384 // queue capacity, in commands
	entriesInFlight = 4
	fullBytes       = 8 << 10 // queued commands of this size are worth an entry of their own
	retryDelay      = 20 * time.Millisecond
	maxLinger       = 3 * time.Millisecond
	minLingerCalls  = 4 // a light load is never delayed
	levelRetries    = 3 // retries after a FEATURE_LEVEL rejection
)

// proposer implements group commit. A log entry costs a disk sync on every server and a network round trip, while one more
// command in an entry costs almost nothing. The proposer therefore puts as many commands into each entry as it can without
// leaving the log idle:
//
//  1. propose appends a call's commands to a queue, and waits.
//  2. run takes a batch from the queue as soon as no entry is in flight. While one is, commands accumulate, unless they are
//     urgent or enough to fill another entry (see ready).
//  3. dispatch stamps the batch with the leader's term and submits it to Raft as one entry.
//  4. One goroutine per entry waits for the verdicts, and complete delivers them to the callers.
//
// Under a light load a command is thus proposed at once, and batches grow with the load. A fixed batching interval would instead
// delay every command.
//
// Two invariants hold. A command is submitted only in the term in which it was queued, or in which it was queued again after a
// transient rejection. And a caller is told "not proposed" only if its command cannot be in the log: the proposer and a caller
// that gives up both have to claim the command first (see call).
type proposer struct {
	cfg *Config
	// apply submits an entry to Raft. It blocks until the main loop accepts the entry or the timeout expires.
	apply func(data []byte, timeout time.Duration) raft.ApplyFuture
	// leading returns the established leader term.
	leading func() (term uint64, ok bool)
	// committed is called when an entry proposed by this server has been applied.
	committed func()

	wake     chan struct{} // signals run; capacity 1
	routines group

	mu            sync.Mutex
	urgent, queue []*pending
	queuedBytes   int // in queue
	awaited       int // calls that the next entry waits for; see linger
	lingeringFor  *inFlightEntry
	closed        bool
	inFlight      map[*inFlightEntry]struct{}
}

// inFlightEntry is an entry that was submitted to Raft and has no result yet.
type inFlightEntry struct {
	since   clock.Reading
	batch   []*pending
	done    chan struct{}
	applied bool // valid once done is closed
}

func newProposer(cfg *Config) *proposer {
	return &proposer{cfg: cfg, wake: make(chan struct{}, 1), inFlight: make(map[*inFlightEntry]struct{})}
}

// propose queues commands and waits for their verdicts.
func (p *proposer) propose(ctx context.Context, urgent bool, proposals []fsm.Proposal) ([]fsm.Verdict, error) {
	if len(proposals) == 0 {
		return nil, nil
	}
	term, ok := p.leading()
	if !ok {
		return nil, classError(ClassNotLeader, "")
	}
	c, err := newCall(proposals, term)
	if err != nil {
		return nil, err
	}
	if err := p.enqueue(c, urgent); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, p.cfg.ProposeTimeout)
	defer cancel()
	select {
	case <-c.done:
		return c.result()
	case <-ctx.Done():
		return c.withdraw(ctx)
	}
}

func (p *proposer) enqueue(c *call, urgent bool) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.closed:
		return classError(ClassShuttingDown, "")
	case !urgent && len(p.queue)+len(c.items) > max(maxQueued, len(c.items)):
		return classError(ClassOverloaded, fmt.Sprintf("%d commands are waiting", len(p.queue)))
	}
	for i := range c.items {
		if urgent {
			p.urgent = append(p.urgent, &c.items[i])
		} else {
			p.push(&c.items[i])
		}
	}
	p.awaited = max(0, p.awaited-1)
	if p.ready() {
		p.notify()
	}
	return nil
}

// push appends to the queue. Requires p.mu.
func (p *proposer) push(item *pending) {
	p.queue = append(p.queue, item)
	p.queuedBytes += item.size
}

// notify wakes run.
func (p *proposer) notify() {
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// run batches commands until the context ends. It then closes the queue and fails the commands in it.
func (p *proposer) run(ctx context.Context) {
	defer p.close()
	for {
		select {
		case <-ctx.Done():
			return
		case <-p.wake:
		}
		for ctx.Err() == nil {
			batch, ok := p.take()
			if !ok {
				break
			}
			p.dispatch(ctx, batch)
		}
	}
}

func (p *proposer) close() {
	p.mu.Lock()
	p.closed = true
	left := slices.Concat(p.urgent, p.queue)
	p.urgent, p.queue = nil, nil
	p.mu.Unlock()
	for _, item := range left {
		item.call.fail(item, classError(ClassShuttingDown, ""))
	}
}

// ready reports whether the next entry is due. Requires p.mu.
func (p *proposer) ready() bool {
	if len(p.inFlight) == 0 && p.awaited == 0 {
		return len(p.urgent)+len(p.queue) > 0
	}
	return len(p.inFlight) < entriesInFlight && (len(p.urgent) > 0 || len(p.queue) >= MaxEntryCommands || p.queuedBytes >= fullBytes)
}

// take dequeues the next batch: all urgent commands, then as many others as fit. It skips withdrawn commands. ok is
// false if no entry is due.
func (p *proposer) take() (batch []*pending, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.ready() {
		return nil, false
	}
	for _, item := range p.urgent {
		if item.call.claim(item) {
			batch = append(batch, item)
		}
	}
	p.urgent = nil
	used, size, room := 0, 0, MaxEntryCommands
	for _, item := range p.queue {
		if room == 0 || (size > 0 && size+item.size > MaxEntryBytes) {
			break
		}
		used++
		p.queuedBytes -= item.size
		if !item.call.claim(item) {
			continue
		}
		batch = append(batch, item)
		size += item.size
		room--
	}
	p.queue = p.queue[used:]
	if len(p.queue) == 0 {
		p.queue = nil // release the backing array
	}
	return batch, true
}

// dispatch stamps a batch with the current term and submits it to Raft.
func (p *proposer) dispatch(ctx context.Context, batch []*pending) {
	term, ok := p.leading()
	batch = p.dropStaleTerm(batch, term, ok)
	if len(batch) == 0 {
		return
	}
	var prefix []fsm.Proposal
	if p.cfg.Prefix != nil {
		prefix = p.cfg.Prefix(term)
	}
	data, err := p.encode(prefix, batch, term)
	if err != nil {
		p.failAll(batch, classError(ClassTooLarge, err.Error()))
		return
	}
	p.cfg.Faults.proposed(term, len(batch))
	f := &inFlightEntry{since: p.cfg.Clock.Now(), batch: batch, done: make(chan struct{})}
	p.mu.Lock()
	p.inFlight[f] = struct{}{}
	p.mu.Unlock()
	future := p.apply(data, p.cfg.CommitTimeout/2)
	p.routines.Go(func() {
		verdicts, err := unwrap(future, len(prefix)+len(batch))
		if err == nil {
			verdicts = verdicts[len(prefix):]
		}
		p.complete(ctx, f, verdicts, err)
	})
}

// dropStaleTerm fails the commands that were queued in another term, because a leader's decisions are valid only in its
// term.
func (p *proposer) dropStaleTerm(batch []*pending, term uint64, leading bool) []*pending {
	kept := batch[:0]
	for _, item := range batch {
		if leading && item.term == term {
			kept = append(kept, item)
			continue
		}
		item.call.fail(item, classError(ClassNotLeader, "leadership changed while the command waited"))
	}
	return kept
}

func (p *proposer) encode(prefix []fsm.Proposal, batch []*pending, term uint64) ([]byte, error) {
	proposals := slices.Grow(prefix, len(batch))
	size := 0
	for _, item := range batch {
		proposals = append(proposals, item.proposal)
		size += item.size
	}
	for i := range proposals {
		proposals[i].Term = term
		if proposals[i].WallMS == 0 {
			proposals[i].WallMS = p.cfg.Wall()
		}
	}
	return logcodec.AppendEntry(make([]byte, 0, size+64), proposals)
}

func (p *proposer) failAll(batch []*pending, err *Error) {
	for _, item := range batch {
		item.call.fail(item, err)
	}
}

// complete delivers an entry's results to the callers, and retries commands whose rejection is transient.
func (p *proposer) complete(ctx context.Context, f *inFlightEntry, verdicts []fsm.Verdict, err *Error) {
	p.mu.Lock()
	delete(p.inFlight, f)
	if err == nil {
		p.linger(ctx, f)
	}
	p.mu.Unlock()
	f.applied = err == nil
	close(f.done)
	defer p.notify()
	if err != nil {
		p.failAll(f.batch, err)
		return
	}
	p.committed()
	var again []*pending
	for i, item := range f.batch {
		if p.mayRetry(item, verdicts[i]) {
			again = append(again, item)
			continue
		}
		item.call.deliver(item, verdicts[i])
	}
	if len(again) > 0 {
		p.routines.Go(func() { p.retry(ctx, again) })
	}
}

// linger delays the next entry briefly after the entry f has been applied. Requires p.mu.
//
// Busy clients send their next request as soon as they have a response. If the next entry left at once, it would miss all clients
// of f, and the clients would settle into two groups that take turns, each waiting for the other's commit. The proposer therefore
// waits until as many new calls have arrived as f had, but for no longer than maxLinger.
//
// Only calls with a request id count. The others carry the reports of nodes, which come in waves, and a barrier or a move is waiting for
// the entry after such a wave.
func (p *proposer) linger(ctx context.Context, f *inFlightEntry) {
	calls := 0
	for _, item := range f.batch {
		if item.slot == 0 && item.proposal.Request != "" {
			calls++
		}
	}
	if calls < minLingerCalls {
		return
	}
	p.awaited, p.lingeringFor = calls, f
	p.routines.Go(func() {
		_ = clock.Sleep(ctx, p.cfg.Timers, maxLinger) // at shutdown the queue is failed anyway
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.lingeringFor == f && p.awaited > 0 {
			p.awaited = 0
			p.notify()
		}
	})
}

func (p *proposer) mayRetry(item *pending, v fsm.Verdict) bool {
	switch {
	case v.Reason == fsm.StaleTerm:
		return true
	case v.Reason == fsm.FeatureLevel && item.retries < levelRetries:
		item.retries++
		return true
	default:
		return false
	}
}

// retry requeues rejected commands in the current leader term. If leadership is lost they fail as not proposed, since a
// transient rejection leaves no trace in the state.
func (p *proposer) retry(ctx context.Context, items []*pending) {
	stopped := clock.Sleep(ctx, p.cfg.Timers, retryDelay) != nil
	term, leading := p.leading()
	for _, item := range items {
		switch {
		case stopped:
			item.call.fail(item, classError(ClassShuttingDown, ""))
		case !leading || (item.termPinned && item.term != term):
			item.call.fail(item, classError(ClassNotLeader, "leadership changed while the command waited"))
		default:
			p.requeue(item, term)
		}
	}
}

func (p *proposer) requeue(item *pending, term uint64) {
	if !item.call.unclaim(item) {
		return
	}
	p.mu.Lock()
	closed := p.closed
	if !closed {
		item.term = term
		p.push(item)
	}
	p.mu.Unlock()
	if closed {
		item.call.fail(item, classError(ClassShuttingDown, ""))
		return
	}
	p.notify()
}

func (p *proposer) entriesInFlight() []*inFlightEntry {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Collect(maps.Keys(p.inFlight))
}

// oldestInFlight returns the age of the oldest entry in flight, or 0.
func (p *proposer) oldestInFlight(now clock.Reading) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	var age time.Duration
	for f := range p.inFlight {
		age = max(age, clock.MaxElapsed(f.since, now))
	}
	return age
}

// unwrap is the only reader of an ApplyFuture's response. The library returns a nil error even if the state machine
// rejected the entry, so checking the error alone would mistake that for success.
func unwrap(f raft.ApplyFuture, n int) ([]fsm.Verdict, *Error) {
	if err := f.Error(); err != nil {
		return nil, translate(err)
	}
	a, ok := f.Response().(applyResult)
	switch {
	case !ok:
		return nil, classError(ClassUnknownOutcome, "the state machine returned no result")
	case a.fault != nil:
		return nil, classError(ClassUnknownOutcome, a.fault.Error())
	case len(a.verdicts) != n:
		return nil, classError(ClassUnknownOutcome, fmt.Sprintf("the state machine returned %d verdicts for %d commands", len(a.verdicts), n))
	default:
		return a.verdicts, nil
	}
}
