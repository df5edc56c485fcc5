package nodewire

import (
	"fmt"
	"strings"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// FromNode encodes a message sent by a node.
func FromNode(m session.FromNode) (*weirv1.SessionRequest, error) {
	switch {
	case m.Hello != nil:
		return &weirv1.SessionRequest{Message: &weirv1.SessionRequest_Hello{Hello: fromHello(m.Hello)}}, nil
	case m.Heartbeat != nil:
		return &weirv1.SessionRequest{Message: &weirv1.SessionRequest_Heartbeat{Heartbeat: fromHeartbeat(m.Heartbeat)}}, nil
	case m.Report != nil:
		r := fromReports(m.Report)
		return &weirv1.SessionRequest{Message: &weirv1.SessionRequest_Report{Report: r}}, nil
	case m.Barrier != nil:
		b := fromBarrierReports(m.Barrier)
		return &weirv1.SessionRequest{Message: &weirv1.SessionRequest_BarrierReports{BarrierReports: b}}, nil
	case m.List != nil:
		l := &weirv1.PairList{Pairs: mapSlice(m.List.Pairs, fromPair)}
		return &weirv1.SessionRequest{Message: &weirv1.SessionRequest_List{List: l}}, nil
	default:
		return nil, errEmpty
	}
}

// ToNode decodes a message sent by a node.
func ToNode(m *weirv1.SessionRequest) (session.FromNode, error) {
	switch x := m.GetMessage().(type) {
	case *weirv1.SessionRequest_Hello:
		return session.FromNode{Hello: toHello(x.Hello)}, nil
	case *weirv1.SessionRequest_Heartbeat:
		h, err := toHeartbeat(x.Heartbeat)
		return session.FromNode{Heartbeat: h}, err
	case *weirv1.SessionRequest_Report:
		report, err := toReports(x.Report)
		return session.FromNode{Report: report}, err
	case *weirv1.SessionRequest_BarrierReports:
		reports, err := toBarrierReports(x.BarrierReports)
		return session.FromNode{Barrier: reports}, err
	case *weirv1.SessionRequest_List:
		return session.FromNode{List: &session.List{Pairs: mapSlice(x.List.GetPairs(), toPair)}}, nil
	default:
		return session.FromNode{}, errEmpty
	}
}

func fromHello(h *session.Hello) *weirv1.Hello {
	out := &weirv1.Hello{
		Cluster: h.Cluster, Node: string(h.Node), Incarnation: uint64(h.Incarnation), Protocol: h.Protocol,
		Version: h.Version, Capabilities: strings.Fields(h.Capabilities),
	}
	if h.Schemes != nil {
		out.SourceSchemes, out.SinkSchemes = h.Schemes.Sources, h.Schemes.Sinks
	}
	return out
}

func toHello(h *weirv1.Hello) *session.Hello {
	return &session.Hello{
		Cluster: h.GetCluster(), Node: fsm.NodeName(h.GetNode()), Incarnation: fsm.Incarnation(h.GetIncarnation()),
		Protocol: h.GetProtocol(), Schemes: session.NewSchemes(h.GetSourceSchemes(), h.GetSinkSchemes()),
		Version: h.GetVersion(), Capabilities: strings.Join(h.GetCapabilities(), " "),
	}
}

func fromHeartbeat(h *session.Heartbeat) *weirv1.Heartbeat {
	return &weirv1.Heartbeat{
		Seq: h.Seq, GateOpen: h.GateOpen, GateReason: h.GateReason, NewestAck: h.NewestAck, OrdersTerm: h.OrdersTerm,
		OrdersIndex: h.OrdersIndex, SetHash: h.SetHash, Dispatchers: h.Dispatchers,
		HighestGeneration: uint64(h.HighestGeneration), Progress: mapSlice(h.Progress, FromProgress),
		Crews: mapSlice(h.Crews, fromRunningSet), Leaving: h.Leaving, Traffic: fromTraffic(h.Traffic), Watchers: fromWatchers(h.Watchers),
		Works: h.Works,
	}
}

func fromWatchers(w *session.Watchers) *weirv1.Watchers {
	if w == nil {
		return nil
	}
	return &weirv1.Watchers{Transactions: w.Transactions, ProgressDeadlineMs: w.ProgressDeadlineMS, LagLimitMs: w.LagLimitMS}
}

func toWatchers(w *weirv1.Watchers) *session.Watchers {
	if w == nil {
		return nil
	}
	return &session.Watchers{Transactions: w.GetTransactions(), ProgressDeadlineMS: w.GetProgressDeadlineMs(), LagLimitMS: w.GetLagLimitMs()}
}

func fromRunningSet(c session.RunningSet) *weirv1.Crew {
	return &weirv1.Crew{ChangefeedId: uint64(c.Changefeed), SetHash: c.SetHash, Minimum: FromPosition(c.Minimum), Slowest: uint64(c.Slowest)}
}

func toRunningSet(c *weirv1.Crew) (session.RunningSet, error) {
	at, err := ToPosition(c.GetMinimum())
	return session.RunningSet{
		Changefeed: fsm.ChangefeedID(c.GetChangefeedId()), SetHash: c.GetSetHash(), Minimum: at, Slowest: fsm.DispatcherID(c.GetSlowest()),
	}, err
}

func toHeartbeat(h *weirv1.Heartbeat) (*session.Heartbeat, error) {
	progress, err := tryMap(h.GetProgress(), toProgress)
	if err != nil {
		return nil, err
	}
	sets, err := tryMap(h.GetCrews(), toRunningSet)
	return &session.Heartbeat{
		Seq: h.GetSeq(), GateOpen: h.GetGateOpen(), GateReason: h.GetGateReason(), NewestAck: h.GetNewestAck(),
		OrdersTerm: h.GetOrdersTerm(), OrdersIndex: h.GetOrdersIndex(), SetHash: h.GetSetHash(),
		Dispatchers: h.GetDispatchers(), HighestGeneration: fsm.Generation(h.GetHighestGeneration()), Progress: progress,
		Crews: sets, Leaving: h.GetLeaving(), Traffic: toTraffic(h.GetTraffic()), Watchers: toWatchers(h.GetWatchers()), Works: h.GetWorks(),
	}, err
}

func fromReports(m *session.Report) *weirv1.Report {
	return &weirv1.Report{Reports: mapSlice(m.Reports, func(r fsm.PlacementReport) *weirv1.PlacementReport {
		failure := m.Failures[session.Pair{Dispatcher: r.Dispatcher, Epoch: r.Epoch}]
		return &weirv1.PlacementReport{
			Placement: FromStopped(r.PlacementPosition), What: weirv1.ReportKind(r.What), Reason: r.Reason, Detail: r.Detail,
			Fatal: r.Fatal, Parts: FromParts(failure.Parts), NewerToken: uint64(failure.NewerToken), Notes: string(r.Notes),
		}
	})}
}

func toReports(m *weirv1.Report) (*session.Report, error) {
	reports, err := tryMap(m.GetReports(), toReport)
	out := &session.Report{Reports: reports}
	for _, r := range m.GetReports() {
		pair := session.Pair{Dispatcher: fsm.DispatcherID(r.GetPlacement().GetDispatcher()), Epoch: fsm.Epoch(r.GetPlacement().GetEpoch())}
		out.AddFailure(pair, session.Failure{Parts: ToParts(r.GetParts()), NewerToken: fsm.Epoch(r.GetNewerToken())})
	}
	return out, err
}

func toReport(r *weirv1.PlacementReport) (fsm.PlacementReport, error) {
	kind, err := toReportKind(r.GetWhat())
	if err != nil {
		return fsm.PlacementReport{}, err
	}
	at, err := ToStopped(r.GetPlacement())
	return fsm.PlacementReport{
		PlacementPosition: at, What: kind, Reason: r.GetReason(), Detail: r.GetDetail(), Fatal: r.GetFatal(),
		Notes: fsm.Notes(r.GetNotes()).Storable(),
	}, err
}

func toReportKind(k weirv1.ReportKind) (fsm.ReportKind, error) {
	if k <= weirv1.ReportKind_REPORT_KIND_UNSPECIFIED || k > weirv1.ReportKind_REPORT_KIND_WARM {
		return 0, fmt.Errorf("unknown report kind %d", k)
	}
	return fsm.ReportKind(k), nil
}

func fromPair(p session.Pair) *weirv1.Pair {
	return &weirv1.Pair{Dispatcher: uint64(p.Dispatcher), Epoch: uint64(p.Epoch)}
}

func toPair(p *weirv1.Pair) session.Pair {
	return session.Pair{Dispatcher: fsm.DispatcherID(p.GetDispatcher()), Epoch: fsm.Epoch(p.GetEpoch())}
}
