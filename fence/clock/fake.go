package clock

import (
	"sync"
	"time"
)

// Bubble is a clock based on time.Now, so it follows the fake time of a testing/synctest bubble. It reports class BootRaw.
type Bubble struct{ start time.Time }

// bubbleOrigin offsets readings from zero, to expose code that treats zero as "never".
const bubbleOrigin = time.Hour

// NewBubble returns a clock whose origin is an hour before the moment of the call.
func NewBubble() *Bubble { return &Bubble{start: time.Now()} }

// Now returns the time since the clock's origin.
func (b *Bubble) Now() Reading {
	d := bubbleOrigin + time.Since(b.start)
	return Reading{Boot: d, Raw: d}
}

// Class is BootRaw.
func (*Bubble) Class() Class { return BootRaw }

// Manual is a clock that is advanced explicitly. The zero value reads zero.
type Manual struct {
	mu  sync.Mutex
	now Reading
}

// Now returns the current reading.
func (m *Manual) Now() Reading {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.now
}

// Class is BootRaw.
func (*Manual) Class() Class { return BootRaw }

// Advance moves both clocks by d.
func (m *Manual) Advance(d time.Duration) { m.AdvanceBoth(d, d) }

// AdvanceBoth moves the two clocks by different amounts: a suspend moves boot alone.
func (m *Manual) AdvanceBoth(boot, raw time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.now.Boot += boot
	m.now.Raw += raw
}

// Skewed injects clock faults: it wraps a clock with an offset, a rate error or a stall. Tests use it to show that fencing
// tokens protect a sink even when leases do not.
//
// A stall models a virtual machine that is paused together with its clock: the clock resumes where it stopped and never
// catches up. To model a paused process whose clock keeps running, advance the base clock instead.
type Skewed struct {
	base Clock

	mu      sync.Mutex
	from    Reading // the base's reading at the last change
	shown   Reading // this clock's reading at the last change
	rate    PPM
	stalled bool
}

// NewSkewed returns a clock that initially matches base.
func NewSkewed(base Clock) *Skewed {
	now := base.Now()
	return &Skewed{base: base, from: now, shown: now}
}

// Class returns the base's class, even if the skew exceeds its drift bound.
func (s *Skewed) Class() Class { return ClassOf(s.base) }

// Now reads the skewed clock.
func (s *Skewed) Now() Reading {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.at(s.base.Now())
}

// SetRate makes the clock run (1 + ppm/1e6) times as fast as its base from now on; ppm must be above -1,000,000.
func (s *Skewed) SetRate(ppm PPM) {
	s.change(func() { s.rate = ppm })
}

// Shift steps the clock by d. A negative d moves it backwards, which a correct clock never does.
func (s *Skewed) Shift(d time.Duration) {
	s.change(func() { s.shown = s.shown.Add(d) })
}

// Stall stops the clock.
func (s *Skewed) Stall() {
	s.change(func() { s.stalled = true })
}

// Resume ends a stall.
func (s *Skewed) Resume() {
	s.change(func() { s.stalled = false })
}

func (s *Skewed) change(apply func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.base.Now()
	s.shown = s.at(now)
	s.from = now
	apply()
}

func (s *Skewed) at(base Reading) Reading {
	if s.stalled {
		return s.shown
	}
	return Reading{
		Boot: s.shown.Boot + ScaleDown(max(0, base.Boot-s.from.Boot), Million+s.rate, Million),
		Raw:  s.shown.Raw + ScaleDown(max(0, base.Raw-s.from.Raw), Million+s.rate, Million),
	}
}
