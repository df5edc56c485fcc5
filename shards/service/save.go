package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weir-project/weir/fence/clock"
)

// A service that writes behind has acknowledged changes that exist only in memory. The scheduler stops shards at any time, also while
// the store is down, so any deadline for saving would let Weir's own decision lose those changes.
//
// A stopping shard therefore repeats what has failed for as long as the worker owns it, and reports a stall meanwhile. Its successor
// waits. Only the end of the ownership or of the process, or a call of [Owned.Fail], leaves state unsaved. lease.go saves before a lease ends.

const (
	// settlePoll is how often a stopping shard looks whether its requests have finished.
	settlePoll = 2 * time.Millisecond
	// reportSavingEvery is also the delay of the first report, which keeps an ordinary move from showing as a stall.
	reportSavingEvery = 2 * time.Second
	// logSavingEvery counts those reports.
	logSavingEvery = 5
)

// evictor holds the state of a shard's keys. Its methods ignore the keys that have no Evict function.
type evictor interface {
	countKeys() int
	// countAcknowledged counts the keys with an unsaved change on which a caller may rely.
	countAcknowledged() int
	unsavedKeys() []eviction
	// hasFreeKey reports whether there is a key that no call is using.
	hasFreeKey() bool
	// evictFree evicts the keys that no call is using, and returns how many it has tried.
	evictFree(ctx context.Context) (tried int, err error)
}

// saveAndClose returns when the shard has no request, accepts no more, and has saved its state. save is Config.Save, or nil. planned
// says whether the state was intact when the stop began. The error means that the ownership has ended first, and state is lost.
func (o *ownership) saveAndClose(planned bool, save func(context.Context) error) error {
	o.drain()
	o.dispatch.close(o)
	saved := save == nil
	if !saved {
		o.persist(func(ctx context.Context) (bool, error) {
			err := recovering(func() error { return save(ctx) })
			saved = err == nil
			return saved, err
		})
		o.evictKeys() // those that save has used
	}
	keys := 0
	for table := range o.evictors {
		keys += table.countAcknowledged()
	}
	stateLost := !saved && (planned || o.used.Load())
	if o.failed.Load() || !stateLost && keys == 0 {
		return nil
	}
	return errors.New("its ownership has ended first" + o.describeUnsaved(keys))
}

// evictAfterRequests waits for the requests from before the stop, which would load their keys again, and then evicts the keys. One
// request that hangs must not take the other keys with it when the process exits. Those are evicted early in the stop grace, and once
// more after the requests have been canceled.
func (o *ownership) evictAfterRequests() {
	began, grace := clock.Wall(), o.state().Worker().StopGrace
	for _, limit := range []time.Duration{grace / 5, grace * 9 / 10} {
		for o.evicts.Load() && !o.requests.onlyLate() && clock.Wall().Sub(began) < limit {
			_ = clock.Sleep(context.WithoutCancel(o.stopping), clock.SystemTimers{}, settlePoll)
		}
		o.evictKeys()
	}
}

// evictKeys returns when only keys that are in use are left, or the state can no longer be saved.
func (o *ownership) evictKeys() {
	if !o.hasFreeKey() { // waiting for a call that hangs is no saving, and must not prolong the stop grace
		return
	}
	o.persist(func(ctx context.Context) (done bool, first error) {
		done = true // only a round that finds nothing shows it, because Evict may use other keys, also those of another Keyed
		for table := range o.evictors {
			tried, err := table.evictFree(ctx)
			done, first = done && tried == 0, cmp.Or(first, err)
		}
		return done, first
	})
}

// persist repeats attempt until it is done, or the state can no longer be saved.
func (o *ownership) persist(attempt func(context.Context) (done bool, err error)) {
	if !o.isIntact() {
		return
	}
	o.state().Saving(func() {
		ctx := o.savingContext(o.state().CallLimit())
		defer ctx.finish()
		defer o.reportSaving()()
		for delay := firstRetry; o.isIntact(); {
			done, err := attempt(ctx)
			if done {
				return
			}
			if err != nil {
				o.noteSaveError(err)
				_ = clock.Sleep(ctx, clock.SystemTimers{}, delay) // it ends early only with the ownership
				delay = min(2*delay, lastRetry)
			}
		}
	})
}

// savingContext returns the context for the application's functions that save state. It ends with limit, and the caller must finish it.
func (o *ownership) savingContext(limit context.Context) *request {
	ctx := o.newRequest(context.WithoutCancel(o.stopping), "", urgent)
	ctx.flushing, ctx.shard = true, limit
	return ctx
}

func (o *ownership) noteSaveError(err error) {
	if !errors.Is(err, context.Canceled) { // that would only hide the store's last error
		o.saveError.Store(&err)
	}
}

// reportSaving tells the leader and the log that the stop waits, until end is called.
func (o *ownership) reportSaving() (end func()) {
	shard, done := o.state(), make(chan struct{})
	// Health shows a shard's oldest stall. This one must not be hidden by its cause, because only it says that a kill would lose state.
	since := shard.StalledSince() - time.Nanosecond
	ctx, cancel := context.WithCancel(shard.Owned())
	go func() {
		defer close(done)
		defer shard.ClearStall(done)
		for n := 0; clock.Sleep(ctx, clock.SystemTimers{}, reportSavingEvery) == nil; n++ {
			detail := "the shard stops once it has saved its state" + o.describeUnsaved(o.countKeys())
			shard.SetStall(done, "SHARD_SAVING", detail, since)
			if n%logSavingEvery == 0 {
				shard.Log().Warn("a stop waits for the store; killing the process would lose state", "shard", o.shard.Name(), "detail", detail)
			}
		}
	}()
	return func() {
		cancel()
		<-done
	}
}

// describeUnsaved continues a sentence about the stop.
func (o *ownership) describeUnsaved(keys int) (text string) {
	if keys > 0 {
		text = fmt.Sprintf(" (keys left: %d)", keys)
	}
	if err := o.saveError.Load(); err != nil {
		text += ": " + (*err).Error()
	}
	return text
}

func (o *ownership) countKeys() (keys int) {
	for table := range o.evictors {
		keys += table.countKeys()
	}
	return keys
}

func (o *ownership) hasFreeKey() bool {
	for table := range o.evictors {
		if table.hasFreeKey() {
			return true
		}
	}
	return false
}

func (o *ownership) evictors(yield func(evictor) bool) {
	for _, value := range o.tables.Range {
		if table, ok := value.(evictor); ok && !yield(table) {
			return
		}
	}
}
