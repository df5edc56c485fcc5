package fsm

import (
	"fmt"
	"slices"

	"github.com/weir-project/weir/fsm/internal/wire"
)

// CancelCode says why a group's barrier was canceled.
type CancelCode uint8

// The causes of a cancellation. The comments name the subject of a [Cancellation].
const (
	CancelOnRequest CancelCode = iota + 1 // the user
	CancelDeadline                        // a missing shard, if there is one
	CancelGroupPaused
	CancelShardParked       // the shard
	CancelShardFatal        // the shard
	CancelShardFailing      // the shard
	CancelShardUnowned      // the shard
	CancelWorkerUnsupported // the worker
	CancelNoAction
	CancelNoShards
	CancelTooManyShards
	CancelRestored
	CancelValuesTooLarge
	CancelSuperseded // the requested barrier
	CancelStoreRestarted
)

// String returns the stable code, or "" for the zero value.
func (c CancelCode) String() string {
	if c == 0 {
		return ""
	}
	return enumName([]string{
		CancelOnRequest: "on_request", CancelDeadline: "deadline", CancelGroupPaused: "group_paused", CancelShardParked: "shard_parked",
		CancelShardFatal: "shard_fatal_error", CancelShardFailing: "shard_failing", CancelShardUnowned: "shard_unowned",
		CancelWorkerUnsupported: "worker_unsupported", CancelNoAction: "no_worker_has_action", CancelNoShards: "no_shards",
		CancelTooManyShards: "too_many_shards", CancelRestored: "cluster_restored", CancelValuesTooLarge: "values_too_large", CancelSuperseded: "superseded",
		CancelStoreRestarted: "store_restarted",
	}, c)
}

// Cancellation is the cause for which a group's barrier has ended, or is about to end, without completing.
type Cancellation struct {
	Code    CancelCode
	Subject string
	// After a deadline, Missing of the group's Shards had not arrived, and the subject was in Phase.
	Missing, Shards uint32
	Phase           Phase
}

func (c *Cancellation) code(coder *wire.Coder) {
	wire.Uint8(coder, &c.Code)
	wire.Str(coder, &c.Subject)
	wire.Uint32(coder, &c.Missing)
	wire.Uint32(coder, &c.Shards)
	wire.Uint8(coder, &c.Phase)
}

const (
	tooManyShards = "the group has more than 10,000 shards"
	noShards      = "the group has no shards"
	noCheckpoints = "it has an older library, or joined before the cluster had feature level 9"
	noAction      = "the group has an action, and none of its live workers has it"
)

// sentence describes the cause for people. Level 8 stores these sentences, so copy one to replay_rules.go before rewording it.
func (c *Cancellation) sentence() string {
	switch c.Code {
	case CancelOnRequest:
		return "it was canceled" + prefixed(" by ", c.Subject)
	case CancelDeadline:
		if c.Subject == "" {
			return "its deadline has passed, and no worker with the group's action had a shard"
		}
		return fmt.Sprintf("its deadline has passed, and %d of %d shards had not arrived, such as shard %s, which was %s",
			c.Missing, c.Shards, c.Subject, c.Phase)
	case CancelGroupPaused:
		return "the group was paused"
	case CancelShardParked:
		return "shard " + c.Subject + " was parked"
	case CancelShardFatal:
		return "shard " + c.Subject + " was parked after a fatal error"
	case CancelShardFailing:
		return "shard " + c.Subject + " kept failing"
	case CancelShardUnowned:
		return "shard " + c.Subject + " had no owner"
	case CancelWorkerUnsupported:
		return "worker " + c.Subject + " has joined, and does not support barriers"
	case CancelNoAction:
		return noAction
	case CancelNoShards:
		return noShards
	case CancelTooManyShards:
		return tooManyShards
	case CancelRestored:
		return "the cluster was restored to an earlier state"
	case CancelValuesTooLarge:
		return fmt.Sprintf("the values of its shards had more than %d bytes in all", MaxArrivalBytes)
	case CancelSuperseded:
		return "barrier " + c.Subject + " was requested before any shard had arrived"
	case CancelStoreRestarted:
		return "the database of its action had restarted or failed over, and may have lost commits that the arrivals describe"
	}
	return ""
}

// CancelCause says why a group's barrier was canceled, for people. It is empty for any other.
func (b *Barrier) CancelCause() string {
	if b.Cancellation.Code == 0 {
		return b.Notes
	}
	return b.Cancellation.sentence()
}

// withCause returns the barrier with the cause of its cancellation.
func (d *data) withCause(b Barrier, why Cancellation) Barrier {
	if d.codesCancellations() {
		b.Cancellation, b.Notes = why, ""
	} else {
		b.Notes = why.sentence()
	}
	return b
}

// CancelBarrier ends a group's barrier without its action, so that the shards continue.
type CancelBarrier struct {
	Group, Name string
	// Force also cancels a barrier whose action has begun. The shard that runs the action is stopped first, because the others must
	// not continue while the action can still read. The action may commit meanwhile. A checkpoint stops no shard, and ends at once.
	Force bool
}

func (m *CancelBarrier) apply(s *State, x entryContext) Verdict {
	if err := CheckBarrierName(m.Name); err != nil {
		return malformed(err.Error())
	}
	group, v := s.groupNamed(m.Group)
	if !v.OK() {
		return v
	}
	b, known := s.GroupBarrierNamed(&group, m.Name)
	switch {
	case !known:
		return rejected(UnknownBarrier, Facts{Changefeed: group.Name, ChangefeedID: group.ID}.withBarrierName(m.Name))
	case b.Result == BarrierWritten:
		return rejected(BarrierCompleted, s.barrierFacts(b))
	case b.Status == BarrierEnded:
		return accepted(s.barrierFacts(b))
	case b.Begun() && !m.Force:
		return rejected(BarrierBegun, s.barrierFacts(b))
	}
	b = s.withCause(b, Cancellation{Code: CancelOnRequest, Subject: x.by})
	if row, _ := s.Dispatcher(b.Writer); b.heldBy(row) && b.StopsShards() {
		b.Canceling = true
		s.setBarrier(b)
		s.stopForPause(row, BarrierCanceled.String(), x)
	} else {
		s.voidGroupBarrier(b, x)
	}
	b, _ = s.GroupBarrier(b.Key)
	return accepted(s.barrierFacts(b))
}

// interruptBarrier cancels a group's barrier that can no longer complete, unless its action has begun.
func (s *State) interruptBarrier(group ChangefeedID, why Cancellation, x entryContext) {
	if b, open := s.OpenGroupBarrier(group); open && !b.Begun() {
		s.cancelGroupBarrier(b, why, x)
	}
}

// restartAfterStore cancels a barrier whose action has refused to commit. Any running shard may remember progress that the store has lost,
// and would have the next barrier canceled too, so all of them start again.
func (s *State) restartAfterStore(b Barrier, x entryContext) {
	s.cancelGroupBarrier(b, Cancellation{Code: CancelStoreRestarted}, x)
	for _, listed := range slices.Collect(s.dispatchersOfFeed(b.Key.Changefeed)) {
		if row, exists := s.Dispatcher(listed.ID); exists && (row.Phase == Running || row.Phase == Starting) {
			s.stopForPause(row, BarrierCanceled.String(), x)
		}
	}
}

// canBeRequestedAgain reports whether a barrier was canceled at a point at which its action could not commit.
func (b *Barrier) canBeRequestedAgain() bool {
	return b.Result == BarrierVoid && (!b.Begun() || b.Cancellation.Code == CancelStoreRestarted)
}

// voidGroupBarriers is for a restore. The lost cluster may have ended these barriers, after which the arrivals describe nothing.
func (s *State) voidGroupBarriers(x entryContext) {
	for _, b := range slices.Collect(s.barriers.all()) {
		if b.OfGroup() {
			s.cancelGroupBarrier(b, Cancellation{Code: CancelRestored}, x)
		}
	}
}

func (d *data) overdue(b Barrier) Cancellation {
	members, behind, _ := d.BarrierProgress(b.Key)
	for row := range d.BarrierMissing(b) {
		t, _ := d.Table(row.Table)
		return Cancellation{Code: CancelDeadline, Subject: t.Name, Missing: uint32(behind), Shards: uint32(members), Phase: row.Phase}
	}
	return Cancellation{Code: CancelDeadline}
}

func (s *State) cancelGroupBarrier(b Barrier, why Cancellation, x entryContext) {
	s.voidGroupBarrier(s.withCause(b, why), x)
}

// voidGroupBarrier ends a barrier that has its cause already.
func (s *State) voidGroupBarrier(b Barrier, x entryContext) {
	if !b.Begun() {
		s.dropArrivals(b.Key)
	}
	s.endGroupBarrier(b, BarrierVoid, x)
}
