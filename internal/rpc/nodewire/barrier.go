package nodewire

import (
	"fmt"
	"slices"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

// resultMapping pairs the result of a barrier report with its wire value.
type resultMapping struct {
	reason fsm.Reason
	wire   weirv1.ReportAnswer
}

func resultMappings() []resultMapping {
	return []resultMapping{
		{fsm.ReportCounted, weirv1.ReportAnswer_REPORT_ANSWER_COUNTED},
		{fsm.ReportInert, weirv1.ReportAnswer_REPORT_ANSWER_INERT},
		{fsm.ReportStale, weirv1.ReportAnswer_REPORT_ANSWER_STALE},
		{fsm.BarrierPass, weirv1.ReportAnswer_REPORT_ANSWER_PASS},
		{fsm.BarrierRetry, weirv1.ReportAnswer_REPORT_ANSWER_RETRY},
		{fsm.BarrierForget, weirv1.ReportAnswer_REPORT_ANSWER_FORGET},
		{fsm.BarrierUnwritten, weirv1.ReportAnswer_REPORT_ANSWER_UNWRITTEN},
		{fsm.EarlierEventOpen, weirv1.ReportAnswer_REPORT_ANSWER_EARLIER_EVENT_OPEN},
		{fsm.SpecMismatch, weirv1.ReportAnswer_REPORT_ANSWER_SPEC_MISMATCH},
		{fsm.SetMismatch, weirv1.ReportAnswer_REPORT_ANSWER_SET_MISMATCH},
		{fsm.StalePermission, weirv1.ReportAnswer_REPORT_ANSWER_STALE_PERMISSION},
		{fsm.Malformed, weirv1.ReportAnswer_REPORT_ANSWER_MALFORMED},
		{fsm.BarrierCanceled, weirv1.ReportAnswer_REPORT_ANSWER_CANCELED},
	}
}

func fromResult(r fsm.Reason) (weirv1.ReportAnswer, error) {
	for _, row := range resultMappings() {
		if row.reason == r {
			return row.wire, nil
		}
	}
	return 0, fmt.Errorf("%s is not a valid barrier report result", r)
}

func toResult(a weirv1.ReportAnswer) (fsm.Reason, error) {
	for _, row := range resultMappings() {
		if row.wire == a {
			return row.reason, nil
		}
	}
	return 0, fmt.Errorf("unknown barrier report result %d", a)
}

func fromBarrierAnswer(a *session.BarrierAnswer) (*weirv1.BarrierAnswer, error) {
	answers, err := tryMap(a.Answers, fromResult)
	return &weirv1.BarrierAnswer{Term: a.Term, Index: a.Index, Seq: a.Seq, Answers: answers}, err
}

func toBarrierAnswer(a *weirv1.BarrierAnswer) (*session.BarrierAnswer, error) {
	answers, err := tryMap(a.GetAnswers(), toResult)
	return &session.BarrierAnswer{Term: a.GetTerm(), Index: a.GetIndex(), Seq: a.GetSeq(), Answers: answers}, err
}

func fromKey(k fsm.BarrierKey) *weirv1.BarrierKey {
	return &weirv1.BarrierKey{ChangefeedId: uint64(k.Changefeed), Run: k.Run, At: FromPosition(k.At)}
}

func toKey(k *weirv1.BarrierKey) (fsm.BarrierKey, error) {
	at, err := ToPosition(k.GetAt())
	return fsm.BarrierKey{Changefeed: fsm.ChangefeedID(k.GetChangefeedId()), Run: k.GetRun(), At: at}, err
}

func fromBarrierReports(b *session.BarrierReport) *weirv1.BarrierReports {
	return &weirv1.BarrierReports{Seq: b.Seq, Reports: mapSlice(b.Reports, fromBarrierReport)}
}

func toBarrierReports(b *weirv1.BarrierReports) (*session.BarrierReport, error) {
	reports, err := tryMap(b.GetReports(), toBarrierReport)
	return &session.BarrierReport{Seq: b.GetSeq(), Reports: reports}, err
}

func fromBarrierReport(r fsm.BarrierReport) *weirv1.BarrierReport {
	out := &weirv1.BarrierReport{
		Key: fromKey(r.Key), What: weirv1.BarrierSaid(r.What), Pairs: mapSlice(r.Pairs, fromPair), All: r.All, SetHash: r.SetHash,
		Except:     mapSlice(r.Except, func(id fsm.DispatcherID) uint64 { return uint64(id) }),
		Permission: r.Permission, Earlier: FromPosition(r.Earlier), Name: r.Name, Values: r.Values, ServerRuns: r.ServerRuns,
	}
	if r.What == fsm.BarrierReportWaiting {
		out.Spec, out.Traces = FromSpec(&r.Spec), mapSlice(r.Spec.Traces, fromTrace)
	}
	return out
}

func toBarrierReport(r *weirv1.BarrierReport) (fsm.BarrierReport, error) {
	key, err := toKey(r.GetKey())
	if err != nil {
		return fsm.BarrierReport{}, err
	}
	if r.GetWhat() <= weirv1.BarrierSaid_BARRIER_SAID_UNSPECIFIED || r.GetWhat() > weirv1.BarrierSaid_BARRIER_SAID_STORE_RESTARTED {
		return fsm.BarrierReport{}, fmt.Errorf("unknown barrier report kind %d", r.GetWhat())
	}
	if values := len(r.GetValues()); values > 0 && values != len(r.GetPairs()) {
		return fsm.BarrierReport{}, fmt.Errorf("a barrier report has %d values for %d pairs", values, len(r.GetPairs()))
	}
	if runs := len(r.GetServerRuns()); runs > 0 && runs != len(r.GetPairs()) {
		return fsm.BarrierReport{}, fmt.Errorf("a barrier report has %d lists of server runs for %d pairs", runs, len(r.GetPairs()))
	}
	earlier, err := ToPosition(r.GetEarlier())
	if err != nil {
		return fsm.BarrierReport{}, err
	}
	spec, err := ToSpec(r.GetSpec())
	spec.Traces = mapSlice(r.GetTraces(), toTrace)
	return fsm.BarrierReport{
		Key: key, What: fsm.BarrierReportKind(r.GetWhat()), Pairs: mapSlice(r.GetPairs(), toPair), All: r.GetAll(), SetHash: r.GetSetHash(),
		Except:     mapSlice(r.GetExcept(), func(id uint64) fsm.DispatcherID { return fsm.DispatcherID(id) }),
		Permission: r.GetPermission(), Earlier: earlier, Spec: spec, Name: r.GetName(), Values: r.GetValues(), ServerRuns: r.GetServerRuns(),
	}, err
}

func fromBarrierOrder(o fsm.BarrierOrder) *weirv1.BarrierOrder {
	return &weirv1.BarrierOrder{
		Key: fromKey(o.Key), Action: weirv1.BarrierAction(o.Action), Permission: o.Permission, Pairs: mapSlice(o.Pairs, fromPair),
		All: o.All, SetHash: o.SetHash, Tables: mapSlice(o.Tables, fromTableRef), Spared: mapSlice(o.Spared, fromTableRef),
		Traced: o.Traced, Moves: mapSlice(o.Moves, fromMove), Name: o.Name, Arrivals: mapSlice(o.Arrivals, fromOrderedArrival),
		Checkpoint: o.Checkpoint, Token: uint64(o.Token), Watermark: int64(o.Watermark), NewestToken: uint64(o.Owners.Newest),
		OwnerTokens: mapSlice(o.Owners.Tokens, func(token fsm.Epoch) uint64 { return uint64(token) }),
	}
}

func toBarrierOrder(o *weirv1.BarrierOrder) (fsm.BarrierOrder, error) {
	key, err := toKey(o.GetKey())
	if err != nil {
		return fsm.BarrierOrder{}, err
	}
	if o.GetAction() <= weirv1.BarrierAction_BARRIER_ACTION_UNSPECIFIED || o.GetAction() > weirv1.BarrierAction_BARRIER_ACTION_CANCEL {
		return fsm.BarrierOrder{}, fmt.Errorf("unknown barrier order action %d", o.GetAction())
	}
	return fsm.BarrierOrder{
		Key: key, Action: fsm.BarrierAction(o.GetAction()), Permission: o.GetPermission(), Pairs: mapSlice(o.GetPairs(), toPair),
		All: o.GetAll(), SetHash: o.GetSetHash(), Tables: mapSlice(o.GetTables(), toTableRef), Spared: mapSlice(o.GetSpared(), toTableRef),
		Traced: o.GetTraced(), Moves: mapSlice(o.GetMoves(), toMove), Name: o.GetName(), Arrivals: mapSlice(o.GetArrivals(), toArrival),
		Token: fsm.Epoch(o.GetToken()), Watermark: uint64(o.GetWatermark()), Owners: toOwners(o), Checkpoint: o.GetCheckpoint(),
	}, nil
}

// toOwners takes the arrivals for the owners if a server of release 0.7.0 has sent the order. The action would otherwise shut nobody out.
func toOwners(o *weirv1.BarrierOrder) fsm.Owners {
	if o.GetNewestToken() != 0 || len(o.GetArrivals()) == 0 {
		tokens := mapSlice(o.GetOwnerTokens(), func(token uint64) fsm.Epoch { return fsm.Epoch(token) })
		return fsm.Owners{Tokens: tokens, Newest: fsm.Epoch(o.GetNewestToken())}
	}
	tokens := mapSlice(o.GetArrivals(), func(a *weirv1.Arrival) fsm.Epoch { return fsm.Epoch(a.GetToken()) })
	slices.Sort(tokens)
	return fsm.Owners{Tokens: tokens, Newest: slices.Max(tokens)}
}

// FromArrival encodes a shard's value.
func FromArrival(a fsm.Arrival) *weirv1.Arrival {
	return &weirv1.Arrival{Shard: a.Shard, Count: a.Count, Value: a.Value, Token: uint64(a.Epoch)}
}

// fromOrderedArrival adds what only the action needs.
func fromOrderedArrival(a fsm.Arrival) *weirv1.Arrival {
	out := FromArrival(a)
	out.ServerRuns = a.ServerRuns
	return out
}

func toArrival(a *weirv1.Arrival) fsm.Arrival {
	return fsm.Arrival{Shard: a.GetShard(), Count: a.GetCount(), Value: a.GetValue(), Epoch: fsm.Epoch(a.GetToken()), ServerRuns: a.GetServerRuns()}
}

func fromNotice(n fsm.BarrierNotice) *weirv1.BarrierOrder {
	if n.Action == 0 {
		return nil
	}
	return fromBarrierOrder(fsm.BarrierOrder{Key: n.Key, Name: n.Name, Action: n.Action, Checkpoint: n.Checkpoint})
}

func toNotice(o *weirv1.BarrierOrder) (fsm.BarrierNotice, error) {
	if o == nil {
		return fsm.BarrierNotice{}, nil
	}
	order, err := toBarrierOrder(o)
	return fsm.BarrierNotice{Key: order.Key, Name: order.Name, Action: order.Action, Checkpoint: order.Checkpoint}, err
}

// FromSpec encodes a barrier spec.
func FromSpec(s *fsm.BarrierSpec) *weirv1.BarrierSpec {
	return &weirv1.BarrierSpec{
		Influence: weirv1.Influence(s.Influence), Tables: mapSlice(s.Tables, fromTableRef), Schema: s.Schema,
		Drop: mapSlice(s.Drop, fromTableRef), Add: mapSlice(s.Add, fromTableSpec), Rename: mapSlice(s.Rename, fromRename),
		Trigger: s.Trigger, Statement: s.Statement,
	}
}

// ToSpec decodes a barrier spec; nil yields the zero spec.
func ToSpec(s *weirv1.BarrierSpec) (fsm.BarrierSpec, error) {
	if s.GetInfluence() < 0 || s.GetInfluence() > weirv1.Influence_INFLUENCE_ALL {
		return fsm.BarrierSpec{}, fmt.Errorf("unknown barrier influence %d", s.GetInfluence())
	}
	return fsm.BarrierSpec{
		Influence: fsm.Influence(s.GetInfluence()), Tables: mapSlice(s.GetTables(), toTableRef), Schema: s.GetSchema(),
		Drop: mapSlice(s.GetDrop(), toTableRef), Add: ToTableSpecs(s.GetAdd()), Rename: mapSlice(s.GetRename(), toRename),
		Trigger: s.GetTrigger(), Statement: s.GetStatement(),
	}, nil
}

func fromTrace(t fsm.TableTrace) *weirv1.TableTrace {
	return &weirv1.TableTrace{SourceId: uint32(t.ID), From: t.From, To: t.To, Observed: t.Observed}
}

func toTrace(t *weirv1.TableTrace) fsm.TableTrace {
	return fsm.TableTrace{ID: fsm.SourceID(t.GetSourceId()), From: t.GetFrom(), To: t.GetTo(), Observed: t.GetObserved()}
}

func fromMove(m fsm.TableMove) *weirv1.TableMove {
	return &weirv1.TableMove{SourceId: uint32(m.ID), From: fromTableRef(m.From), To: fromTableRef(m.To)}
}

func toMove(m *weirv1.TableMove) fsm.TableMove {
	return fsm.TableMove{ID: fsm.SourceID(m.GetSourceId()), From: toTableRef(m.GetFrom()), To: toTableRef(m.GetTo())}
}

func fromTableRef(t fsm.TableRef) *weirv1.TableRef {
	return &weirv1.TableRef{Schema: t.Schema, Name: t.Name}
}

func toTableRef(t *weirv1.TableRef) fsm.TableRef {
	return fsm.TableRef{Schema: t.GetSchema(), Name: t.GetName()}
}

func fromRename(r fsm.TableRename) *weirv1.TableRename {
	return &weirv1.TableRename{From: fromTableRef(r.From), To: fromTableRef(r.To)}
}

func toRename(r *weirv1.TableRename) fsm.TableRename {
	return fsm.TableRename{From: toTableRef(r.GetFrom()), To: toTableRef(r.GetTo())}
}

func fromTableSpec(t fsm.TableSpec) *weirv1.TableSpec {
	return &weirv1.TableSpec{Schema: t.Schema, Name: t.Name, SplitKeys: mapSlice(t.SplitKeys, func(k string) []byte { return []byte(k) })}
}

// ToTableSpecs decodes table specs.
func ToTableSpecs(tables []*weirv1.TableSpec) []fsm.TableSpec {
	return mapSlice(tables, func(t *weirv1.TableSpec) fsm.TableSpec {
		return fsm.TableSpec{
			Schema: t.GetSchema(), Name: t.GetName(), SplitKeys: mapSlice(t.GetSplitKeys(), func(k []byte) string { return string(k) }),
		}
	})
}
