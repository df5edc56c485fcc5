package fsm

import "github.com/weir-project/weir/fsm/internal/wire"

// The leader compares replicas with their sources outside the state machine. Only the schedule and the outcome are stored, so
// that a replica that is known to be wrong stays reported after a leader change. Times are Unix milliseconds from the proposer's clock,
// because a schedule keeps running while there is no leader.

// MinVerifyEveryMS and MaxVerifyEveryMS bound a schedule's interval.
const (
	MinVerifyEveryMS = 1000
	MaxVerifyEveryMS = 366 * 24 * 60 * 60 * 1000
)

// Verification is a changefeed's schedule of verifications, and the outcome of the last one that covered all tables.
type Verification struct {
	// EveryMS is the pause between two verifications; zero disables them. ScheduledMS is when it was set.
	EveryMS     uint64
	ScheduledMS int64
	// FinishedMS is zero before the first verification. NotCompared counts the tables that it could not compare.
	FinishedMS  int64
	NotCompared uint32
}

// DueMS returns when the next scheduled verification should begin.
func (v Verification) DueMS() int64 { return max(v.ScheduledMS, v.FinishedMS) + int64(v.EveryMS) }

// Difference records that a table's replica differs from its source. It is zero for a table that is not known to differ.
type Difference struct {
	// At is the log index of the latest finding, and SinceMS the time of the first.
	At      uint64
	SinceMS int64
}

// ScheduleVerification sets the interval of a changefeed's verifications, whether it is running or stopped. Zero disables them.
// It also clears the differences that they have found, because a user who accepts a difference has no other way to stop it from
// being reported.
type ScheduleVerification struct {
	Name    string
	EveryMS uint64
}

func (m *ScheduleVerification) apply(s *State, x entryContext) Verdict {
	feed, v := s.feedNamed(m.Name)
	switch {
	case !v.OK():
		return v
	case m.EveryMS == 0:
		feed.Verification = Verification{}
		for _, t := range s.tablesOfFeed(feed.ID) {
			s.setDifference(t, Difference{})
		}
	case m.EveryMS < MinVerifyEveryMS || m.EveryMS > MaxVerifyEveryMS:
		return malformed("the interval of verifications is not between 1 second and 366 days")
	default:
		feed.Verification.EveryMS, feed.Verification.ScheduledMS = m.EveryMS, x.wallMS
	}
	s.setChangefeed(feed)
	return v
}

// RecordComparison stores the verdict of a table that was compared.
type RecordComparison struct {
	Table   TableID
	Differs bool
	// BeganAt is the log index at which the comparison began. A comparison that began before a difference was recorded may have
	// read the rows while they were still equal, so it does not clear that difference.
	BeganAt uint64
}

func (m *RecordComparison) apply(s *State, x entryContext) Verdict {
	t, ok := s.Table(m.Table)
	if !ok || t.Trigger || t.Dropping {
		return rejected(UnknownTable, Facts{TableID: m.Table})
	}
	switch {
	case m.Differs && t.Difference.At == 0:
		s.setDifference(t, Difference{At: x.index, SinceMS: x.wallMS})
	case m.Differs:
		s.setDifference(t, Difference{At: x.index, SinceMS: t.Difference.SinceMS})
	case t.Difference.At <= m.BeganAt:
		s.setDifference(t, Difference{})
	}
	return accepted(Facts{ChangefeedID: t.Changefeed, TableID: t.ID, Table: TableRef{t.Schema, t.Name}.String()})
}

// setDifference bypasses setTable, because no index depends on the field.
func (s *State) setDifference(t Table, d Difference) {
	if t.Difference != d {
		t.Difference = d
		s.tables.put(&s.hash, t)
	}
}

// FinishVerification records the end of a verification of all tables.
type FinishVerification struct {
	ID          ChangefeedID
	NotCompared uint32
}

func (m *FinishVerification) apply(s *State, x entryContext) Verdict {
	feed, ok := s.ChangefeedByID(m.ID)
	if !ok {
		return rejected(UnknownChangefeed, Facts{ChangefeedID: m.ID})
	}
	feed.Verification.FinishedMS, feed.Verification.NotCompared = x.wallMS, m.NotCompared
	s.setChangefeed(feed)
	return accepted(feedFacts(feed))
}

// Kind implements [Command].
func (*ScheduleVerification) Kind() CommandKind { return KindScheduleVerification }

// Kind implements [Command].
func (*RecordComparison) Kind() CommandKind { return KindRecordComparison }

// Kind implements [Command].
func (*FinishVerification) Kind() CommandKind { return KindFinishVerification }

// Code implements [Command].
func (m *ScheduleVerification) Code(c *wire.Coder) {
	wire.Str(c, &m.Name)
	c.Uint64(&m.EveryMS)
}

// Code implements [Command].
func (m *RecordComparison) Code(c *wire.Coder) {
	wire.Int(c, &m.Table)
	c.Bool(&m.Differs)
	c.Uint64(&m.BeganAt)
}

// Code implements [Command].
func (m *FinishVerification) Code(c *wire.Coder) {
	wire.Uint(c, &m.ID)
	wire.Uint32(c, &m.NotCompared)
}

func (v *Verification) code(c *wire.Coder) {
	c.Uint64(&v.EveryMS)
	wire.Int(c, &v.ScheduledMS)
	wire.Int(c, &v.FinishedMS)
	wire.Uint32(c, &v.NotCompared)
}

func (d *Difference) code(c *wire.Coder) {
	c.Uint64(&d.At)
	wire.Int(c, &d.SinceMS)
}
