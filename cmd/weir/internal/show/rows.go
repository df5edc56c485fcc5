package show

import (
	"cmp"
	"encoding/hex"
	"fmt"

	"github.com/weir-project/weir/api/weirv1"
)

// Changefeed is a replication job.
type Changefeed struct {
	ID             uint64 `json:"id"`
	Name           string `json:"name"`
	Status         string `json:"status"`
	Source         string `json:"source"`
	Sink           string `json:"sink"`
	SinkFenced     bool   `json:"sink_fenced"`
	SinkMaxWriteMS uint32 `json:"sink_max_write_ms,omitempty"`
	Start          string `json:"start"`
	Run            uint64 `json:"run"`
	CreatedAt      uint64 `json:"created_at"`
	// Tables, Dispatchers and Absent are counted for one changefeed only, not in lists.
	Tables      *uint32 `json:"tables,omitempty"`
	Dispatchers *uint64 `json:"dispatchers,omitempty"`
	Absent      *uint64 `json:"absent,omitempty"`
	// SyncPointEvery is the sync point interval in units of ts; 0 disables.
	SyncPointEvery uint64 `json:"sync_point_every"`
	Trigger        uint64 `json:"trigger"`
	Watermark      string `json:"watermark"`
	WatermarkAt    uint64 `json:"watermark_at"`
	StatusAt       uint64 `json:"status_at"`
	StatusBy       string `json:"status_by"`
	Reason         string `json:"reason"`
	Detail         string `json:"detail"`
	FailedBy       uint64 `json:"failed_by"`
	// The health fields are empty, and LagMS is -1, if the server does not report them.
	Health       string `json:"health"`
	HealthReason string `json:"health_reason"`
	HealthDetail string `json:"health_detail"`
	HealthSince  string `json:"health_since"`
	LagMS        int64  `json:"lag_ms"`
	// Concerns is omitted in lists.
	LagThresholdMS uint64    `json:"lag_threshold_ms,omitempty"`
	Lagging        bool      `json:"lagging,omitempty"`
	Concerns       []Concern `json:"concerns,omitempty"`
	// RowsPerSecond is omitted until the leader has measured it.
	RowsPerSecond *uint64 `json:"rows_per_second,omitempty"`
	// SkippedTables and Copies are truncated, and omitted in lists. The counts are complete.
	SkippedTables []SkippedTable `json:"skipped_tables,omitempty"`
	Copies        []Copy         `json:"copies,omitempty"`
	SkippedCount  uint32         `json:"skipped_count,omitempty"`
	CopyCount     uint32         `json:"copy_count,omitempty"`
	// SuspectNodes is omitted in lists.
	SuspectNodes []SuspectNode `json:"suspect_nodes,omitempty"`
	// SourceStatus is omitted unless the leader inspects the source. In lists it has no findings.
	SourceStatus *SourceStatus `json:"source_status,omitempty"`
	// Verification is omitted without a schedule and before the first verification.
	Verification *VerificationStatus `json:"verification,omitempty"`
	// Barriers and Hold are omitted in lists.
	Barriers *uint32 `json:"barriers,omitempty"`
	Hold     *Hold   `json:"hold,omitempty"`
	// NewTables is omitted in lists.
	NewTables *NewTables `json:"new_tables,omitempty"`
	// Require and SpreadBy are the placement rules.
	Require  map[string]string `json:"require,omitempty"`
	SpreadBy string            `json:"spread_by,omitempty"`
}

// Hold identifies what is holding back a changefeed's watermark.
type Hold struct {
	At         string `json:"at"`
	Dispatcher uint64 `json:"dispatcher"`
	Node       string `json:"node"`
	Operator   string `json:"operator"`
	Barrier    string `json:"barrier"`
	Text       string `json:"text"`
}

// ChangefeedRow converts an API changefeed. counted is true if the response includes counts.
func ChangefeedRow(c *weirv1.Changefeed, counted bool) Changefeed {
	row := Changefeed{
		ID: c.GetId(), Name: c.GetName(), Status: Word(c.GetStatus().String(), "CHANGEFEED_STATUS_"), Source: c.GetSource(),
		Sink: c.GetSink(), SinkFenced: c.GetSinkFenced(), SinkMaxWriteMS: c.GetSinkMaxWriteMs(),
		Start: Position(c.GetStart()), Run: c.GetRun(), CreatedAt: c.GetCreatedAt(),
		SyncPointEvery: c.GetSyncPointEvery(), Trigger: c.GetTrigger(), Watermark: Position(c.GetWatermark()),
		WatermarkAt: c.GetWatermarkAt(), StatusAt: c.GetStatusAt(), StatusBy: c.GetStatusBy(), Reason: c.GetReason(),
		Detail: c.GetDetail(), FailedBy: c.GetFailedBy(), Verification: verificationStatusOf(c),
		Require: c.GetPlacement().GetRequire(), SpreadBy: c.GetPlacement().GetSpreadBy(), LagThresholdMS: c.GetLagThresholdMs(),
	}
	row.setHealth(c.GetHealth())
	if counted {
		row.Tables, row.Dispatchers, row.Absent, row.Barriers = new(c.GetTables()), new(c.GetDispatchers()), new(c.GetAbsent()), new(c.GetBarriers())
		row.NewTables = NewTablesOf(c)
	}
	if h := c.GetHold(); h != nil {
		row.Hold = &Hold{
			At: Position(h.GetAt()), Dispatcher: h.GetDispatcher(), Node: h.GetNode(), Operator: Token(h.GetOperator()), Text: h.GetText(),
		}
		if h.GetBarrier() != nil {
			row.Hold.Barrier = Position(h.GetBarrier())
		}
	}
	return row
}

// ListedChangefeeds converts the changefeeds of a list, which has no counts.
func ListedChangefeeds(all []*weirv1.Changefeed) []Changefeed {
	return Rows(all, func(c *weirv1.Changefeed) Changefeed { return ChangefeedRow(c, false) })
}

// Dispatcher is one span's replication and its placement.
type Dispatcher struct {
	ID         uint64 `json:"id"`
	Changefeed string `json:"changefeed"`
	Table      string `json:"table"`
	TableID    int64  `json:"table_id"`
	// Keys is for display; StartKey and EndKey are the bounds in hex.
	Keys        string `json:"keys"`
	StartKey    string `json:"start_key"`
	EndKey      string `json:"end_key"`
	Phase       string `json:"phase"`
	Node        string `json:"node"`
	Incarnation string `json:"incarnation"`
	Epoch       string `json:"epoch"`
	Operator    string `json:"operator"`
	HeldBy      string `json:"held_by"`
	// Position is the stored position, from which the next placement starts.
	Position string `json:"position"`
	PlacedAt uint64 `json:"placed_at"`
	PhaseAt  uint64 `json:"phase_at"`
	PhaseMS  uint64 `json:"phase_ms"`
	Failures uint32 `json:"failures"`
	Trigger  bool   `json:"trigger"`
	// Waits is set if the dispatcher is blocked at a barrier, and Leaving if it is being removed.
	Waits    bool      `json:"waits"`
	Leaving  bool      `json:"leaving"`
	Progress *Progress `json:"progress,omitempty"`
	// PinnedNode is omitted unless the dispatcher is pinned.
	PinnedNode string `json:"pinned_node,omitempty"`
	// Shard is omitted for a changefeed. If it is set, Changefeed is a group and Table is one of its shards.
	Shard bool `json:"shard,omitempty"`
}

// TriggerTable is the placeholder table name of a trigger dispatcher in JSON output, where scripts compare it.
const TriggerTable = "(events)"

// TableLabel returns a dispatcher's table for text output, which calls the trigger by its name.
func TableLabel(table string) string {
	if table == TriggerTable {
		return "(trigger)"
	}
	return table
}

// Progress is a running dispatcher's latest progress report.
type Progress struct {
	Position    string `json:"position"`
	LagMS       int64  `json:"lag_ms"`
	Rows        uint64 `json:"rows"`
	Idle        bool   `json:"idle"`
	Copying     bool   `json:"copying,omitempty"`
	StallReason string `json:"stall_reason,omitempty"`
	StallDetail string `json:"stall_detail,omitempty"`
	CopiedRows  uint64 `json:"copied_rows,omitempty"`
	CopyTotal   uint64 `json:"copy_total,omitempty"`
	CopyETAMS   int64  `json:"copy_eta_ms,omitempty"`
	SkipReason  string `json:"skip_reason,omitempty"`
	SkipDetail  string `json:"skip_detail,omitempty"`
}

// DispatcherRow converts an API dispatcher.
func DispatcherRow(d *weirv1.Dispatcher) Dispatcher {
	row := Dispatcher{
		ID: d.GetId(), Changefeed: d.GetChangefeed(), Table: Table(d.GetSchema(), d.GetTable()), TableID: d.GetTableId(),
		Keys: Keys(d.GetSpan()), StartKey: hex.EncodeToString(d.GetSpan().GetStart()), EndKey: hex.EncodeToString(d.GetSpan().GetEnd()),
		Phase: Phase(d.GetPhase()), Node: d.GetNode(), Incarnation: Token(d.GetIncarnation()), Epoch: Token(d.GetEpoch()),
		Operator: Token(d.GetOperator()), HeldBy: Token(d.GetHeldBy()), Position: Position(d.GetPosition()),
		PlacedAt: d.GetPlacedAt(), PhaseAt: d.GetPhaseAt(), PhaseMS: d.GetPhaseMs(), Failures: d.GetFailures(),
		Trigger: d.GetTrigger(), Waits: d.GetWaits(), Leaving: d.GetLeaving(), PinnedNode: d.GetPinnedNode(),
	}
	if d.GetShard() {
		row.Shard, row.Keys, row.Position = true, "", ""
	}
	if row.Trigger {
		row.Table = TriggerTable
	}
	if p := d.GetProgress(); p != nil {
		row.Progress = &Progress{
			Position: Position(p.GetPosition()), LagMS: p.GetLagMs(), Rows: p.GetRows(), Idle: p.GetIdle(),
			Copying: p.GetCopying(), StallReason: p.GetStallReason(), StallDetail: p.GetStallDetail(),
			CopiedRows: p.GetCopiedRows(), CopyTotal: p.GetCopyTotal(), CopyETAMS: p.GetCopyEtaMs(),
			SkipReason: p.GetSkipReason(), SkipDetail: p.GetSkipDetail(),
		}
	}
	return row
}

// Placement is a line of a dispatcher's ownership history.
type Placement struct {
	Epoch       string `json:"epoch"`
	Node        string `json:"node"`
	Incarnation string `json:"incarnation"`
	// Phase is set only for the current placement.
	Phase    string `json:"phase,omitempty"`
	HasRun   bool   `json:"has_run"`
	PlacedAt uint64 `json:"placed_at"`
	EndedAt  uint64 `json:"ended_at,omitempty"`
	EndedMS  uint64 `json:"ended_ms,omitempty"`
	WallMS   int64  `json:"wall_ms,omitempty"`
	Reason   string `json:"reason,omitempty"`
	Detail   string `json:"detail,omitempty"`
	Position string `json:"position"`
}

// History lists a dispatcher's placements, oldest first, ending with the current one.
func History(h *weirv1.GetHistoryResponse) []Placement {
	placements := make([]Placement, 0, len(h.GetRecords())+1)
	for _, r := range h.GetRecords() {
		placements = append(placements, Placement{
			Epoch: Token(r.GetEpoch()), Node: r.GetNode(), Incarnation: Token(r.GetIncarnation()), HasRun: r.GetHasRun(),
			PlacedAt: r.GetPlacedAt(), EndedAt: r.GetEndedAt(), EndedMS: r.GetEndedMs(), WallMS: r.GetWallMs(),
			Reason: r.GetReason(), Detail: r.GetDetail(), Position: Position(r.GetPosition()),
		})
	}
	if d := h.GetDispatcher(); d.GetEpoch() != 0 {
		placements = append(placements, Placement{
			Epoch: Token(d.GetEpoch()), Node: d.GetNode(), Incarnation: Token(d.GetIncarnation()), Phase: Phase(d.GetPhase()),
			HasRun: d.GetPhase() == weirv1.Phase_PHASE_RUNNING, PlacedAt: d.GetPlacedAt(), Position: Position(d.GetPosition()),
		})
	}
	if h.GetDispatcher().GetShard() {
		for i := range placements {
			placements[i].Position = ""
		}
	}
	return placements
}

// HistoryGrid is the text table of placements.
func HistoryGrid(rows []Placement) *Grid {
	g := NewGrid("EPOCH", "NODE", "INCARNATION", "STARTED BY", "ENDED BY", "WHY IT ENDED")
	for _, r := range rows {
		why := r.Reason
		if r.Detail != "" {
			why += ": " + r.Detail
		}
		if r.Phase != "" {
			why = "(" + r.Phase + ")"
		}
		g.Add(r.Epoch, r.Node, r.Incarnation, Entry(r.PlacedAt), Entry(r.EndedAt), why)
	}
	g.AddColumnIfUsed("POSITION", func(i int) string { return rows[i].Position })
	return g
}

// Operator is a running or finished change to a dispatcher.
type Operator struct {
	ID              string `json:"id"`
	Kind            string `json:"kind"`
	Dispatcher      uint64 `json:"dispatcher"`
	Changefeed      string `json:"changefeed"`
	Table           string `json:"table"`
	From            string `json:"from"`
	FromIncarnation string `json:"from_incarnation"`
	To              string `json:"to"`
	ToIncarnation   string `json:"to_incarnation"`
	Epoch           string `json:"epoch"`
	Aborting        bool   `json:"aborting"`
	Drop            bool   `json:"drop"`
	By              string `json:"by"`
	Since           uint64 `json:"since"`
	SinceMS         uint64 `json:"since_ms"`
	// Result is running, done, failed, canceled or replaced.
	Result     string `json:"result"`
	Reason     string `json:"reason"`
	Detail     string `json:"detail"`
	Ended      uint64 `json:"ended"`
	EndedMS    uint64 `json:"ended_ms"`
	ReplacedBy string `json:"replaced_by"`
	WaitsFor   string `json:"waits_for"`
	// DeadlineMS is the log time after which the operator is stuck. StuckAt is the entry that marked it.
	DeadlineMS uint64 `json:"deadline_ms"`
	StuckAt    uint64 `json:"stuck_at"`
	// Moved is set once a move's origin has stopped, and its destination has been ordered to start.
	Moved bool `json:"moved"`
	// Spans are the key ranges of a split's children, and Targets are their nodes. Sources are the dispatchers that a merge
	// combines. Made lists the dispatchers that a split or a merge has created.
	Spans   []string `json:"spans"`
	Targets []string `json:"targets"`
	Sources []uint64 `json:"sources"`
	Made    []uint64 `json:"made"`
	// Shard is omitted for a changefeed. If it is set, Changefeed is a group and Table is one of its shards.
	Shard bool `json:"shard,omitempty"`
}

// OperatorRow converts an API operator.
func OperatorRow(o *weirv1.Operator) Operator {
	result := cmp.Or(Word(o.GetResult().String(), "OPERATOR_RESULT_"), "running")
	return Operator{
		ID: Token(o.GetId()), Kind: Word(o.GetKind().String(), "OPERATOR_KIND_"), Dispatcher: o.GetDispatcher(),
		Changefeed: o.GetChangefeed(), Table: o.GetTable(), From: o.GetFrom(), FromIncarnation: Token(o.GetFromIncarnation()),
		To: o.GetTo(), ToIncarnation: Token(o.GetToIncarnation()), Epoch: Token(o.GetEpoch()), Aborting: o.GetAborting(),
		Drop: o.GetDrop(), By: o.GetBy(), Since: o.GetSince(), SinceMS: o.GetSinceMs(), Result: result, Reason: o.GetReason(),
		Detail: o.GetDetail(), Ended: o.GetEnded(), EndedMS: o.GetEndedMs(), ReplacedBy: Token(o.GetReplacedBy()),
		WaitsFor: o.GetWaitsFor(), DeadlineMS: o.GetDeadlineMs(), StuckAt: o.GetStuckAt(), Moved: o.GetMoved(), Shard: o.GetShard(),
		Spans: Rows(o.GetSpans(), Keys), Targets: Rows(o.GetTargets(), (*weirv1.OperatorTarget).GetNode),
		Sources: append([]uint64{}, o.GetSources()...), Made: append([]uint64{}, o.GetMade()...),
	}
}

// Node is a worker and its newest incarnation.
type Node struct {
	Name         string `json:"name"`
	Incarnation  string `json:"incarnation"`
	Status       string `json:"status"`
	Address      string `json:"address"`
	LeaseMS      uint32 `json:"lease_ms"`
	ClockClass   uint32 `json:"clock_class"`
	Protocol     uint32 `json:"protocol"`
	BootID       string `json:"boot_id"`
	LastTick     uint64 `json:"last_tick"`
	RegisteredAt uint64 `json:"registered_at"`
	RegisteredMS uint64 `json:"registered_ms"`
	// FenceWhy is the reason for which the node was fenced, if it was.
	FenceWhy   string `json:"fence_why"`
	Placements uint32 `json:"placements"`
	Pending    uint32 `json:"pending"`
	EndedAt    uint64 `json:"ended_at"`
	Lease      *Lease `json:"lease,omitempty"`
	Drain      *Drain `json:"drain,omitempty"`
	// SourceSchemes and SinkSchemes are empty if the node advertised none.
	SourceSchemes []string `json:"source_schemes,omitempty"`
	SinkSchemes   []string `json:"sink_schemes,omitempty"`
	// Version and Capabilities are omitted unless a live node has declared them.
	Version      string   `json:"version,omitempty"`
	Capabilities []string `json:"capabilities,omitempty"`
	// FailsafeMS is omitted for a node that stops with its lease.
	FailsafeMS uint32 `json:"failsafe_ms,omitempty"`
	// Labels is omitted if the node has none.
	Labels map[string]string `json:"labels,omitempty"`
	Weight uint32            `json:"weight,omitempty"`
	// Group is omitted unless the node is a worker of a shard group.
	Group string `json:"group,omitempty"`
}

// Drain is the progress of a node's drain.
type Drain struct {
	Since       uint64 `json:"since"`
	By          string `json:"by"`
	From        uint32 `json:"from"`
	Left        uint64 `json:"left"`
	ConfirmedAt uint64 `json:"confirmed_at"`
	WaitsFor    string `json:"waits_for"`
}

// Complete reports whether the node has confirmed that it has no dispatchers left.
func (d *Drain) Complete() bool { return d.Left == 0 && d.ConfirmedAt != 0 }

// Summary describes the drain's progress.
func (d *Drain) Summary() string {
	if d.Complete() {
		return "drained, confirmed at " + Entry(d.ConfirmedAt)
	}
	return fmt.Sprintf("%d of %d left; waits for %s", d.Left, d.From, Dash(d.WaitsFor))
}

// Lease is the leader's view of a node's lease.
type Lease struct {
	HeardAgeMS uint64 `json:"heard_age_ms"`
	// Named is set if a tick of the current term has renewed the lease, less than one lease duration ago.
	Named        bool   `json:"named"`
	GateOpen     bool   `json:"gate_open"`
	GateReason   string `json:"gate_reason"`
	SetHashEqual bool   `json:"set_hash_equal"`
	ExpiresInMS  uint64 `json:"expires_in_ms"`
	// Silenced is set if the node's heartbeats arrive, but the leader no longer renews its lease for them.
	Silenced bool `json:"silenced"`
}

// NodeRow converts an API node.
func NodeRow(n *weirv1.Node) Node {
	row := Node{
		Name: n.GetName(), Incarnation: Token(n.GetIncarnation()), Status: Word(n.GetStatus().String(), "NODE_STATUS_"),
		Address: n.GetAddress(), LeaseMS: n.GetLeaseMs(), ClockClass: n.GetClockClass(), Protocol: n.GetProtocol(),
		BootID: n.GetBootId(), LastTick: n.GetLastTick(), RegisteredAt: n.GetRegisteredAt(), RegisteredMS: n.GetRegisteredMs(),
		FenceWhy: n.GetFenceWhy(), Placements: n.GetPlacements(), Pending: n.GetPending(), EndedAt: n.GetEndedAt(),
		SourceSchemes: n.GetSourceSchemes(), SinkSchemes: n.GetSinkSchemes(), Labels: n.GetLabels(), Weight: n.GetWeight(), Group: n.GetGroup(),
		Version: n.GetVersion(), Capabilities: n.GetCapabilities(), FailsafeMS: n.GetFailsafeMs(),
	}
	if l := n.GetLease(); l != nil {
		row.Lease = &Lease{
			HeardAgeMS: l.GetHeardAgeMs(), Named: l.GetNamed(), GateOpen: l.GetGateOpen(), GateReason: l.GetGateReason(),
			SetHashEqual: l.GetSetHashEqual(), ExpiresInMS: l.GetExpiresInMs(), Silenced: l.GetSilenced(),
		}
	}
	if d := n.GetDrain(); d != nil {
		row.Drain = &Drain{
			Since: d.GetSince(), By: d.GetBy(), From: d.GetFrom(), Left: d.GetLeft(), ConfirmedAt: d.GetConfirmedAt(),
			WaitsFor: d.GetWaitsFor(),
		}
	}
	return row
}

// LeaseSummary describes the state of the node's lease.
func (n *Node) LeaseSummary() string {
	switch {
	case n.Lease == nil:
		return "unheard"
	case n.Lease.Silenced:
		return "silenced"
	case n.Lease.GateOpen && n.Lease.Named:
		return "open"
	case n.Lease.GateOpen:
		return "open, unnamed"
	case n.Lease.GateReason != "":
		return "closed: " + n.Lease.GateReason
	default:
		return "closed"
	}
}
