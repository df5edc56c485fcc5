package raftnode

import (
	"context"
	"fmt"
	"sync"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/logcodec"
)

// pending is a command awaiting its verdict. call.mu guards stage; the goroutine that claimed the command owns the other
// fields.
type pending struct {
	call       *call
	slot       int // position in the call
	stage      stage
	proposal   fsm.Proposal
	size       int
	term       uint64 // the only term in which it may be proposed
	termPinned bool   // the caller chose the term
	retries    int
}

// stage is the progress of a pending command.
type stage uint8

const (
	stageQueued  stage = iota + 1 // not proposed
	stageClaimed                  // may have been proposed
	stageDone                     // has its verdict or its error
)

// call tracks the commands of one Propose call.
type call struct {
	items []pending
	done  chan struct{} // closed when every command has finished

	mu        sync.Mutex
	verdicts  []fsm.Verdict // zero for commands without one
	decided   int           // commands with a verdict
	remaining int           // unfinished commands
	err       *Error        // see recordError
}

func newCall(proposals []fsm.Proposal, term uint64) (*call, error) {
	c := &call{
		items: make([]pending, len(proposals)), verdicts: make([]fsm.Verdict, len(proposals)),
		remaining: len(proposals), done: make(chan struct{}),
	}
	for i, p := range proposals {
		size, limit := logcodec.Size(p), MaxCommandBytes
		if _, ok := p.Command.(*fsm.Goodbye); ok {
			limit = maxGoodbyeBytes
		}
		if size > limit {
			return nil, classError(ClassTooLarge, fmt.Sprintf("a command has %d bytes, the limit is %d", size, limit))
		}
		item := pending{call: c, slot: i, stage: stageQueued, proposal: p, size: size, term: term}
		if p.Term != 0 {
			item.term, item.termPinned = p.Term, true
		}
		c.items[i] = item
	}
	return c, nil
}

// claim marks a command as dequeued. It returns false if the caller has withdrawn the command.
func (c *call) claim(item *pending) bool { return c.step(item, stageQueued, stageClaimed) }

// unclaim marks a command as queued again, for a retry. It returns false if the caller has withdrawn the command.
func (c *call) unclaim(item *pending) bool { return c.step(item, stageClaimed, stageQueued) }

func (c *call) step(item *pending, from, to stage) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if item.stage != from {
		return false
	}
	item.stage = to
	return true
}

func (c *call) deliver(item *pending, v fsm.Verdict) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if item.stage == stageDone {
		return
	}
	c.verdicts[item.slot] = v
	c.decided++
	c.end(item)
}

func (c *call) fail(item *pending, err *Error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if item.stage == stageDone {
		return
	}
	c.recordError(err)
	c.end(item)
}

// recordError keeps the first error, except that an unknown outcome overrides "not proposed". Requires c.mu.
func (c *call) recordError(err *Error) {
	if c.err == nil || (err.Class.MaybeProposed() && !c.err.Class.MaybeProposed()) {
		c.err = err
	}
}

// end marks a command as finished. Requires c.mu.
func (c *call) end(item *pending) {
	item.stage = stageDone
	c.remaining--
	if c.remaining == 0 {
		close(c.done)
	}
}

// withdraw ends the call when its context has ended. Commands that are still queued will not be proposed, and fail as such.
// Commands that the proposer has claimed may be in the log, so their outcome is unknown.
func (c *call) withdraw(ctx context.Context) ([]fsm.Verdict, error) {
	c.mu.Lock()
	for i := range c.items {
		item := &c.items[i]
		switch item.stage {
		case stageQueued:
			c.recordError(contextError(ctx, ClassOverloaded, "the command timed out in the queue"))
			c.end(item)
		case stageClaimed:
			c.recordError(contextError(ctx, ClassUnknownOutcome, "timed out waiting for the entry to commit"))
			c.end(item)
		case stageDone:
		}
	}
	c.mu.Unlock()
	return c.result()
}

// result combines the outcomes of all commands. A partly proposed call has an unknown outcome as a whole; the verdicts show
// which commands were applied.
func (c *call) result() ([]fsm.Verdict, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.err == nil:
		return c.verdicts, nil
	case c.decided > 0 && !c.err.Class.MaybeProposed():
		e := *c.err
		e.Class = ClassUnknownOutcome
		e.Detail = fmt.Sprintf("%d of %d commands were decided, the others not proposed: %s", c.decided, len(c.items), c.err.Detail)
		return c.verdicts, &e
	case c.decided > 0:
		return c.verdicts, c.err
	default:
		return nil, c.err
	}
}
