package worker

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fence/clock"
)

// endedPollAfter is how long a handler has to return, or to poll again, after the error of a poll.
const endedPollAfter = 30 * time.Second

// endedPolls holds the polls that have failed and were not replaced. The error of a poll in a goroutine of its own is lost unless the
// handler waits for it.
type endedPolls struct {
	mu       sync.Mutex
	withdraw map[any][]context.CancelFunc // by their work

	// Progress is counted only once a poll has failed, so that the goroutines of a busy shard do not contend for the counter.
	hasFailed atomic.Bool
	progress  atomic.Uint64
}

func (e *endedPolls) noteProgress() {
	if e.hasFailed.Load() {
		e.progress.Add(1)
	}
}

// BeginPoll replaces only one failed poll of the same work, because a handler may run several. Any comparable value can identify the work.
func (s *Shard) BeginPoll(work any) {
	s.polls.mu.Lock()
	defer s.polls.mu.Unlock()
	if failed := s.polls.withdraw[work]; len(failed) > 0 {
		failed[len(failed)-1]()
		s.polls.withdraw[work] = failed[:len(failed)-1]
	}
}

// FailPoll reports the shard unless the work begins again. It must be called on the poll's goroutine.
func (s *Shard) FailPoll(work any, err error) {
	detail := fmt.Sprintf("a poll has ended with this error, and was not started again: %v", err)
	ctx, withdraw := context.WithCancel(s.lasting) //nolint:gosec // BeginPoll cancels it, or else the end of the shard
	s.polls.mu.Lock()
	defer s.polls.mu.Unlock()
	if s.polls.withdraw == nil {
		s.polls.withdraw = make(map[any][]context.CancelFunc)
	}
	s.polls.withdraw[work] = append(s.polls.withdraw[work], withdraw)
	s.polls.hasFailed.Store(true)
	p := &endedPoll{shard: s, detail: detail, since: s.worker.Node.Elapsed(), progress: s.polls.progress.Load(), inHandler: inHandler()}
	go p.report(ctx)
}

type endedPoll struct {
	shard     *Shard
	detail    string
	since     time.Duration
	progress  uint64
	inHandler bool
}

// report shows a stall until the shard does other work, and then a warning. A handler that works after it has received the error
// itself has dealt with it.
func (p *endedPoll) report(ctx context.Context) {
	s := p.shard
	defer s.ClearStall(p)
	for wait := endedPollAfter; clock.Sleep(ctx, s.worker.Timers, wait) == nil; wait = time.Second {
		reason := reasonStuck
		if s.polls.progress.Load() != p.progress {
			if p.inHandler {
				return
			}
			reason = session.ReasonErrorsCaught
		}
		s.SetStall(p, reason, p.detail, p.since)
	}
}

// inHandler reports whether the current goroutine is the one on which a handler was called. Contexts cannot tell, because they are shared.
func inHandler() bool {
	var callers [128]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(1, callers[:])])
	for more := true; more; {
		var frame runtime.Frame
		frame, more = frames.Next()
		if strings.HasSuffix(frame.Function, "/shards/internal/worker.(*runner).handle") {
			return true
		}
	}
	return false
}
