package fsm

import (
	"cmp"

	"github.com/weir-project/weir/fsm/internal/wire"
)

// The default and the bounds of a changefeed's lag threshold.
const (
	defaultLagThresholdMS = 60_000
	MinLagThresholdMS     = 1000
	MaxLagThresholdMS     = 30 * 24 * 60 * 60 * 1000
)

// EffectiveLagThresholdMS returns the lag above which the changefeed's health is degraded.
func (f *Changefeed) EffectiveLagThresholdMS() uint64 {
	return cmp.Or(f.LagThresholdMS, defaultLagThresholdMS)
}

// SetLagThreshold sets the lag threshold of a changefeed, which may be running. Zero restores the default. No rule of the state
// machine reads the threshold; it is stored so that every leader judges the lag alike.
type SetLagThreshold struct {
	Name        string
	ThresholdMS uint64
}

func (m *SetLagThreshold) apply(s *State, _ entryContext) Verdict {
	feed, v := s.feedNamed(m.Name)
	if !v.OK() {
		return v
	}
	if m.ThresholdMS != 0 && (m.ThresholdMS < MinLagThresholdMS || m.ThresholdMS > MaxLagThresholdMS) {
		return malformed("the lag threshold is not between 1 second and 30 days")
	}
	feed.LagThresholdMS = m.ThresholdMS
	s.setChangefeed(feed)
	return v
}

// Kind implements [Command].
func (*SetLagThreshold) Kind() CommandKind { return KindSetLagThreshold }

// Code implements [Command].
func (m *SetLagThreshold) Code(c *wire.Coder) {
	wire.Str(c, &m.Name)
	c.Uint64(&m.ThresholdMS)
}
