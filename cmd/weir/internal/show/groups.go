package show

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/weir-project/weir/api/weirv1"
)

// Group is a shard group. In a watch it has no counts and no health.
type Group struct {
	ID     uint64 `json:"id"`
	Name   string `json:"name"`
	Status string `json:"status"`
	// Count is 0 for a group of named shards.
	Count               uint32            `json:"count"`
	Require             map[string]string `json:"require,omitempty"`
	SpreadBy            string            `json:"spread_by,omitempty"`
	MaxShardsPerWorker  uint32            `json:"max_shards_per_worker,omitempty"`
	Protected           bool              `json:"protected,omitempty"`
	HasAction           bool              `json:"has_action,omitempty"`
	HasCheckpointAction bool              `json:"has_checkpoint_action,omitempty"`
	CheckpointEveryMS   uint64            `json:"checkpoint_every_ms,omitempty"`
	CreatedAt           uint64            `json:"created_at"`
	Shards              uint32            `json:"shards"`
	Running             uint32            `json:"running"`
	Parked              uint32            `json:"parked"`
	Workers             uint32            `json:"workers"`
	Health              string            `json:"health"`
	Concerns            []Concern         `json:"concerns"`
	Resized             bool              `json:"resized,omitempty"`
	ResizeLeft          uint32            `json:"resize_left,omitempty"`
	AutoResize          *AutoResize       `json:"auto_resize,omitempty"`
	Lag                 *GroupLag         `json:"lag,omitempty"`
	WatchedBy           []string          `json:"watched_by,omitempty"`
	Unwatched           string            `json:"unwatched,omitempty"`
	// These are as in weir.v1.Group.
	MaxFailingShards *uint32        `json:"max_failing_shards,omitempty"`
	ParkedOnRequest  uint32         `json:"parked_on_request,omitempty"`
	Failing          uint32         `json:"failing,omitempty"`
	ToleratedFailing uint32         `json:"tolerated_failing,omitempty"`
	FailingShards    []FailingShard `json:"failing_shards,omitempty"`
	HighestLags      []GroupLag     `json:"highest_lags,omitempty"`
	// Barrier is the open one. Watermark is a string in JSON, because it can exceed 2^53.
	Barrier         *GroupBarrier    `json:"barrier,omitempty"`
	Watermark       int64            `json:"watermark,omitempty,string"`
	WatermarkHolder *WatermarkHolder `json:"watermark_holder,omitempty"`
	// Nodes are the workers that have not ended. They are omitted in lists.
	Nodes []Node `json:"nodes,omitempty"`
}

// FailingShard is a shard that has a problem of its own.
type FailingShard struct {
	Shard  string `json:"shard"`
	Reason string `json:"reason"`
}

// DescribeFailing names the shards that have a problem of their own, newest first, or returns nothing.
func (g *Group) DescribeFailing() string {
	if g.Failing == 0 {
		return ""
	}
	var names []string
	for _, s := range g.FailingShards {
		names = append(names, s.Shard)
	}
	return fmt.Sprintf("%d (tolerated: %d): %s%s", g.Failing, g.ToleratedFailing, strings.Join(names, ", "), textIf(int(g.Failing) > len(names), ", ..."))
}

// DescribeCheckpoints returns nothing for a group that has neither an interval nor an action for them.
func (g *Group) DescribeCheckpoints() string {
	if g.CheckpointEveryMS == 0 {
		return textIf(g.HasCheckpointAction, "on request, with an action")
	}
	return fmt.Sprintf("every %s%s", time.Duration(g.CheckpointEveryMS)*time.Millisecond, textIf(g.HasCheckpointAction, ", with an action"))
}

// MaxFailing is the group's setting, or nothing for the default.
func (g *Group) MaxFailing() string {
	if g.MaxFailingShards == nil {
		return ""
	}
	return strconv.FormatUint(uint64(*g.MaxFailingShards), 10)
}

// GroupLag is the lag of one shard.
type GroupLag struct {
	LagMS   int64  `json:"lag_ms"`
	Shard   string `json:"shard"`
	LimitMS int64  `json:"limit_ms"`
}

// BriefLag is the group's lag for a column, or nothing.
func (g *Group) BriefLag() string {
	if g.Lag == nil {
		return ""
	}
	return Ago(g.Lag.LagMS)
}

// DescribeLag adds the limit to the lag, and the shard that has it.
func (g *Group) DescribeLag() string {
	if g.Lag == nil {
		return ""
	}
	return g.BriefLag() + textIf(g.Lag.LagMS > 0, " in shard "+g.Lag.Shard) + textIf(g.Lag.LimitMS > 0, " (limit "+Ago(g.Lag.LimitMS)+")")
}

// Watchers lists what the group's health rests on.
func (g *Group) Watchers() string {
	return strings.ReplaceAll(strings.Join(g.WatchedBy, ", "), "_", " ")
}

// AutoResize holds the limits within which a group follows its load.
type AutoResize struct {
	Min       uint32 `json:"min"`
	Max       uint32 `json:"max"`
	SplitLoad uint32 `json:"split_load"`
	MergeLoad uint32 `json:"merge_load"`
}

// Resize describes a resize that is under way, or else resizing by load.
func (g *Group) Resize() string {
	switch a := g.AutoResize; {
	case g.ResizeLeft > 0:
		return fmt.Sprintf("to %d shards; %d left to replace", g.Count, g.ResizeLeft)
	case a != nil:
		return fmt.Sprintf("from %d to %d shards; splits at a load of %d per second, merges at %d", a.Min, a.Max, a.SplitLoad, a.MergeLoad)
	default:
		return ""
	}
}

func groupLagRow(lag *weirv1.GroupLag) GroupLag {
	return GroupLag{LagMS: int64(lag.GetLagMs()), Shard: lag.GetShard(), LimitMS: int64(lag.GetLimitMs())}
}

// GroupRow converts an API group.
func GroupRow(g *weirv1.Group) Group {
	row := Group{
		ID: g.GetId(), Name: g.GetName(), Status: Word(g.GetStatus().String(), "GROUP_STATUS_"), Count: g.GetCount(),
		Require: g.GetPlacement().GetRequire(), SpreadBy: g.GetPlacement().GetSpreadBy(), CreatedAt: g.GetCreatedAt(),
		Shards: g.GetShards(), Running: g.GetRunning(), Parked: g.GetParked(), Workers: g.GetWorkers(), Health: g.GetHealth(),
		MaxShardsPerWorker: g.GetMaxShardsPerWorker(), Resized: g.GetResized(), ResizeLeft: g.GetResizeLeft(),
		Concerns: Rows(g.GetConcerns(), ConcernRow), HighestLags: Rows(g.GetHighestLags(), groupLagRow),
		Protected: g.GetProtected(), HasAction: g.GetHasAction(), WatchedBy: g.GetWatchedBy(), Unwatched: g.GetUnwatched(),
		HasCheckpointAction: g.GetHasCheckpointAction(), CheckpointEveryMS: g.GetCheckpointEveryMs(),
		Barrier: GroupBarrierRow(g.GetBarrier()), Watermark: g.GetWatermark(), WatermarkHolder: WatermarkHolderRow(g.GetWatermarkHolder()),
	}
	if g != nil {
		row.MaxFailingShards = g.MaxFailingShards
	}
	row.ParkedOnRequest, row.Failing, row.ToleratedFailing = g.GetParkedOnRequest(), g.GetFailing(), g.GetToleratedFailing()
	for _, s := range g.GetFailingShards() {
		row.FailingShards = append(row.FailingShards, FailingShard{Shard: s.GetShard(), Reason: s.GetReason()})
	}
	if lag := g.GetLag(); lag != nil {
		row.Lag = new(groupLagRow(lag))
	}
	if a := g.GetAutoResize(); a != nil {
		row.AutoResize = &AutoResize{Min: a.GetMinCount(), Max: a.GetMaxCount(), SplitLoad: a.GetSplitLoad(), MergeLoad: a.GetMergeLoad()}
	}
	return row
}

// Kind says how the group's shards are named.
func (g *Group) Kind() string {
	if g.Count == 0 {
		return "named"
	}
	return "numbered"
}

// Shard is the status of one shard.
type Shard struct {
	Name       string `json:"name"`
	Dispatcher uint64 `json:"dispatcher"`
	Phase      string `json:"phase"`
	Working    bool   `json:"working"`
	Node       string `json:"node"`
	Token      string `json:"token"`
	Load       uint64 `json:"load"`
	Failures   uint32 `json:"failures"`
	Parked     bool   `json:"parked"`
	Reason     string `json:"reason"`
	Detail     string `json:"detail"`
	// Error repeats Detail. Since and NextAttempt are in RFC 3339 format.
	Error        string `json:"error,omitempty"`
	Since        string `json:"since,omitempty"`
	NextAttempt  string `json:"next_attempt,omitempty"`
	PinnedNode   string `json:"pinned_node,omitempty"`
	Count        uint32 `json:"count,omitempty"`
	Predecessors string `json:"predecessors,omitempty"`
	Cursors      string `json:"cursors,omitempty"`
	// LoadPerSecond is set only in lists.
	LoadPerSecond uint64 `json:"load_per_second,omitempty"`
	// LagMS is nil unless the shard's worker reports it.
	LagMS *uint64 `json:"lag_ms,omitempty"`
}

// ShardRow converts an API shard.
func ShardRow(s *weirv1.Shard) Shard {
	return Shard{
		Name: s.GetName(), Dispatcher: s.GetDispatcher(), Phase: Phase(s.GetPhase()), Node: s.GetNode(), Token: FencingToken(s.GetToken()),
		Load: s.GetLoad(), Failures: s.GetFailures(), Parked: s.GetParked(), Reason: s.GetReason(), Detail: s.GetDetail(),
		Working: s.GetWorking(), Error: s.GetError(), PinnedNode: s.GetPinnedNode(),
		Since: EventTime(s.GetSinceUnixMs()), NextAttempt: EventTime(s.GetNextAttemptUnixMs()), Count: s.GetCount(),
		Predecessors: s.GetPredecessors(), Cursors: s.GetCursors(), LagMS: s.LagMs,
	}
}

// Lag is the shard's lag for a column, or nothing.
func (s *Shard) Lag() string {
	if s.LagMS == nil {
		return ""
	}
	return Ago(int64(*s.LagMS))
}

// Problem describes why the shard is parked or failing, if it is.
func (s *Shard) Problem() string {
	return textIf(s.Parked, "parked: ") + s.Reason + textIf(s.Detail != "", ": "+OneLine(cmp.Or(s.Error, s.Detail)))
}

// State says in a word or two whether the shard works.
func (s *Shard) State() string {
	switch {
	case s.Parked:
		return "parked"
	case s.Working:
		return "working"
	default:
		return "not working"
	}
}

// Route is a shard and its owner, whose fields are empty unless the shard is running.
type Route struct {
	Shard      string `json:"shard"`
	Dispatcher uint64 `json:"dispatcher"`
	Node       string `json:"node"`
	Address    string `json:"address"`
	Token      string `json:"token"`
}

// RouteRow converts an API owner.
func RouteRow(o *weirv1.Owner) Route {
	return Route{Shard: o.GetShard(), Dispatcher: o.GetDispatcher(), Node: o.GetNode(), Address: o.GetAddress(), Token: FencingToken(o.GetToken())}
}

// FencingToken formats an epoch as the integer that a worker stores. It is a string in JSON, because it exceeds 2^53.
func FencingToken(epoch uint64) string { return textIf(epoch != 0, strconv.FormatUint(epoch, 10)) }

// Subject names the dispatcher's work: GROUP/SHARD, or a changefeed's key range.
func (d *Dispatcher) Subject() string {
	if d.Shard {
		return d.Changefeed + "/" + d.Table
	}
	return d.Changefeed + " " + TableLabel(d.Table) + " " + d.Keys
}

// Target names the dispatcher or the shard that the operator acts on.
func (o *Operator) Target() string {
	if o.Shard {
		return "shard " + o.Table + " of group " + o.Changefeed
	}
	return "dispatcher " + strconv.FormatUint(o.Dispatcher, 10)
}

// Subject names the table or the shard that the operator acts on.
func (o *Operator) Subject() string {
	if o.Shard {
		return "shard " + o.Changefeed + "/" + o.Table
	}
	return o.Table + " of changefeed " + o.Changefeed
}
