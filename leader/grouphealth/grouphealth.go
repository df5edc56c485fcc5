// Package grouphealth computes whether the shards of a group are working. The API, the concerns, the history and the metrics all
// report its result, so they cannot disagree. Like a changefeed's health, it is derived and not stored.
package grouphealth

import (
	"cmp"
	"slices"
	"time"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/concern"
	"github.com/weir-project/weir/internal/base/liveness"
	"github.com/weir-project/weir/leader/policy/crashpolicy"
)

// State summarizes a group. Its values are those of weir.v1.Group.health.
type State string

// The states.
const (
	OK       State = "ok"
	Degraded State = "degraded" // some shards or workers have a problem
	Stalled  State = "stalled"  // no shard works
	Paused   State = "paused"
	Removing State = "removing"
	// Unknown replaces OK on a server that has not heard the shards' workers: a follower, or a leader that has just been elected. It
	// also does so until a shard's new owner has measured its lag.
	Unknown State = "unknown"
)

// States lists every state.
func States() []State { return []State{OK, Degraded, Stalled, Paused, Removing, Unknown} }

// Reason codes that only groups have.
const (
	ReasonNoWorker     = "NO_WORKER"
	ReasonShardUnowned = "SHARD_UNOWNED"
	ReasonShardFailing = "SHARD_FAILING"
	ReasonShardStalled = "SHARD_STALLED"

	ReasonShardRestarting = "SHARD_RESTARTING"
	ReasonShardIsolated   = "SHARD_ISOLATED"
	ReasonShardCapacity   = "SHARD_CAPACITY"
	ReasonResizeWaiting   = "RESIZE_WAITING"
	ReasonWarmUpFailing   = "WARM_UP_FAILING"
	ReasonWorkersCrashing = "WORKERS_CRASHING"
)

// ReasonWorkerSuspect was released with the spelling that changefeeds have for their agents.
const ReasonWorkerSuspect = "NODE_SUSPECT"

// Health is the result for one group.
type Health struct {
	State State
	// Running counts the shards that are working (see Evaluator.Working), and Workers the live nodes that the leader hears.
	Shards, Running, Workers int
	// A shard that is not working counts as the first of these that applies, unless it is in a brief handover.
	Parked, Failing, Unowned, Stalled int
	// ParkedOnRequest counts the parked shards that a user has parked. They cause no finding of their own; see obstacles.go.
	ParkedOnRequest int
	// Troubled counts the shards that have a problem of their own, of which up to Tolerated require no action. Worst has the newest.
	Troubled, Tolerated int
	Worst               []Trouble
	// Idle counts the workers that have no shard, by the reason for that.
	Idle map[string]int
	// Concerns has at most one element for each reason code, however many shards are affected.
	Concerns []concern.Concern
	// Lag is the highest that a worker reports, or nil.
	Lag *Lag
	// HighestLags has those of single shards, unless they are zero. Unlike Lag, it does not wait for shards that have none.
	HighestLags []Lag
	// WatchedBy and Unwatched are as in weir.v1.Group.
	WatchedBy []string
	Unwatched string
	// Watermark is 0 until every shard has reported a number.
	Watermark uint64
	// Barriers is nil for a group that has never had one.
	Barriers *Barriers
}

// Input is what the health of a group is computed from. Only View is required; without the rest, the result is what the replicated
// state alone says.
type Input struct {
	View *fsm.View
	// WallMS is the present in Unix milliseconds. By default it is the time of the view.
	WallMS int64
	// Contact and Progress are known only to the leader.
	Contact  func(*fsm.Node) liveness.Contact
	Progress func(fsm.DispatcherID) (session.Progress, bool)
	// LastProgress returns the last report of a placement that has ended, if the leader still has it.
	LastProgress func(*fsm.PlacementRecord) (session.Progress, bool)
	// ReportsNumbers says whether the shards report numbers, although the watermark may not have risen yet.
	ReportsNumbers func() bool
	// LacksNumberFor is for how long some shard has always been without a number.
	LacksNumberFor time.Duration
	// Suspects returns the workers that the scheduler avoids. The scheduler is in a higher layer, so the caller asks it.
	Suspects func() []Suspect
	// Rejections describes the workers that the servers turn away.
	Rejections []Rejection
	// Recorded returns the date of one of the group's concerns, if the history has its beginning and not its end.
	Recorded func(reason string) (unixMS int64, open bool)
	// Abandoned reports that no caller waits for the result any longer. Evaluate then stops early, and its result must be discarded.
	Abandoned func() bool
}

// Suspect is a worker that the scheduler avoids.
type Suspect struct {
	Node     fsm.NodeName
	Failures int
	// LastMS, Reason and Detail describe the latest failure.
	LastMS         uint64
	Reason, Detail string
}

// Evaluator evaluates one group in one view.
type Evaluator struct {
	Input

	meta     fsm.Meta
	group    fsm.Group
	crashes  *crashpolicy.Assessment
	workers  []*worker
	workerOf map[fsm.Incarnation]*worker
	// measuresLags is set if any worker has a function for the lag.
	measuresLags bool
	// hasRoom is set if some worker could take another shard.
	hasRoom bool
}

// New reads the group's workers.
func New(in Input, group fsm.Group) *Evaluator {
	e := &Evaluator{Input: in, meta: in.View.Meta(), group: group, workerOf: map[fsm.Incarnation]*worker{}}
	e.WallMS = cmp.Or(e.WallMS, e.View.WallMS(e.meta.TimeMS, int64(e.meta.TimeMS)))
	if e.Recorded == nil {
		e.Recorded = func(string) (int64, bool) { return 0, false }
	}
	e.crashes = crashpolicy.Assess(in.View, &group)
	e.readWorkers()
	e.measuresLags = slices.ContainsFunc(e.workers, func(w *worker) bool { return w.Watchers.LagLimitMS > 0 })
	return e
}

// Evaluate reads every shard of the group.
func (e *Evaluator) Evaluate() Health {
	c := e.count()
	h := Health{
		Shards: c.shards, Running: c.working, Workers: e.countWorkers((*worker).heard),
		Failing: c.failing.count + c.quarantined, Unowned: c.unowned.count + c.excess.count, Stalled: c.stalled.count + c.saving,
		Parked: c.parked.count + c.parkedOnRequest, ParkedOnRequest: c.parkedOnRequest,
		Troubled: c.troubled, Tolerated: e.tolerated(&c), Worst: c.worst,
		HighestLags: slices.DeleteFunc(slices.Clone(c.lags), func(l Lag) bool { return l.LagMS == 0 }),
		Idle:        e.idleWorkers(), Watermark: e.group.Watermark.TS, Barriers: e.barriers(),
	}
	h.WatchedBy, h.Unwatched = e.watchers()
	lag, awaitsLag := e.groupLag(&c, h.WatchedBy)
	h.Lag = lag
	h.Concerns = e.withRejections(slices.Concat(e.unsavedState(), e.findings(&c), e.Stragglers(), e.ineligibleWorkers()))
	switch {
	case e.group.Status == fsm.ChangefeedIsRemoving:
		h.State = Removing
	case e.group.Status != fsm.ChangefeedRunning:
		h.State = Paused
	case len(h.Concerns) == 0 && (c.awaited > 0 || awaitsLag || h.Shards > h.ParkedOnRequest && h.Workers == 0):
		h.State = Unknown
	case len(h.Concerns) == 0:
		h.State = OK
	case c.working+c.perhapsWorking == 0 && c.parked.count+h.Failing+h.Unowned+h.Stalled > 0:
		h.State = Stalled
	default:
		h.State = Degraded
	}
	return h
}

// wall converts state-machine time to Unix milliseconds.
func (e *Evaluator) wall(logMS uint64) int64 { return e.View.WallMS(logMS, e.WallMS) }

// before returns the Unix milliseconds that lie the given duration back.
func (e *Evaluator) before(d time.Duration) int64 { return e.WallMS - max(d.Milliseconds(), 0) }
