package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/caller"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// Doer executes and records an operation.
type Doer interface {
	Do(ctx context.Context, r caller.Request, spec history.Spec) *history.Operation
}

// BatchDoer executes several admissions in one RPC.
type BatchDoer interface {
	DoBatch(ctx context.Context, r caller.Request, specs []history.Spec) []*history.Operation
}

// Client is one client of the workload.
type Client struct {
	Name string
	Doer Doer
	// Twin sends some of the requests a second time, through other connections.
	Twin Doer
	// Clock returns the log time to stamp on requests.
	Clock func(context.Context) (uint64, error)
	// NoCancel is set for a client that cannot send cancels.
	NoCancel bool
	// Batch is the number of operators per RPC. Above 1, Doer and Twin must be BatchDoers.
	Batch int
	Rand  *rand.Rand
}

// Admissions is a load in which many clients race for the same dispatchers.
type Admissions struct {
	Clients []*Client
	Board   *ClusterView
	// Rate limits the new requests per second across all clients.
	Rate int
	// TwinShare is the percentage of requests that are sent twice.
	TwinShare int
	// Choose generates a request. The default is mostly moves and adds of the Board's dispatchers.
	Choose func(*Client) (history.Spec, bool)
	// Insist optionally returns a Doer that resends a request whose outcome is unknown.
	Insist func() Doer

	resending sync.WaitGroup
	requests  sync.Mutex
	count     int
}

// Run sends requests until ctx is done, and waits for those in flight.
func (a *Admissions) Run(ctx context.Context) error {
	limiter := NewRateLimiter(a.Rate)
	var wait sync.WaitGroup
	errs := make(chan error, len(a.Clients))
	for _, c := range a.Clients {
		wait.Go(func() {
			for limiter.Wait(ctx, max(1, c.Batch)) {
				send := a.sendOne
				if c.Batch > 1 {
					send = a.sendBatch
				}
				if err := send(ctx, c); err != nil && ctx.Err() == nil {
					errs <- err
					return
				}
			}
		})
	}
	wait.Wait()
	a.resending.Wait()
	close(errs)
	return <-errs
}

// sendOne sends one request. The end of the run does not cancel it, which would lose its outcome.
func (a *Admissions) sendOne(ctx context.Context, c *Client) error {
	spec, ok := a.choose(c)
	if !ok {
		return nil
	}
	request, err := a.request(ctx, c, 1)
	if err != nil {
		return err
	}
	ctx = context.WithoutCancel(ctx)
	wait := a.twin(c, request, func() { c.Twin.Do(ctx, request, spec) })
	a.learn(ctx, c.Doer.Do(ctx, request, spec))
	wait()
	return nil
}

// sendBatch sends several requests in one RPC.
func (a *Admissions) sendBatch(ctx context.Context, c *Client) error {
	mine, can := c.Doer.(BatchDoer)
	twin, twinCan := c.Twin.(BatchDoer)
	if !can || !twinCan {
		return fmt.Errorf("client %s does not support batches", c.Name)
	}
	var specs []history.Spec
	for range c.Batch {
		if spec, ok := a.choose(c); ok && spec.Kind != history.Cancel {
			specs = append(specs, spec)
		}
	}
	if len(specs) == 0 {
		return nil
	}
	request, err := a.request(ctx, c, len(specs))
	if err != nil {
		return err
	}
	ctx = context.WithoutCancel(ctx)
	wait := a.twin(c, request, func() { twin.DoBatch(ctx, request, specs) })
	for _, op := range mine.DoBatch(ctx, request, specs) {
		a.learn(ctx, op)
	}
	wait()
	return nil
}

// request allocates a request id and counts n requests.
func (a *Admissions) request(ctx context.Context, c *Client, n int) (caller.Request, error) {
	now, err := c.Clock(ctx)
	if err != nil {
		return caller.Request{}, fmt.Errorf("client %s: %w", c.Name, err)
	}
	a.requests.Lock()
	defer a.requests.Unlock()
	a.count += n
	return caller.Request{ID: fmt.Sprintf("%s-%d", c.Name, a.count), TimeMS: now, Twin: c.Rand.IntN(100) < a.TwinShare}, nil
}

// twin sends a duplicate after a short delay if r.Twin is set. wait blocks until it completes.
func (a *Admissions) twin(c *Client, r caller.Request, send func()) (wait func()) {
	var twin sync.WaitGroup
	if r.Twin {
		delay := time.Duration(c.Rand.IntN(40)) * time.Millisecond
		twin.Go(func() {
			time.Sleep(delay)
			send()
		})
	}
	return twin.Wait
}

func (a *Admissions) learn(ctx context.Context, op *history.Operation) {
	if a.Insist != nil && op.Answer.Outcome == history.Unknown {
		resender := a.Insist()
		a.resending.Go(func() {
			request := caller.RequestOf(op)
			request.Twin = true
			resender.Do(ctx, request, op.Spec)
		})
	}
	if op.Answer.Outcome == history.OK && op.Answer.Operator != 0 {
		a.Board.Admitted(op.Answer.Operator)
	}
}

// choose generates a request, usually a move or an add.
func (a *Admissions) choose(c *Client) (history.Spec, bool) {
	if a.Choose != nil {
		return a.Choose(c)
	}
	r := c.Rand
	d, ok := a.Board.Any(r)
	if !ok {
		return history.Spec{}, false
	}
	spec := history.Spec{Dispatcher: d.ID, To: a.Board.Node(r)}
	switch roll := r.IntN(100); {
	case roll < 35:
		spec.Kind, spec.FromAny = history.Move, true
	case roll < 55:
		spec.Kind, spec.From = history.Move, d.Owner
	case roll < 60:
		spec.Kind = history.Move // a move that expects no owner acts as an add
	case roll < 80 || c.NoCancel:
		spec.Kind = history.Add
	default:
		operator, known := a.Board.Operator(r)
		return history.Spec{Kind: history.Cancel, Operator: operator}, known
	}
	return spec, true
}

// RateLimiter is a rate limiter that allows a bounded burst after a stall.
type RateLimiter struct {
	mu     sync.Mutex
	period time.Duration
	next   time.Time
}

// NewRateLimiter returns a limiter of rate tokens per second.
func NewRateLimiter(rate int) *RateLimiter {
	return &RateLimiter{period: time.Second / time.Duration(rate), next: time.Now()}
}

// Wait waits for n tokens. It returns false if ctx is done first.
func (l *RateLimiter) Wait(ctx context.Context, n int) bool {
	const behind = 4 * time.Second
	l.mu.Lock()
	now := time.Now()
	if now.Sub(l.next) > behind {
		l.next = now.Add(-behind)
	}
	l.next = l.next.Add(time.Duration(n) * l.period)
	at := l.next
	l.mu.Unlock()
	return sleep.For(ctx, time.Until(at)) && ctx.Err() == nil
}
