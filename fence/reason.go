package fence

import (
	"errors"
	"fmt"
)

// Errors that reject a write. They are preallocated so that a rejection does not allocate.
var (
	// ErrNotYetOpen means that no heartbeat of this incarnation has been acknowledged.
	ErrNotYetOpen = errors.New("LEASE_NOT_YET_OPEN: no heartbeat of this incarnation has been acknowledged by the leader; " +
		"the write has to wait for the first ack")
	// ErrLapsed means that the deadline has passed. The node keeps its state, and an ack to a later heartbeat reopens the
	// lease.
	ErrLapsed = errors.New("LEASE_LAPSED: the lease of this node has lapsed and the leader may reassign its work; " +
		"the write has to wait for an ack to a later heartbeat")
	// ErrMargin means that the lease is valid, but the write might take effect after the deadline.
	ErrMargin = errors.New("LEASE_MARGIN: the remaining lease is shorter than the sink's maximum write time; " +
		"the write has to wait for an ack to a later heartbeat")
	// ErrReopened means that the lease has lapsed since the caller claimed its sink.
	ErrReopened = errors.New("LEASE_REOPENED: the lease has lapsed and been renewed since this writer's claim at the sink; " +
		"claim again before writing")
	// ErrFenced is permanent: the node must drop all work and register a new incarnation.
	ErrFenced = errors.New("LEASE_FENCED: this incarnation is permanently fenced and owns no work; " +
		"drop its work and register as a new incarnation")
)

// State determines whether writes may start.
type State uint8

const (
	// Closed: no write may start until an ack opens the lease.
	Closed State = iota + 1
	// Open: writes may start.
	Open
	// Fenced: no write may ever start under this incarnation.
	Fenced
)

// String names the state as status output shows it.
func (s State) String() string {
	switch s {
	case Closed:
		return "closed"
	case Open:
		return "open"
	case Fenced:
		return "fenced"
	default:
		return fmt.Sprintf("state(%d)", uint8(s))
	}
}

// Reason explains why a lease is not open.
type Reason uint8

const (
	// ReasonNone: the lease is open.
	ReasonNone Reason = iota + 1
	// ReasonNotYetOpen: no ack yet.
	ReasonNotYetOpen
	// ReasonLapsed: the deadline passed without a newer ack.
	ReasonLapsed
	// ReasonExpired: a server reported the incarnation as expired or fenced.
	ReasonExpired
	// ReasonClockStall: the node's clock stalled relative to the leader's.
	ReasonClockStall
	// ReasonClockBack: one of the node's clocks went backwards.
	ReasonClockBack
	// ReasonReplaced: the process has a newer incarnation.
	ReasonReplaced
	// ReasonShutdown: the process is stopping.
	ReasonShutdown
)

// String is the stable code of the reason.
func (r Reason) String() string {
	switch r {
	case ReasonNone:
		return "NONE"
	case ReasonNotYetOpen:
		return "LEASE_NOT_YET_OPEN"
	case ReasonLapsed:
		return "LEASE_LAPSED"
	case ReasonExpired:
		return "INCARNATION_EXPIRED"
	case ReasonClockStall:
		return "CLOCK_STALLED"
	case ReasonClockBack:
		return "CLOCK_WENT_BACK"
	case ReasonReplaced:
		return "INCARNATION_REPLACED"
	case ReasonShutdown:
		return "SHUTTING_DOWN"
	default:
		return fmt.Sprintf("reason(%d)", uint8(r))
	}
}

// AckResult is the effect of an ack.
type AckResult uint8

const (
	// AckExtended: the lease was open and its deadline moved.
	AckExtended AckResult = iota + 1
	// AckOpened: the lease was closed and is now open. Sinks must be claimed again.
	AckOpened
	// AckLate: the heartbeat is too old to renew the lease; ignored.
	AckLate
	// AckOld: this heartbeat or a newer one was already acknowledged; ignored.
	AckOld
	// AckOldTerm: the ack is from a stale term; ignored.
	AckOldTerm
	// AckForeign: the ack is for another incarnation or for a heartbeat that was never sent; ignored.
	AckForeign
	// AckStalled: the ack proves that the node's clock stalled; the lease is now fenced.
	AckStalled
	// AckFenced: the lease was already fenced; ignored.
	AckFenced
)

// String names the result.
func (a AckResult) String() string {
	switch a {
	case AckExtended:
		return "extended"
	case AckOpened:
		return "opened"
	case AckLate:
		return "late"
	case AckOld:
		return "old"
	case AckOldTerm:
		return "old term"
	case AckForeign:
		return "foreign"
	case AckStalled:
		return "stalled"
	case AckFenced:
		return "fenced"
	default:
		return fmt.Sprintf("ack(%d)", uint8(a))
	}
}
