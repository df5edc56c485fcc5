package fence

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/weir-project/weir/fence/clock"
)

// MaxLease is the longest lease that a node may register with. It is a constant because a restored cluster may not know the
// earlier nodes, and must still wait out all their leases; see [MaxWait].
const MaxLease = 30 * time.Second

// MinLease is the shortest lease that a node may register with.
const MinLease = 200 * time.Millisecond

// minTimeoutLease is the shortest lease from which timeouts are derived; see [Timing.TimeoutLease].
const minTimeoutLease = time.Second

// EffectWait returns how long a server must wait, after a process is reported to have exited, for its last write to take
// effect at a sink with maximum write time w. It allows for a fast server clock.
func EffectWait(w time.Duration, server clock.Class) time.Duration {
	return clock.ScaleUp(max(0, w), clock.Million+server.Drift(), clock.Million)
}

// Timing holds the durations of the lease protocol. Nodes and servers share the type so that they derive the same bounds.
// Both sides use the lease recorded at the node's registration.
type Timing struct {
	// Lease is L: how long after sending an acknowledged heartbeat a node may write, on the node's clock.
	Lease time.Duration
	// Heartbeat is H: the period of a node's heartbeats.
	Heartbeat time.Duration
	// Tick is the period at which the leader renews leases.
	Tick time.Duration
	// RoundTrip is the longest round trip between a node and the leader that must not close the gate.
	RoundTrip time.Duration
	// Commit is the longest time for a tick or a quorum check (the 99.9th percentile) that must not close the gate.
	Commit time.Duration
	// Pause is the longest pause of a node's process (garbage collection, CPU contention) that must not close the gate.
	Pause time.Duration
	// Election is the time from the loss of a leader to the next leader's first commit.
	Election time.Duration
	// Reconnect is the time for a node to find the new leader and open its session.
	Reconnect time.Duration
}

// DefaultTiming returns durations that tolerate a leader change without pausing writers.
func DefaultTiming() Timing {
	return Timing{
		Lease:     2 * time.Second,
		Heartbeat: 250 * time.Millisecond,
		Tick:      100 * time.Millisecond,
		RoundTrip: 50 * time.Millisecond,
		Commit:    200 * time.Millisecond,
		Pause:     200 * time.Millisecond,
		Election:  900 * time.Millisecond,
		Reconnect: 250 * time.Millisecond,
	}
}

// FastTiming halves the time of a failover; writers may pause at a leader change, see PausesAtLeaderChange.
func FastTiming() Timing {
	t := DefaultTiming()
	t.Lease = time.Second
	return t
}

// WithLease returns t with another lease. A lease below 1 s is too short for the usual heartbeat period and allowances, so these
// are scaled down in proportion to the lease. Tick is not scaled, because one leader ticks for all nodes, whatever their leases.
func (t Timing) WithLease(lease time.Duration) Timing {
	t.Lease = lease
	if lease >= minTimeoutLease {
		return t
	}
	d := DefaultTiming()
	share := func(of time.Duration) time.Duration { return of * lease / d.Lease }
	t.Heartbeat, t.RoundTrip, t.Commit, t.Pause = share(d.Heartbeat), share(d.RoundTrip), share(d.Commit), share(d.Pause)
	return t
}

// TimeoutLease returns the lease from which timeouts that affect only liveness are derived, such as those of sessions and
// SQL statements. It is at least 1 s, because fractions of a shorter lease would expire during healthy operation. Gates and
// expiry always use the lease itself.
func (t Timing) TimeoutLease() time.Duration { return max(t.Lease, minTimeoutLease) }

// ReconnectGrace returns how long a leader lets nodes reconnect before it expires them, after an election or any other time in
// which it could not hear them. A node may need a backoff, an attempt at the lost leader, and one at the new one.
// Waiting longer than [Wait] is always safe.
func (t Timing) ReconnectGrace() time.Duration { return 3 * t.Reconnect }

// Wait returns W, how long a server must wait on its own clock before expiring a lease: ceil(lease*(1+server drift)/(1-node
// drift)). This allows for a slow node clock and a fast server clock. A negative lease or an overflow yields the maximum
// duration.
func Wait(lease time.Duration, node, server clock.Class) time.Duration {
	if lease < 0 {
		return math.MaxInt64
	}
	return clock.ScaleUp(lease, clock.Million+server.Drift(), clock.Million-node.Drift())
}

// MaxWait returns the wait for the longest lease under worst-case drift. After it, even unknown nodes have stopped writing.
func MaxWait() time.Duration { return Wait(MaxLease, clock.Monotonic, clock.Monotonic) }

// Wait returns [Wait] for t.Lease.
func (t Timing) Wait(node, server clock.Class) time.Duration { return Wait(t.Lease, node, server) }

// Needed returns the shortest lease under which a healthy node does not pause.
func (t Timing) Needed() time.Duration {
	return t.Heartbeat + t.RoundTrip + t.Tick + t.Commit + t.Pause
}

// NeededForLeaderChange returns the shortest lease under which a leader change does not pause writers.
func (t Timing) NeededForLeaderChange() time.Duration {
	return t.Election + t.Reconnect + t.Heartbeat
}

// PausesAtLeaderChange reports whether a leader change may pause writers. Callers should warn about that at startup.
func (t Timing) PausesAtLeaderChange() bool { return t.Lease < t.NeededForLeaderChange() }

// FailoverWithin returns the maximum time from the loss of a node to the commit of its expiry, given a stable leader.
func (t Timing) FailoverWithin(node, server clock.Class) time.Duration {
	return t.Wait(node, server) + t.RoundTrip + t.Tick + t.Commit
}

// Overlap returns how long an old owner could keep writing to a sink that checks no tokens after its work is reassigned, if
// both clocks actually have the given drift. It is zero if drift is within the bounds of both classes.
func (t Timing) Overlap(node, server clock.Class, drift clock.PPM) time.Duration {
	stops := clock.ScaleDown(t.Lease, clock.Million, clock.Million-drift)
	reassigned := clock.ScaleDown(t.Wait(node, server), clock.Million, clock.Million+drift)
	return max(0, stops-reassigned)
}

// StepDownAfter returns how long a tick may stay uncommitted before the leader steps down. It is half a lease, which leaves the
// next leader the other half to renew the leases.
func (t Timing) StepDownAfter() time.Duration { return t.Lease / 2 }

// SilenceAfter returns how long a node may send heartbeats with a closed gate, or make no progress on pending orders, before
// ticks stop renewing its lease.
func (t Timing) SilenceAfter() time.Duration { return silenceAfter(t.Lease) }

// UnresponsiveAfter returns how long a process may be unresponsive before its supervisor kills it. Its lease has lapsed by then,
// so it could not write anyway. Killing it releases its locks at the sink before a successor needs them.
func (t Timing) UnresponsiveAfter() time.Duration { return t.TimeoutLease() }

// KeepalivePeriod returns how often a supervised process tells its supervisor that it is responsive.
func (t Timing) KeepalivePeriod() time.Duration { return t.Heartbeat }

func silenceAfter(lease time.Duration) time.Duration { return 2 * lease }

// SettingError reports a setting that would break the protocol.
type SettingError struct {
	// Code is a stable reason code.
	Code string
	// Setting names the field of Timing.
	Setting string
	// Text describes the problem, and NextStep the fix.
	Text, NextStep string
}

// Error returns the code, the text and the next step.
func (e *SettingError) Error() string { return e.Code + ": " + e.Text + "; " + e.NextStep }

// Explain returns the parts of the message.
func (e *SettingError) Explain() (summary, cause, nextStep string) { return e.Text, "", e.NextStep }

// Reason codes of [SettingError].
const (
	CodeLeaseTooLong      = "LEASE_TOO_LONG"
	CodeLeaseTooShort     = "LEASE_TOO_SHORT"
	CodePeriodNotPositive = "PERIOD_NOT_POSITIVE"
	CodeNegativeAllowance = "NEGATIVE_ALLOWANCE"
	CodeWriteTimeTooLong  = "WRITE_TIME_TOO_LONG"
	CodeNoIncarnation     = "NO_INCARNATION"
	CodeUnknownClass      = "UNKNOWN_CLOCK_CLASS"
	CodeNoClock           = "NO_CLOCK"
	CodeNoTerm            = "NO_TERM"
	CodeNoAppends         = "NO_APPEND_TIMES"
)

// Validate returns nil or all violations, each a *SettingError (joined).
func (t Timing) Validate() error {
	var errs []error
	for _, p := range []struct {
		name string
		d    time.Duration
	}{{"Lease", t.Lease}, {"Heartbeat", t.Heartbeat}, {"Tick", t.Tick}} {
		if p.d <= 0 {
			errs = append(errs, &SettingError{
				CodePeriodNotPositive, p.name,
				fmt.Sprintf("%s is %v", p.name, p.d),
				"set it above zero",
			})
		}
	}
	for _, p := range []struct {
		name string
		d    time.Duration
	}{
		{"RoundTrip", t.RoundTrip},
		{"Commit", t.Commit},
		{"Pause", t.Pause},
		{"Election", t.Election},
		{"Reconnect", t.Reconnect},
	} {
		if p.d < 0 {
			errs = append(errs, &SettingError{
				CodeNegativeAllowance, p.name,
				fmt.Sprintf("%s is %v", p.name, p.d),
				"set it to zero or more",
			})
		}
	}
	if len(errs) == 0 {
		errs = t.leaseErrors()
	}
	return errors.Join(errs...)
}

func (t Timing) leaseErrors() []error {
	var errs []error
	if t.Lease > MaxLease {
		errs = append(errs, &SettingError{
			CodeLeaseTooLong, "Lease",
			fmt.Sprintf("lease %v is longer than %v, the longest that any cluster waits for", t.Lease, MaxLease),
			fmt.Sprintf("set it to %v or less", MaxLease),
		})
	}
	if need := t.Needed(); t.Lease < need {
		errs = append(errs, &SettingError{
			CodeLeaseTooShort, "Lease",
			fmt.Sprintf("lease %v is shorter than heartbeat %v + round trip %v + tick %v + commit %v + pause %v, "+
				"so a healthy node would pause", t.Lease, t.Heartbeat, t.RoundTrip, t.Tick, t.Commit, t.Pause),
			fmt.Sprintf("set the lease to %v or more, or shorten the others", need),
		})
	}
	return errs
}

// CheckWriteTime rejects a sink whose maximum write time w leaves no window for writing. Writes stop w before the deadline,
// and up to Needed of the lease has elapsed when a healthy node's next ack arrives.
func (t Timing) CheckWriteTime(w time.Duration) error {
	room := t.Lease - t.Needed()
	if w >= 0 && w <= room {
		return nil
	}
	return &SettingError{
		CodeWriteTimeTooLong, "Lease",
		fmt.Sprintf("a sink that cannot check tokens and writes for up to %v does not fit into lease %v, which leaves %v",
			w, t.Lease, room),
		fmt.Sprintf("lower the sink's longest write time, or set the lease to %v or more (at most %v)", t.Needed()+w, MaxLease),
	}
}
