package programrun

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// The clients of barriers.
const (
	requestClient = "a requested barrier"
	streamClient  = "a barrier in the stream"
	namedClient   = "a requested checkpoint"
	// The leader opens checkpoints, so the harness only waits for their commits.
	checkpointClient = "a checkpoint"
)

// ending has the span from a barrier's first request until its client has seen its end.
type ending struct {
	checker.Ending
	span
	inStream, isCheckpoint bool
}

// requestBarriers is a client that requests regular barriers.
func (r *run) requestBarriers(ctx context.Context) {
	for number := 1; r.program.Has("requests") && r.pauseClient(ctx, 2*time.Second); number++ {
		name, from := fmt.Sprintf("request-%d", number), r.expectBarrier(requestClient)
		b := r.request(ctx, r.client.RequestBarrier, name)
		if isVoid(b) && r.program.Has("retries") {
			b = r.request(ctx, r.client.RequestBarrier, name)
		}
		r.noteEnding(requestClient, b, from)
	}
}

// requestCheckpoints competes with the interval, and with the other clients.
func (r *run) requestCheckpoints(ctx context.Context) {
	for number := 1; r.program.Has("by-name") && r.pauseClient(ctx, 3*time.Second); number++ {
		name, from := fmt.Sprintf("checkpoint-%d", number), r.expectBarrier(namedClient)
		r.noteEnding(namedClient, r.request(ctx, r.client.RequestCheckpoint, name), from)
	}
}

// request returns nil for a rejection. In a program with two such clients, each waits for the other's barrier.
func (r *run) request(ctx context.Context, call func(context.Context, string, string) (*weirv1.GroupBarrier, error), name string) *weirv1.GroupBarrier {
	for {
		b, err := call(ctx, group, name)
		if client.Reason(err) != "BARRIER_OPEN" || !r.program.Has("by-name") {
			return b
		}
		sleep.For(ctx, 100*time.Millisecond)
	}
}

// followStream puts a barrier into the log, and waits until that has completed before it adds the next.
func (r *run) followStream(ctx context.Context) {
	for number := 1; r.program.Has("stream") && r.pauseClient(ctx, 4*time.Second); number++ {
		name, from := fmt.Sprintf("stream-%d", number), r.expectBarrier(streamClient)
		r.locked(func() { r.appendEvent(-1, name) })
		var b *weirv1.GroupBarrier
		for ; ctx.Err() == nil && !isCompleted(b); sleep.For(ctx, 100*time.Millisecond) {
			if b, _ = r.client.WaitBarrier(ctx, group, name); isVoid(b) && r.program.Has("retries") {
				b, _ = r.client.RequestBarrier(ctx, group, name)
			}
		}
		if isCompleted(b) {
			r.noteEnding(streamClient, b, from)
		}
	}
}

// pauseClient reports whether another barrier is to follow.
func (r *run) pauseClient(ctx context.Context, pause time.Duration) bool {
	r.locked(func() {
		if !r.hurry {
			return
		}
		// Actions without a pause leave the shards no time. A batch of events just grows, but each period needs a transaction.
		if pause = 5 * time.Millisecond; r.program.Has("every") && r.program.Has("action", "deploy-action") {
			pause = 400 * time.Millisecond
		}
	})
	sleep.For(ctx, pause-upTo(pause/2))
	r.mu.Lock()
	defer r.mu.Unlock()
	return ctx.Err() == nil && !r.ended
}

// expectBarrier keeps the time of an earlier attempt, so that a client whose barriers all fail becomes overdue.
func (r *run) expectBarrier(who string) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, waits := r.barrierDue[who]; !waits || r.canceling {
		r.barrierDue[who] = r.now()
	}
	return r.now()
}

func isCompleted(b *weirv1.GroupBarrier) bool {
	return b.GetState() == weirv1.GroupBarrierState_GROUP_BARRIER_STATE_COMPLETED
}

// isVoid reports whether the barrier was canceled before its action began.
func isVoid(b *weirv1.GroupBarrier) bool {
	return b.GetState() == weirv1.GroupBarrierState_GROUP_BARRIER_STATE_CANCELED && !b.GetBegun()
}

// noteEnding ignores a barrier that was rejected, or whose outcome is unknown.
func (r *run) noteEnding(who string, b *weirv1.GroupBarrier, from time.Duration) {
	if !isCompleted(b) && !isVoid(b) {
		return
	}
	var values []string
	for _, a := range b.GetArrivals() {
		values = append(values, fmt.Sprintf("%s/%d=%s", a.GetShard(), a.GetCount(), a.GetValue()))
	}
	r.log.Printf("barrier %s is %v after %d ms %s", b.GetName(), b.GetState(), b.GetOpenMs(), b.GetCancelCause())
	r.locked(func() {
		outcome := checker.Ending{Barrier: b.GetName(), Completed: isCompleted(b), Values: strings.Join(values, " ")}
		r.endings = append(r.endings, ending{outcome, span{from, r.now()}, who == streamClient, who == namedClient})
		if isCompleted(b) {
			delete(r.barrierDue, who)
		}
	})
}

// cancelBarriers races with the last arrival of each barrier that it notices.
func (r *run) cancelBarriers(ctx, lasting context.Context) error {
	r.locked(func() { r.canceling = true })
	defer r.locked(func() {
		r.canceling = false
		for who := range r.barrierDue {
			r.barrierDue[who] = r.now()
		}
	})
	sleep.Repeat(lasting, 100*time.Millisecond, func() {
		if g, _ := r.observer.Group(lasting, group, nil); g.GetBarrier() != nil {
			_, _ = r.client.CancelBarrier(ctx, group, g.GetBarrier().GetName(), false) // rejected once the action has begun
			sleep.For(lasting, upTo(3*time.Second))
		}
	})
	return nil
}

func (r *run) burst(_, lasting context.Context) error {
	r.locked(func() { r.hurry = true })
	<-lasting.Done()
	r.locked(func() { r.hurry = false })
	return nil
}
