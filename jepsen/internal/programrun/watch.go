package programrun

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

const (
	sampleInterval = 500 * time.Millisecond
	lagsFile       = "lags.json"
	// caughtUp is the wait below which a tenant has recovered from its trouble.
	caughtUp = 1500 * time.Millisecond
)

// watch takes samples until they show a finding, or ctx is done.
func (r *run) watch(ctx context.Context) (findings []checker.Finding) {
	for ; ctx.Err() == nil && findings == nil; sleep.For(ctx, sampleInterval) {
		if err := r.sample(ctx); err != nil && ctx.Err() == nil {
			r.log.Printf("a sample is missing: %v", err)
		}
		findings = slices.Concat(checker.Isolation(r.samples), checker.Truth(r.samples)) // only this goroutine changes them
	}
	if findings != nil {
		r.log.Print(findings)
	}
	return findings
}

// sample reads the store after the watermark. The store only advances, so a delay in between cannot cause a false alarm.
func (r *run) sample(ctx context.Context) error {
	brief, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	g, _ := r.observer.Group(brief, group, nil) // without a response, the health is empty
	brief, cancel = context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	s := checker.ProgramSample{At: r.now(), Health: g.GetHealth()}
	newest, err := r.store.progress(brief)
	if err != nil {
		return err
	}
	for _, c := range g.GetConcerns() {
		s.Reasons = append(s.Reasons, c.GetReason())
	}
	if previous := r.latest(); previous.Health != s.Health || !slices.Equal(previous.Reasons, s.Reasons) {
		r.log.Printf("at %.1f s, health is %q: %v", s.At.Seconds(), s.Health, g.GetConcerns())
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.markStarved(s.At)
	if r.waitsByDesign() { // the periods that end meanwhile need a transaction each
		for _, t := range r.tenants {
			t.jobsStarvedUntil = max(t.jobsStarvedUntil, s.At)
		}
	}
	lags := r.addWaitsOfTenants(&s, newest)
	if count := newest[checkpoints]; r.program.Has("checkpoints") && (count != r.checkpoints || len(r.samples) == 0) {
		r.checkpoints, r.barrierDue[checkpointClient] = count, s.At+time.Second
	}
	r.noteQueueing(&s, g.GetBarrier())
	for _, client := range slices.Sorted(maps.Keys(r.barrierDue)) {
		s.Waits = append(s.Waits, checker.Wait{Kind: checker.WaitOfBarrier, Of: client, Due: r.barrierDue[client], Hidden: r.canceling})
	}
	if r.program.Has("watermark") && g != nil {
		r.addWatermark(&s, g, newest)
	}
	s.Excused, s.Troubled = anyContains(r.excuses, s.At) || r.waitsByDesign(), anyContains(r.troubles, s.At)
	r.samples = append(r.samples, s)
	text, err := json.Marshal(lags)
	if err != nil {
		return err
	}
	return replaceFile(r.path(lagsFile), text)
}

// noteQueueing lets a request's wait begin after that of a checkpoint which was open first. Health reports each of the two by its own age.
// That is granted once, so a request that never gets its turn still becomes overdue.
func (r *run) noteQueueing(s *checker.ProgramSample, open *weirv1.GroupBarrier) {
	switch _, waits := r.barrierDue[requestClient]; {
	case !waits:
		r.queuedBehind = ""
	case open.GetCheckpoint() && cmp.Or(r.queuedBehind, open.GetName()) == open.GetName():
		r.barrierDue[requestClient], r.queuedBehind = s.At, open.GetName()
	}
}

func (w *world) anyTenant(is func(*tenant) bool) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(w.tenants)), is)
}

// waitsByDesign reports whether the application itself makes all shards wait for a troubled one: none may pass a barrier in the stream
// before all have reached it.
func (r *run) waitsByDesign() bool {
	_, isOpen := r.barrierDue[streamClient]
	return isOpen && (r.canceling || r.anyTenant(func(t *tenant) bool { return t.unhealthy }))
}

// addWaitsOfTenants returns the lag of each tenant's events, in seconds.
func (r *run) addWaitsOfTenants(s *checker.ProgramSample, newest map[work]int64) (lags map[int]float64) {
	lags = map[int]float64{}
	for _, key := range slices.Sorted(maps.Keys(r.tenants)) {
		t := r.tenants[key]
		if !t.present || t.declared > s.At {
			continue
		}
		waits := r.waitsOf(key, newest, s.At)
		if len(t.troubles) == 0 && !slices.ContainsFunc(waits, func(w checker.Wait) bool { return s.At-w.Due > caughtUp }) {
			t.unhealthy, t.unwatched, t.parked = false, false, false
		}
		for _, w := range waits {
			w.Healthy = !t.unhealthy && !t.isStarved(w, s.At)
			w.StarvedUntil = t.starvedUntil
			w.Hidden = t.parked || (t.unwatched && w.Kind == checker.WaitOfEvent)
			s.Waits = append(s.Waits, w)
			if w.Kind == checker.WaitOfEvent {
				lags[key] = max(lags[key], (s.At - w.Due).Seconds())
			}
		}
	}
	return lags
}

func (r *run) waitsOf(key int, newest map[work]int64, now time.Duration) (waits []checker.Wait) {
	t := r.tenants[key]
	for _, source := range r.sources() {
		of := work{source, key}
		r.everHandled[of] = max(r.everHandled[of], newest[of])
		if e, found := r.nextEvent(t, newest[of], 0); found {
			due := max(e.at, t.declared)
			if e.Number <= r.everHandled[of] { // it has not waited until the failover took its commit back
				due = max(due, r.lost.to)
			}
			waits = append(waits, checker.Wait{Kind: checker.WaitOfEvent, Of: fmt.Sprintf("%s of key %d", source, key), Due: due})
		}
	}
	if hasJob := r.program.Has("every") && (r.program.Has("named") || key < r.size()); hasJob {
		due := max(t.declared, time.UnixMilli(newest[work{checker.PeriodSource, key}]).Sub(r.began)) + r.longestPeriod()
		if due < now {
			waits = append(waits, checker.Wait{Kind: checker.WaitOfPeriod, Of: fmt.Sprintf("the job of key %d", key), Due: due})
		}
	}
	return waits
}

// nextEvent returns a tenant's first event beyond a number and a time.
func (w *world) nextEvent(t *tenant, number int64, since time.Duration) (event, bool) {
	i := slices.IndexFunc(t.events, func(i int) bool { return w.events[i].Number > number && w.events[i].at >= since })
	if i < 0 {
		return event{}, false
	}
	return w.events[t.events[i]], true
}

// longestPeriod is the time from the end of a period until the next one is due.
func (r *run) longestPeriod() time.Duration {
	period, queue := time.Second, time.Duration(0)
	if r.program.Has("midnight") { // all jobs are due at once, and take turns
		period, queue = 20*time.Second, 15*time.Second
	}
	if r.program.Has("deploy-interval") {
		period += period / 2
	}
	if r.program.Has("calendar") {
		period += period / 10
	}
	return period + queue
}

func (r *run) addWatermark(s *checker.ProgramSample, g *weirv1.Group, newest map[work]int64) {
	reading := checker.WatermarkReading{Watermark: g.GetWatermark()}
	for key, t := range r.tenants {
		e, found := r.nextEvent(t, newest[work{r.sources()[0], key}], t.declared)
		isLowest := reading.Unhandled == 0 || e.Number < reading.Unhandled
		if found && t.present && isLowest && s.At < r.lost.from { // a failover takes back commits that the watermark has passed
			reading.Unhandled = e.Number
		}
	}
	if len(r.watermarks) > 0 && r.watermarks[len(r.watermarks)-1].Watermark != reading.Watermark {
		r.watermarkRose = s.At
	}
	r.watermarks = append(r.watermarks, reading)
	if next := int(reading.Watermark); next < len(r.events) && !r.ended {
		hidden := r.anyTenant(func(t *tenant) bool { return t.unwatched })
		// Weir sees when the watermark stands still, but only the application knows how old a number is.
		hidden = hidden || s.At-r.watermarkRose < checker.OverdueAfter
		s.Waits = append(s.Waits, checker.Wait{Kind: checker.WaitOfWatermark, Of: "the watermark", Due: r.events[next].at, Hidden: hidden})
	}
}
