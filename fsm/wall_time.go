package fsm

import (
	"math"

	"github.com/weir-project/weir/fsm/internal/tree"
	"github.com/weir-project/weir/fsm/internal/wire"
)

// Rows are dated in state-machine time, which stands still without a leader. Counting back from the present would therefore move every
// earlier date by the length of each outage. The state instead records the leader's wall clock whenever the two have drifted apart.
//
// The invariant is that a reading applies only from a state-machine time that no earlier state has had, so a date that has been shown
// never changes. No decision reads these rows.

const (
	// maxClockDriftMS is how far a date can be from the leader's wall clock.
	maxClockDriftMS = 1_000
	// keptClockReadings is reached after as many outages and slow elections. The reading that matters least is then deleted.
	keptClockReadings = 1_000
)

// clockReading is the leader's wall clock, in Unix milliseconds, at a state-machine time.
type clockReading struct {
	TimeMS uint64
	WallMS int64
}

func (r clockReading) key() uint64 { return r.TimeMS }

func (r clockReading) at(timeMS uint64) int64 { return r.WallMS + int64(timeMS) - int64(r.TimeMS) }

func (r *clockReading) code(c *wire.Coder) {
	c.Uint64(&r.TimeMS)
	wire.Int(c, &r.WallMS)
}

// WallMS returns the Unix milliseconds of a state-machine time. nowMS is needed only below [Level9], which has no readings.
func (d *data) WallMS(timeMS uint64, nowMS int64) int64 {
	_, r, found := tree.Floor(&d.clockReadings.tree, timeMS)
	if !found {
		_, r, found = tree.Min(&d.clockReadings.tree)
	}
	if !found {
		r = clockReading{d.meta.TimeMS, nowMS}
	}
	return r.at(timeMS)
}

// ElapsedMS returns the wall-clock time between two state-machine times, which includes the outages between them.
func (d *data) ElapsedMS(fromMS, toMS uint64) uint64 {
	return uint64(max(d.WallMS(toMS, 0)-d.WallMS(fromMS, 0), 0))
}

// LedMS returns for how long the cluster has had a leader between a date and the present. A problem that would end by itself cannot
// do so during an outage, so only this time shows that it needs action.
func (d *data) LedMS(sinceMS, nowMS int64) int64 {
	ledMS := nowMS - sinceMS
	_, r, found := tree.Floor(&d.clockReadings.tree, d.meta.TimeMS)
	for found && r.WallMS > sinceMS && r.TimeMS > 0 {
		var previous clockReading
		if _, previous, found = tree.Floor(&d.clockReadings.tree, r.TimeMS-1); found {
			ledMS -= max(r.WallMS-max(previous.at(r.TimeMS), sinceMS), 0)
		}
		r = previous
	}
	return ledMS
}

func (d *data) hasDrifted(wallMS int64) bool {
	driftMS := d.WallMS(d.meta.TimeMS, 0) - wallMS
	return d.recordsWallClock() && wallMS != 0 && max(driftMS, -driftMS) > maxClockDriftMS
}

// separateTerms gives what follows an outage another state-machine time than what came before it. An election takes longer than this
// millisecond, so state-machine time still never runs ahead.
func (s *State) separateTerms(x entryContext) {
	if s.hasDrifted(x.wallMS) {
		s.meta.TimeMS++
	}
}

// readWallClock follows an entry that has advanced state-machine time.
func (s *State) readWallClock(e Entry) {
	var wallMS int64
	for i := range e.Proposals {
		wallMS = max(wallMS, e.Proposals[i].WallMS)
	}
	if !s.hasDrifted(wallMS) {
		return
	}
	s.clockReadings.put(&s.hash, clockReading{s.meta.TimeMS, wallMS})
	if s.clockReadings.len() > keptClockReadings {
		s.clockReadings.drop(&s.hash, s.smallestCorrection())
	}
}

// smallestCorrection returns the key of the reading that differs least from its predecessor. It is never the newest.
func (d *data) smallestCorrection() (key uint64) {
	previous, least := clockReading{}, int64(math.MaxInt64)
	for r := range d.clockReadings.all() {
		correction := r.WallMS - previous.at(r.TimeMS)
		if size := max(correction, -correction); size < least && r.TimeMS != d.meta.TimeMS {
			key, least = r.TimeMS, size
		}
		previous = r
	}
	return key
}
