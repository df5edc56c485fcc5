package programrun

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// world is what the harness knows without asking Weir. All times are measured from began.
type world struct {
	began time.Time

	mu      sync.Mutex
	tenants map[int]*tenant
	events  []event
	// ended is set once no further events are produced.
	ended bool
	// excuses and troubles are the spans in which healthy shards may wait, and in which something is wrong on purpose.
	excuses, troubles []*span
	// barrierDue has the time since which a client of barriers has waited for one to complete.
	barrierDue map[string]time.Duration
	endings    []ending
	// queuedBehind names the checkpoint that the current request for a barrier has had to wait for.
	queuedBehind string
	// checkpoints is their number in the store at the last sample.
	checkpoints int64
	// actionSince is when a worker with the action had registered, and lost is the span whose commits a failover has lost.
	actionSince time.Duration
	lost        span
	// everHandled has the highest event that a sample has seen handled.
	everHandled map[work]int64
	// hurry and canceling are set during the operations burst and cancels.
	hurry, canceling bool

	samples       []checker.ProgramSample
	watermarks    []checker.WatermarkReading
	watermarkRose time.Duration
}

// forever stands for a time that has not come.
const forever = 1000 * time.Hour

type span struct{ from, to time.Duration }

func anyContains(spans []*span, at time.Duration) bool {
	return slices.ContainsFunc(spans, func(s *span) bool { return s.from <= at && at <= s.to })
}

type tenant struct {
	// present means that the tenant is on the list, and has events.
	present bool
	// declared is when a call had told Weir of that. Its work is due from then on.
	declared time.Duration
	troubles map[string]bool
	// unhealthy and unwatched outlast the troubles, until the tenant has caught up.
	unhealthy, unwatched, parked bool
	// Until these times, all its work or its jobs may wait for other tenants; see pools.go.
	starvedUntil, jobsStarvedUntil time.Duration
	// events are indexes of world.events.
	events []int
}

type event struct {
	checker.ProgramEvent
	at time.Duration
}

func (w *world) begin(keys int) {
	w.began, w.tenants, w.barrierDue = time.Now(), map[int]*tenant{}, map[string]time.Duration{}
	w.everHandled = map[work]int64{}
	w.actionSince, w.lost = forever, span{forever, forever}
	for key := range keys {
		w.tenants[key] = &tenant{present: true, troubles: map[string]bool{}}
	}
}

func (w *world) now() time.Duration { return time.Since(w.began) }

func (w *world) locked(do func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	do()
}

// open begins a span in a list, and returns a function that lets it end after some time.
func (w *world) open(list *[]*span) (endIn func(time.Duration)) {
	s := &span{w.now(), forever}
	w.locked(func() { *list = append(*list, s) })
	return func(d time.Duration) { w.locked(func() { s.to = w.now() + d }) }
}

func (w *world) latest() (s checker.ProgramSample) {
	w.locked(func() {
		if len(w.samples) > 0 {
			s = w.samples[len(w.samples)-1]
		}
	})
	return s
}

func (w *world) endProduction() { w.locked(func() { w.ended = true }) }

// appendEvent needs the lock.
func (w *world) appendEvent(key int, marker string) {
	w.events = append(w.events, event{checker.ProgramEvent{Number: int64(len(w.events) + 1), Key: key, Marker: marker}, w.now()})
}

// produce gives each tenant an event a second, and spreads those over the second.
func (r *run) produce(ctx context.Context) {
	const phases = 4
	phase := 0
	sleep.Repeat(ctx, time.Second/phases, func() {
		var events []event
		r.locked(func() {
			for _, key := range slices.Sorted(maps.Keys(r.tenants)) {
				if t := r.tenants[key]; t.present && key%phases == phase && !r.ended {
					t.events = append(t.events, len(r.events))
					r.appendEvent(key, "")
				}
			}
			events, phase = r.events, (phase+1)%phases
		})
		if err := r.store.publish(ctx, events); err != nil && ctx.Err() == nil {
			r.log.Printf("the producer will try again: %v", err)
		}
	})
}

// sources returns the program's loops that handle events. The first drives the watermark.
func (r *run) sources() []string {
	return slices.DeleteFunc([]string{"poll", "deliver", "consume", "loop"}, func(name string) bool { return !r.program.Has(name) })
}

// records needs the workers to have stopped.
func (r *run) records(ctx context.Context, complete bool) (*checker.ProgramRecords, error) {
	records := &checker.ProgramRecords{Sources: r.sources(), StreamSource: "loop", Watermarks: r.watermarks, Complete: complete}
	for _, e := range r.events {
		e.Optional = e.Marker == "" && !r.tenants[e.Key].present
		records.Events = append(records.Events, e.ProgramEvent)
	}
	for _, e := range r.endings {
		// A barrier in the stream is found again after a failover, but nothing repeats a request.
		mayBeUndone := r.lost.from <= e.to && e.from <= r.lost.to
		isLost := mayBeUndone && (!e.inStream || !complete)
		if mayBeUndone && e.inStream { // the shards' other loops have gone on until the second meeting
			e.Values = ""
		}
		hasAction := e.isCheckpoint || r.program.Has("action") || r.actionSince < e.from
		e.NeedsAction = hasAction && !isLost
		records.Endings = append(records.Endings, e.Ending)
	}
	return records, sleep.Until(ctx, 30*time.Second, func() error { // the store may still be recovering
		records.Handled, records.Actions = nil, nil
		return r.store.read(ctx, records)
	})
}
