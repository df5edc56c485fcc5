package leader

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/testing/memlog"
)

var (
	errNotProposed = errors.New("not proposed")
	errUnknown     = errors.New("outcome unknown")
)

// hooks inject faults into proposals and quorum checks. Those for proposals are called with the first proposal of an entry.
type hooks struct {
	delay  func(fsm.Proposal) time.Duration       // before the entry is applied
	reject func(fsm.Proposal) error               // instead of applying it
	answer func(fsm.Proposal) (fsm.Verdict, bool) // instead of applying it
	before func(fsm.Proposal)                     // just before applying, to insert other entries
	lose   func(fsm.Proposal) error               // after applying, to drop the response
	// confirm runs before a quorum check, which fails with its error.
	confirm func(context.Context) error
	// restamp violates the Proposer contract by appending late proposals under the current term.
	restamp bool
}

// fakeLog injects delays and losses into an in-memory log.
type fakeLog struct {
	*memlog.Log

	clk clock.Clock
	// viewDelay is the time.Duration for which View waits with its result, like a caller that is preempted.
	viewDelay atomic.Int64

	mu     sync.Mutex
	frozen *fsm.View // what View shows instead of the state
	hooks
}

func newFakeLog(clk clock.Clock) *fakeLog {
	l := &fakeLog{Log: memlog.New(clk), clk: clk}
	l.BeginTerm("s1")
	l.Do(&fsm.BeginGeneration{Generation: 7, Cluster: "test", Why: fsm.GenerationBootstrap})
	l.Do(&fsm.AnnounceServer{Server: "s1", HighestLevel: fsm.HighestLevel})
	l.Do(&fsm.SetFeatureLevel{Level: fsm.HighestLevel})
	return l
}

func (l *fakeLog) View() *fsm.View {
	defer time.Sleep(time.Duration(l.viewDelay.Load()))
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.frozen != nil {
		return l.frozen
	}
	return l.Log.View()
}

// freeze pins the view, as on a server that has stopped applying.
func (l *fakeLog) freeze() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.frozen = l.Log.View()
}

// thaw ends a freeze, and wakes the leader as the delayed entries would.
func (l *fakeLog) thaw() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.frozen = nil
	l.Wake()
}

// hook sets hooks.
func (l *fakeLog) hook(h hooks) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.hooks = h
}

func (l *fakeLog) hooked() hooks {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.hooks
}

func (l *fakeLog) Confirm(ctx context.Context, term uint64) error {
	if confirm := l.hooked().confirm; confirm != nil {
		if err := confirm(ctx); err != nil {
			return err
		}
	}
	return l.Log.Confirm(ctx, term)
}

func (l *fakeLog) ProposeTick(ctx context.Context, p ...fsm.Proposal) ([]fsm.Verdict, error) {
	return l.Propose(ctx, p...)
}

func (l *fakeLog) Propose(ctx context.Context, proposals ...fsm.Proposal) ([]fsm.Verdict, error) {
	h := l.hooked()
	first := proposals[0]
	if h.delay != nil {
		if err := clock.Sleep(ctx, clock.SystemTimers{}, h.delay(first)); err != nil {
			return nil, err
		}
	}
	if h.reject != nil {
		if err := h.reject(first); err != nil {
			return nil, err
		}
	}
	if h.answer != nil {
		if v, ok := h.answer(first); ok {
			return slices.Repeat([]fsm.Verdict{v}, len(proposals)), nil
		}
	}
	if h.before != nil {
		h.before(first)
	}
	var verdicts []fsm.Verdict
	if h.restamp {
		verdicts = l.Commit(proposals...)
	} else {
		verdicts, _ = l.Log.Propose(ctx, proposals...) // it cannot fail
	}
	if h.lose != nil {
		if err := h.lose(first); err != nil {
			return nil, err
		}
	}
	return verdicts, nil
}

// of returns the applied commands of one type, with the index of their entries.
func of[C fsm.Command](l *fakeLog) (out []C, at []uint64) {
	for _, e := range l.Entries() {
		for _, p := range e.Proposals {
			if c, ok := p.Command.(C); ok {
				out, at = append(out, c), append(at, e.Index)
			}
		}
	}
	return out, at
}

// names returns the incarnations in a tick.
func names(t *fsm.Tick) []fsm.Incarnation {
	var out []fsm.Incarnation
	for i := range len(t.Bits) * 8 {
		if t.Bits[i/8]>>(i%8)&1 == 1 {
			out = append(out, t.Base+fsm.Incarnation(i))
		}
	}
	return out
}
