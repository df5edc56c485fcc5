package dispatcher

import "time"

// Slack measures how close sink calls came to the lease deadline. It covers calls that took effect or may have.
type Slack struct {
	// Known is true once a call has been measured. Least is the minimum lease time remaining when a call returned; it is
	// negative if the call returned after the deadline.
	Known bool
	Least time.Duration
	// Late counts calls that returned after the deadline. A fenced sink rejects such a call if the range has been claimed
	// since. An unfenced sink has exceeded its maximum write time, and two nodes may have written concurrently.
	Late uint64
}

// WriteSlack holds the Slack of sinks that check fencing tokens and of sinks that do not.
type WriteSlack struct{ Fenced, Unfenced Slack }

// recordSlack records the remaining lease time of a call that took effect or may have.
func (k *sinkConn) recordSlack(c *SinkCall) {
	if c.Outcome != CallAccepted && c.Outcome != CallUnknown {
		return
	}
	left := k.inc.Gate.Left(c.Returned)
	// If the lease has lapsed and been renewed during the call, the call was late, but left refers to the new deadline.
	renewed := k.inc.Gate.State().Opening != c.Opening
	n := k.node
	n.mu.Lock()
	defer n.mu.Unlock()
	s := &n.slack.Fenced
	if k.margin > 0 {
		s = &n.slack.Unfenced
	}
	if renewed || left < 0 {
		s.Late++
	}
	if !renewed && (!s.Known || left < s.Least) {
		s.Known, s.Least = true, left
	}
}
