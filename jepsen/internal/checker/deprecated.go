package checker

import (
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/changelog"
	"github.com/weir-project/weir/jepsen/internal/evidence"
)

// This file keeps the names that release 0.2.0 exported and that have been replaced.

// Tenure is the former name of OwnershipInterval.
//
// Deprecated: Use [OwnershipInterval].
type Tenure = OwnershipInterval

// Tenures is the former name of OwnershipIntervals.
//
// Deprecated: Use [OwnershipIntervals].
func Tenures(agents *evidence.Agents, incarnations []cluster.Incarnation) []*OwnershipInterval {
	return OwnershipIntervals(agents, incarnations)
}

// Reign is the former name of LeaderChange.
//
// Deprecated: Use [LeaderChange].
type Reign = LeaderChange

// Hold is the former name of PlacementInterval.
//
// Deprecated: Use [PlacementInterval].
type Hold = PlacementInterval

// Blow is the former name of FaultEffect.
//
// Deprecated: Use [FaultEffect].
type Blow = FaultEffect

// Blows is the former name of FaultEffects.
//
// Deprecated: Use [FaultEffects].
func Blows(effects []FaultEffect, agents *evidence.Agents, incarnations []cluster.Incarnation, lease time.Duration) *Report {
	return FaultEffects(effects, agents, incarnations, lease)
}

// Trouble is the former name of FaultInterval.
//
// Deprecated: Use [FaultInterval].
type Trouble = FaultInterval

// Budget is the former name of PlannedRestarts.
//
// Deprecated: Use [PlannedRestarts].
func Budget(ops []*history.Operation, faults []FaultInterval, timeout time.Duration) *Report {
	return PlannedRestarts(ops, faults, timeout)
}

// Rest is the former name of Convergence.
//
// Deprecated: Use [Convergence].
type Rest = Convergence

// Left is the former name of PendingWork.
//
// Deprecated: Use [PendingWork].
type Left = PendingWork

// Loss is the former name of EndedPlacement.
//
// Deprecated: Use [EndedPlacement].
type Loss = EndedPlacement

// Surrenders is the former name of Revocations.
//
// Deprecated: Use [Revocations].
func Surrenders(agents *evidence.Agents, ended []EndedPlacement) *Report {
	return Revocations(agents, ended)
}

// Sighting is the former name of WatchObservation.
//
// Deprecated: Use [WatchObservation].
type Sighting = WatchObservation

// Mark is the former name of WatermarkSample.
//
// Deprecated: Use [WatermarkSample].
type Mark = WatermarkSample

// Spread is the former name of Histogram.
//
// Deprecated: Use [Histogram].
type Spread = Histogram

// Steps is the former name of Buckets.
//
// Deprecated: Use [Histogram.Buckets].
func (h Histogram) Steps() []int { return h.Buckets() }

// StepFrom is the former name of BucketBound.
//
// Deprecated: Use [BucketBound].
func StepFrom(bucket int) int64 { return BucketBound(bucket) }

// Blame is the former name of NodeConcern.
//
// Deprecated: Use [NodeConcern].
type Blame = NodeConcern

// Event is the former name of Barrier.
//
// Deprecated: Use [Barrier].
type Event = Barrier

// EventLog is the former name of ExpectedBarriers.
//
// Deprecated: Use [ExpectedBarriers].
type EventLog = ExpectedBarriers

// Events is the former name of BarrierOrder.
//
// Deprecated: Use [BarrierOrder].
func Events(feed string, entries []evidence.Entry, steps []evidence.Step, every, from, to uint64) *Report {
	return BarrierOrder(feed, entries, steps, every, from, to)
}

// Lasted is the former name of OutageDurations.
//
// Deprecated: Use [OutageDurations].
func Lasted(agents *evidence.Agents, kind string, outages []Outage) (durations []time.Duration, missing int) {
	return OutageDurations(agents, kind, outages)
}

// Band is the former name of OutageBounds.
//
// Deprecated: Use [OutageBounds].
type Band = OutageBounds

// Refused is the former name of FencedCalls.
//
// Deprecated: Use [FencedCalls].
func Refused(agents *evidence.Agents, sink string) int { return FencedCalls(agents, sink) }

// Linear is the former name of Linearizability.
//
// Deprecated: Use [Linearizability].
func Linear(ops []*history.Operation, bound time.Duration) *Report {
	return Linearizability(ops, bound)
}

// Unsearched is the former name of IncompleteSearch.
//
// Deprecated: Use [IncompleteSearch].
func Unsearched(err error) *Report { return IncompleteSearch(err) }

// MostOperations is the former name of MaxOperations.
//
// Deprecated: Use [MaxOperations].
const MostOperations = MaxOperations

// MostOpen is the former name of MaxOpenOperations.
//
// Deprecated: Use [MaxOpenOperations].
const MostOpen = MaxOpenOperations

// Arrival is the former name of AtLeastOnceDelivery.
//
// Deprecated: Use [AtLeastOnceDelivery].
func Arrival(sink string, entries []evidence.Entry, want *changelog.Replica) *Report {
	return AtLeastOnceDelivery(sink, entries, want)
}
