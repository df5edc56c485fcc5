package show

import (
	"cmp"
	"fmt"
	"strconv"

	"github.com/weir-project/weir/api/weirv1"
)

// GroupBarrier is a barrier of a group. Its fields are those of weir.v1.GroupBarrier.
type GroupBarrier struct {
	Group  string `json:"group"`
	Name   string `json:"name"`
	Number uint64 `json:"number"`
	State  string `json:"state"`
	// Arrivals is omitted unless it is complete.
	Arrivals           []Arrival      `json:"arrivals,omitempty"`
	ArrivalsStatus     string         `json:"arrivals_status,omitempty"`
	Shards             uint32         `json:"shards"`
	Arrived            uint32         `json:"arrived"`
	Missing            []MissingShard `json:"missing,omitempty"`
	WaitsFor           string         `json:"waits_for,omitempty"`
	Actor              *BarrierActor  `json:"actor,omitempty"`
	Begun              bool           `json:"begun"`
	Canceling          bool           `json:"canceling,omitempty"`
	CancelCause        string         `json:"cancel_cause,omitempty"`
	CancelCode         string         `json:"cancel_code,omitempty"`
	RequestedBy        string         `json:"requested_by,omitempty"`
	FoundInStream      bool           `json:"found_in_stream,omitempty"`
	Opened             string         `json:"opened,omitempty"`
	OpenMS             int64          `json:"open_ms"`
	TimeoutMS          uint64         `json:"timeout_ms"`
	EndedBeforeRequest bool           `json:"ended_before_request,omitempty"`
	LastActor          *LastActor     `json:"last_actor,omitempty"`
	Record             *BarrierRecord `json:"record,omitempty"`
}

// Arrival is a shard's value at a barrier.
type Arrival struct {
	Shard string `json:"shard"`
	Count uint32 `json:"count"`
	Value string `json:"value"`
	Token string `json:"token"`
}

// MissingShard is a shard that has not arrived at a barrier.
type MissingShard struct {
	Shard  string `json:"shard"`
	Node   string `json:"node"`
	Why    string `json:"why"`
	Reason string `json:"reason,omitempty"`
	Detail string `json:"detail"`
}

// BarrierActor is the shard that runs a barrier's action.
type BarrierActor struct {
	Shard     string `json:"shard"`
	Node      string `json:"node"`
	RunningMS uint64 `json:"running_ms"`
	Failure   string `json:"failure,omitempty"`
}

// LastActor is the owner that was last given a barrier's action.
type LastActor struct {
	Shard    string `json:"shard"`
	Node     string `json:"node"`
	Token    string `json:"token"`
	Attempts uint64 `json:"attempts"`
}

// Describe returns "" for nil.
func (a *LastActor) Describe() string {
	if a == nil {
		return ""
	}
	return fmt.Sprintf("shard %s on %s", Dash(a.Shard), Dash(a.Node)) + textIf(a.Attempts > 1, fmt.Sprintf(", in attempt %d", a.Attempts))
}

// GroupBarrierRow converts an API barrier, which may be nil.
func GroupBarrierRow(b *weirv1.GroupBarrier) *GroupBarrier {
	if b == nil {
		return nil
	}
	row := &GroupBarrier{
		Group: b.GetGroup(), Name: b.GetName(), Number: b.GetNumber(), State: Word(b.GetState().String(), "GROUP_BARRIER_STATE_"),
		ArrivalsStatus: Word(b.GetArrivalsStatus().String(), "ARRIVALS_STATUS_"), Shards: b.GetShards(), Arrived: b.GetArrived(),
		WaitsFor: b.GetWaitsFor(), Begun: b.GetBegun(), Canceling: b.GetCanceling(), CancelCause: b.GetCancelCause(), CancelCode: b.GetCancelCode(),
		RequestedBy: b.GetRequestedBy(), FoundInStream: b.GetFoundInStream(), Opened: EventTime(b.GetOpenedUnixMs()),
		OpenMS: int64(b.GetOpenMs()), TimeoutMS: b.GetTimeoutMs(), EndedBeforeRequest: b.GetEndedBeforeRequest(),
	}
	for _, a := range b.GetArrivals() {
		row.Arrivals = append(row.Arrivals, Arrival{a.GetShard(), a.GetCount(), a.GetValue(), FencingToken(a.GetToken())})
	}
	for _, m := range b.GetMissing() {
		row.Missing = append(row.Missing, MissingShard{m.GetShard(), m.GetNode(), m.GetWhy(), m.GetReason(), m.GetDetail()})
	}
	row.Record = barrierRecordRow(b.GetRecord(), FencingToken)
	if a := b.GetLastActor(); a != nil {
		row.LastActor = &LastActor{a.GetShard(), a.GetNode(), FencingToken(a.GetToken()), b.GetAttempts()}
	}
	if a := b.GetActor(); a != nil {
		row.Actor = &BarrierActor{a.GetShard(), a.GetNode(), a.GetRunningMs(), a.GetFailure()}
	}
	return row
}

// Brief describes an open barrier for a column, and returns "" for nil.
func (b *GroupBarrier) Brief() string {
	switch {
	case b == nil:
		return ""
	case b.Begun:
		return b.Name + " (in its action)"
	default:
		return fmt.Sprintf("%s (%d of %d arrived)", b.Name, b.Arrived, b.Shards)
	}
}

// Describe says what an open barrier waits for, and returns "" for nil.
func (b *GroupBarrier) Describe() string {
	if b == nil {
		return ""
	}
	return fmt.Sprintf("%s, open for %s, waits for %s", b.Name, Ago(b.OpenMS), b.WaitsFor)
}

// Origin says who has opened the barrier.
func (b *GroupBarrier) Origin() string {
	return cmp.Or(b.RequestedBy, textIf(b.FoundInStream, "a shard"))
}

// Note says what the barrier waits for, or why it was canceled.
func (b *GroupBarrier) Note() string {
	return textIf(b.WaitsFor != "", "waits for "+b.WaitsFor) + b.CancelCause + textIf(b.State == "canceled" && b.Begun, "; its action may have committed")
}

// WatermarkHolder says what keeps a group's watermark from rising.
type WatermarkHolder struct {
	Shard       string `json:"shard"`
	Node        string `json:"node"`
	Why         string `json:"why"`
	Detail      string `json:"detail"`
	UnchangedMS uint64 `json:"unchanged_ms"`
}

// WatermarkHolderRow converts an API holder, which may be nil.
func WatermarkHolderRow(h *weirv1.WatermarkHolder) *WatermarkHolder {
	if h == nil {
		return nil
	}
	return &WatermarkHolder{h.GetShard(), h.GetNode(), h.GetWhy(), h.GetDetail(), h.GetUnchangedMs()}
}

// BriefWatermark is the group's watermark for a column, or nothing.
func (g *Group) BriefWatermark() string {
	return textIf(g.Watermark > 0, strconv.FormatInt(g.Watermark, 10))
}

// DescribeWatermark adds the holder to the watermark.
func (g *Group) DescribeWatermark() string {
	if g.WatermarkHolder == nil {
		return g.BriefWatermark()
	}
	return strconv.FormatInt(g.Watermark, 10) + " (" + g.WatermarkHolder.Detail + ")"
}
