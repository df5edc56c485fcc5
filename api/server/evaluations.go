package server

import (
	"context"
	"sync"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/grouphealth"
)

// A group's health reads all of its shards, which takes seconds in the largest groups. A server therefore evaluates each group in one
// goroutine at a time, for all callers that are waiting. It keeps no result, so nothing has to be invalidated.
//
// A caller joins the running evaluation only if that reads the caller's log index or a later one, because it might otherwise miss a change
// that the caller has completed. The other callers share the next evaluation, which reads the newest of their views.

// evaluatedGroup is a group with its health, and the view that both come from. Its callers share it, and must not modify it.
type evaluatedGroup struct {
	view   *fsm.View
	group  fsm.Group
	health grouphealth.Health
}

type evaluateFunc func(context.Context, *fsm.View, fsm.Group) (grouphealth.Health, error)

// evaluations holds the groups that are being evaluated.
type evaluations struct {
	evaluate evaluateFunc

	mu     sync.Mutex
	queues map[fsm.ChangefeedID]*evaluationQueue
}

type evaluationQueue struct {
	running, next *evaluation
	cancel        context.CancelFunc // of running
}

type evaluation struct {
	evaluatedGroup

	callers int // guarded by evaluations.mu
	done    chan struct{}
}

func newEvaluations(evaluate evaluateFunc) *evaluations {
	return &evaluations{evaluate: evaluate, queues: map[fsm.ChangefeedID]*evaluationQueue{}}
}

// await returns a group's health in view, or in a later one. It fails only if ctx ends.
func (all *evaluations) await(ctx context.Context, view *fsm.View, group fsm.Group) (*evaluatedGroup, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	queue, e := all.join(view, group) //nolint:contextcheck // an evaluation lasts until its last caller has left
	select {
	case <-e.done:
		return &e.evaluatedGroup, nil
	case <-ctx.Done():
		all.leave(queue, e)
		return nil, ctx.Err()
	}
}

func (all *evaluations) join(view *fsm.View, group fsm.Group) (*evaluationQueue, *evaluation) {
	all.mu.Lock()
	defer all.mu.Unlock()
	queue, index := all.queues[group.ID], view.Meta().Index
	if queue == nil {
		queue = &evaluationQueue{}
		all.queues[group.ID] = queue
	}
	if e := queue.running; e != nil && e.callers > 0 && e.view.Meta().Index >= index { // one without callers has been canceled
		e.callers++
		return queue, e
	}
	if queue.next == nil {
		queue.next = &evaluation{done: make(chan struct{})}
	}
	e := queue.next
	if e.view == nil || e.view.Meta().Index < index {
		e.view, e.group = view, group
	}
	e.callers++
	if queue.running == nil {
		all.startNext(queue, group.ID)
	}
	return queue, e
}

func (all *evaluations) leave(queue *evaluationQueue, e *evaluation) {
	all.mu.Lock()
	defer all.mu.Unlock()
	e.callers--
	switch {
	case e.callers > 0:
	case e == queue.running:
		queue.cancel()
	case e == queue.next:
		queue.next = nil
	}
}

// startNext starts a group's next evaluation, or forgets the group if no caller is waiting. Requires all.mu.
func (all *evaluations) startNext(queue *evaluationQueue, id fsm.ChangefeedID) {
	e := queue.next
	queue.running, queue.next = e, nil
	if e == nil {
		delete(all.queues, id)
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	queue.cancel = cancel
	go func() {
		defer cancel()
		health, err := all.evaluate(ctx, e.view, e.group)
		all.mu.Lock()
		defer all.mu.Unlock()
		if err == nil { // otherwise it was canceled, and has no callers
			e.health = health
			close(e.done)
		}
		all.startNext(queue, id)
	}()
}
