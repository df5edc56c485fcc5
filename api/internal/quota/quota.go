// Package quota keeps one certificate from using up a server.
//
// All workers of a group share a certificate, which is deployed with an application, so their quotas are the tightest. Each server
// counts by itself, under the name of the original caller. The leader thus counts forwarded calls too. docs/operate/security.md lists the limits.
package quota

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/weir-project/weir/api/internal/bounds"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

// Kind is a kind of call. Each has its own limit, so that long calls cannot keep short ones out.
type Kind uint8

// The kinds of calls.
const (
	Short   Kind = iota // unary calls
	Session             // the sessions of nodes
	Watch               // all other streams
	kinds
)

// The limits of one certificate at one server.
const (
	WorkerCalls   = 512
	WorkerWatches = 4096
	// Calls applies to each kind of call that has no lower limit, and to the connections.
	Calls = 8192
	// ChangesPerSecond limits a group's registrations, exit reports and attempts to create the group, after a burst of ChangeBurst.
	ChangesPerSecond = 100
	ChangeBurst      = 2000
	// CacheShare is the part of the request cache that a group can fill at once, and again in each retention period.
	CacheShare = 20
)

// maxWorkerChanges limits the changes of all groups that wait for the log. It is far below the capacity of the leader's queue, so
// workers cannot make that reject an administrator's request.
const maxWorkerChanges = 1024

// retryDelay is suggested to a caller that has reached a limit.
const retryDelay = 500 * time.Millisecond

// Table holds the accounts of all certificates that have called. The CA bounds their number.
type Table struct {
	accounts sync.Map // identity.Identity to *Account
	// workerMemory is separate, so that workers cannot keep out the large requests of administrators and agents.
	workerMemory, memory bounds.Budget
	workerChanges        atomic.Int64
	// processors limits the CPUs that the queries of all workers occupy, which leaves the rest to Raft, leases and administrators.
	processors chan struct{}
}

// NewTable returns an empty table.
func NewTable() *Table {
	return &Table{processors: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2))}
}

// Account holds what one certificate uses.
type Account struct {
	table *Table
	id    identity.Identity

	open           [kinds]atomic.Int64
	connections    atomic.Int64
	unsent         atomic.Int64 // bytes
	bytes, changes *rate.Limiter
	verdicts       atomic.Pointer[rate.Limiter]
	querying       chan struct{}
}

// Of returns a certificate's account. Callers without TLS share that of the zero identity, which has no limits but that on memory.
func (t *Table) Of(id identity.Identity) *Account {
	a, ok := t.accounts.Load(id)
	if !ok {
		a, _ = t.accounts.LoadOrStore(id, &Account{
			table: t, id: id, querying: make(chan struct{}, 1), bytes: rate.NewLimiter(BytesPerSecond, 2*BytesPerSecond),
			changes: rate.NewLimiter(ChangesPerSecond, ChangeBurst),
		})
	}
	return a.(*Account)
}

// IsWorker reports whether the certificate is that of a group.
func (a *Account) IsWorker() bool { return a.id.Role == identity.Worker }

func (a *Account) unlimited() bool {
	return a.id.Role == identity.Server || a.id == identity.Identity{}
}

func (a *Account) exceeded(limit int, what, remedy string) error {
	return &apierror.Error{
		Kind: apierror.Overloaded, Want: uint64(limit), RetryAfter: retryDelay,
		Text:     fmt.Sprintf("certificate %s has reached its limit of %d %s", a.id, limit, what),
		NextStep: remedy,
	}
}

// Open counts a call until done is called.
func (a *Account) Open(kind Kind) (done func(), err error) {
	limit := Calls
	switch {
	case a.unlimited():
		return func() {}, nil
	case a.IsWorker() && kind == Short:
		limit = WorkerCalls
	case a.IsWorker() && kind == Watch:
		limit = WorkerWatches
	}
	if kind != Session && a.unsent.Load() >= 2*a.unsentLimit() {
		return nil, a.tooMuchUnsent()
	}
	open := &a.open[kind]
	if open.Add(1) > int64(limit) {
		open.Add(-1)
		what := [kinds]string{Short: "open calls", Session: "sessions", Watch: "watches"}[kind]
		return nil, a.exceeded(limit, what+" at one server", "end some of them, or retry in a moment")
	}
	return func() { open.Add(-1) }, nil
}

// Memory returns an empty reservation from the budget that the certificate shares.
func (a *Account) Memory() *bounds.Reservation {
	if a.IsWorker() {
		return &bounds.Reservation{Budget: &a.table.workerMemory}
	}
	return &bounds.Reservation{Budget: &a.table.memory}
}

// Change admits a worker's request to the log, and counts it until done is called.
func (a *Account) Change() (done func(), err error) {
	if !a.changes.Allow() {
		return nil, a.exceeded(ChangesPerSecond, "registrations and other changes per second", "find the worker that keeps registering")
	}
	waiting := &a.table.workerChanges
	if waiting.Add(1) > maxWorkerChanges {
		waiting.Add(-1)
		return nil, &apierror.Error{
			Kind: apierror.Overloaded, Want: maxWorkerChanges, RetryAfter: retryDelay,
			Text:     fmt.Sprintf("the workers of all groups have reached their limit of %d changes in progress", maxWorkerChanges),
			NextStep: "retry in a moment",
		}
	}
	return func() { waiting.Add(-1) }, nil
}

// MayCacheVerdict reports whether the group has room for another verdict in its share of the request cache, and takes it.
func (a *Account) MayCacheVerdict(policy *fsm.Policy) bool {
	share := max(1, int(policy.KeepRequests)/CacheShare)
	perSecond := rate.Limit(float64(share) * 1000 / float64(max(policy.KeepRequestsMS, 1)))
	verdicts := a.verdicts.Load()
	if verdicts == nil || verdicts.Burst() != share || verdicts.Limit() != perSecond {
		verdicts = rate.NewLimiter(perSecond, share)
		a.verdicts.Store(verdicts)
	}
	return verdicts.Allow()
}

// Query waits until a worker may evaluate a query whose cost grows with its group. The groups take turns, because each competes with
// one query at a time.
func (a *Account) Query(ctx context.Context) (done func(), err error) {
	if !a.IsWorker() {
		return func() {}, nil
	}
	select {
	case a.querying <- struct{}{}:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	select {
	case a.table.processors <- struct{}{}:
	case <-ctx.Done():
		<-a.querying
		return nil, context.Cause(ctx)
	}
	return func() {
		<-a.table.processors
		<-a.querying
	}, nil
}
