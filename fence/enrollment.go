package fence

import (
	"math"
	"time"

	"github.com/weir-project/weir/fence/clock"
)

// A renewal through the log costs a disk sync on every server. An enrolled incarnation is renewed in the leader's memory
// instead. Its LastTick then stays the same, so the compare-and-set no longer protects such a renewal from an expiry. The
// tracker's lock orders the two instead:
//
//   - If CaptureEnrolled comes first, it records the heartbeat's arrival, and Due waits from then.
//   - If Due comes first, it ends the enrollment. The expiry may then be in flight for any length of time, so only a tick can
//     renew the lease again, which defeats the expiry or is rejected because of it.
//
// The package comment has the rest of the proof, which concerns other leaders.

// enrollment is one incarnation's record of renewals outside the log.
type enrollment struct {
	// enrolledTick is the latest tick that has enrolled the incarnation, and dueTick the latest for which Due has returned it. A
	// flag would not do, because a leader that pauses can call Enroll for a tick that is already due.
	enrolledTick, dueTick uint64
	renewed               bool
	renewedAt             clock.Reading // the arrival of the last heartbeat that CaptureEnrolled has returned
}

func (e *enrollment) enrolled() bool { return e.enrolledTick > e.dueTick }

func (e *enrollment) sinceRenewal(now clock.Reading) time.Duration {
	if !e.renewed {
		return math.MaxInt64
	}
	return clock.MinElapsed(e.renewedAt, now)
}

// Enroll lets the incarnations of a released batch be renewed without further ticks. index is that of the batch's tick. Call it
// only if the first entry of the next term will become the LastTick of every incarnation that has a tick in this one.
func (t *Tracker) Enroll(b *Batch, index uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, h := range b.heartbeats {
		// The contact is not looked up again. If it has been discarded meanwhile, a new one would not know that it was due.
		h.contact.enrolledTick = index
	}
}

// CaptureEnrolled returns the heartbeats of enrolled incarnations that were received since the last call. The leader must then
// have a majority of the servers confirm its term, with messages that are sent after this call. If they do, it passes the batch
// to Release. Whether or not they do, the heartbeats count as renewals for Due.
func (t *Tracker) CaptureEnrolled() *Batch {
	t.mu.Lock()
	defer t.mu.Unlock()
	b := t.capture(true)
	for _, h := range b.heartbeats {
		h.contact.renewed, h.contact.renewedAt = true, h.receivedAt
	}
	return b
}
