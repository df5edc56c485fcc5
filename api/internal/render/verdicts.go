package render

import (
	"strconv"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/outcome"
)

// Verdict renders a verdict, with those of its items if the request was a batch.
func Verdict(view *fsm.View, v fsm.Verdict) *weirv1.Verdict {
	if view.Meta().Level < fsm.Level8 { // a list of entries or a dry run can reach such a state long after the upgrade
		v = v.WithoutWorkerText()
	}
	out := unexplainedVerdict(view, v)
	if !v.OK() {
		outcome.AddExplanation(out.GetFacts(), out.GetReason(), (&apierror.RejectedError{Verdict: v, View: view}).Parts())
	}
	return out
}

func unexplainedVerdict(view *fsm.View, v fsm.Verdict) *weirv1.Verdict {
	code, _ := apierror.Classify(v)
	out := &weirv1.Verdict{
		Accepted: v.OK(), Reason: v.Code(), Message: ValidText((&apierror.RejectedError{Verdict: v, View: view}).Error()), Facts: VerdictFacts(v),
		Code: int32(code), Index: v.Index, Replayed: v.Replayed,
	}
	AddViewFacts(out.GetFacts(), view, &v)
	for i := range v.Items {
		item, sentence := v.ItemOutcome(i)
		row := unexplainedVerdict(view, fsm.Verdict{Reason: item.Reason, Facts: item.Facts, Index: v.Index, Replayed: v.Replayed})
		row.Message = sentence
		out.Items = append(out.Items, row)
	}
	return out
}

// VerdictFacts encodes a verdict's non-zero facts as ErrorInfo metadata.
func VerdictFacts(v fsm.Verdict) map[string]string {
	f, facts := v.Facts, map[string]string{}
	PutNumber(facts, outcome.FactIndex, v.Index)
	if v.External() { // the class does not follow from the reason code
		_, class := apierror.Classify(v)
		facts[outcome.FactClass], f.Limit, f.Detail = class.String(), "", ""
	}
	if v.Replayed {
		facts[outcome.FactReplayed] = "true"
	}
	PutNumber(facts, outcome.FactOperator, uint64(f.Operator))
	if f.OperatorKind != 0 {
		facts[outcome.FactOperatorKind] = f.OperatorKind.String()
	}
	if f.Result != 0 {
		facts[outcome.FactResult] = f.Result.String()
	}
	PutNumber(facts, outcome.FactDispatcher, uint64(f.Dispatcher))
	PutNumber(facts, outcome.FactEpoch, uint64(f.Epoch))
	PutText(facts, outcome.FactNode, string(f.Node))
	PutNumber(facts, outcome.FactIncarnation, uint64(f.Incarnation))
	PutNumber(facts, outcome.FactLease, uint64(f.LeaseMS))
	PutText(facts, outcome.FactChangefeed, f.Changefeed)
	PutNumber(facts, outcome.FactChangefeedID, uint64(f.ChangefeedID))
	PutText(facts, outcome.FactTable, f.Table)
	if f.TableID != 0 {
		facts[outcome.FactTableID] = strconv.FormatInt(int64(f.TableID), 10)
	}
	PutNumber(facts, outcome.FactTerm, f.Term)
	if v.Reason == fsm.StaleTerm {
		PutText(facts, outcome.FactLeader, string(f.Server))
	} else {
		PutText(facts, outcome.FactMember, string(f.Server))
	}
	PutText(facts, outcome.FactLimit, f.Limit)
	PutNumber(facts, outcome.FactHave, f.Have)
	PutNumber(facts, outcome.FactWant, f.Want)
	PutText(facts, outcome.FactDetail, ValidText(fsm.DisplayText(f.Detail)))
	PutNumber(facts, outcome.FactRun, f.Run)
	if f.At != (fsm.Position{}) {
		facts[outcome.FactAt] = f.At.String()
	}
	PutNumber(facts, outcome.FactPermission, f.Permission)
	return facts
}

// AddViewFacts adds the facts that a verdict does not hold itself.
func AddViewFacts(facts map[string]string, view *fsm.View, v *fsm.Verdict) {
	addWinnerFacts(facts, view, v)
	if shard, ok := view.ShardOf(v.Facts.Dispatcher); ok {
		facts[outcome.FactGroup], facts[outcome.FactShard] = shard.Group, shard.Name
	} else if _, isGroup := view.Group(v.Facts.Changefeed); isGroup || v.Reason == fsm.UnknownGroup {
		PutText(facts, outcome.FactGroup, v.Facts.Changefeed)
		PutText(facts, outcome.FactShard, v.Facts.Table)
	}
}

// addWinnerFacts describes the operator that an OPERATOR_EXISTS verdict names. The verdict cannot hold that operator's
// requester, because a new fact would change the state hash. The requester is therefore looked up in the view, and is
// missing once the operator has been evicted.
func addWinnerFacts(facts map[string]string, view *fsm.View, v *fsm.Verdict) {
	if v.Reason != fsm.OperatorExists {
		return
	}
	winner, _ := view.Operator(v.Facts.Operator)
	PutText(facts, outcome.FactOperatorText, tokenText(v.Facts.Operator))
	PutText(facts, outcome.FactBy, winner.By)
}

// PutText sets a fact, unless the value is empty.
func PutText(facts map[string]string, name, value string) {
	if value != "" {
		facts[name] = value
	}
}

// PutNumber sets a fact, unless the value is zero.
func PutNumber(facts map[string]string, name string, value uint64) {
	if value != 0 {
		facts[name] = strconv.FormatUint(value, 10)
	}
}
