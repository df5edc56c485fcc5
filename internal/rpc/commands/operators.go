package commands

import (
	"strconv"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/nodewire"
)

// AdmitOperator converts one operator. field is its path in the request, for errors.
func AdmitOperator(field string, spec *weirv1.OperatorSpec) (*fsm.AdmitOperator, error) {
	if spec == nil {
		return nil, apierror.Malformed(field, "is missing")
	}
	if spec.GetKind() < 0 || spec.GetKind() > weirv1.OperatorKind_OPERATOR_KIND_MERGE {
		return nil, apierror.Malformed(field+".kind", "is not known")
	}
	if len(spec.GetSplitAt()) > 0 {
		return nil, apierror.Malformed(field+".split_at", "is not supported in a batch").
			Next("convert it to split_keys with Sources.PlanTables")
	}
	command := &fsm.AdmitOperator{
		Op: fsm.OperatorKind(spec.GetKind()), Dispatcher: fsm.DispatcherID(spec.GetDispatcher()),
		From: fsm.NodeName(spec.GetFrom()), FromAny: spec.GetFromAny(), To: fsm.NodeName(spec.GetTo()),
		ExpectEpoch: fsm.Epoch(spec.GetExpectEpoch()),
	}
	for _, id := range spec.GetSources() {
		command.Sources = append(command.Sources, fsm.DispatcherID(id))
	}
	for _, name := range spec.GetTargets() {
		command.Targets = append(command.Targets, fsm.NodeName(name))
	}
	for _, span := range spec.GetSpans() {
		command.Spans = append(command.Spans, nodewire.ToSpan(span))
	}
	for _, key := range spec.GetSplitKeys() {
		command.SplitKeys = append(command.SplitKeys, string(key))
	}
	if len(command.Spans) > 0 && len(command.SplitKeys) > 0 {
		return nil, apierror.Malformed(field+".split_keys", "and spans are mutually exclusive")
	}
	return command, nil
}

// AdmitMany converts all operators of a batch to one command.
func AdmitMany(req *weirv1.AdmitManyRequest) (*fsm.AdmitMany, error) {
	items, err := AdmitOperators(req.GetOperators())
	if err != nil {
		return nil, err
	}
	return &fsm.AdmitMany{AllOrNothing: req.GetAllOrNothing(), Items: items}, nil
}

// AdmitOperators converts the operators of a batch.
func AdmitOperators(specs []*weirv1.OperatorSpec) ([]fsm.AdmitOperator, error) {
	items := make([]fsm.AdmitOperator, len(specs))
	for i, spec := range specs {
		item, err := AdmitOperator("operators["+strconv.Itoa(i)+"]", spec)
		if err != nil {
			return nil, err
		}
		items[i] = *item
	}
	return items, nil
}

func decideBarrier(view *fsm.View, req *weirv1.DecideBarrierRequest) (fsm.Command, error) {
	key, err := BarrierKey(view, req.GetChangefeed(), req.GetRun(), req.GetAt())
	if err != nil {
		return nil, err
	}
	if req.GetDecision() < 0 || req.GetDecision() > weirv1.BarrierDecision_BARRIER_DECISION_SKIP {
		return nil, apierror.Malformed("decision", "is not known")
	}
	return &fsm.DecideBarrier{
		Key: key, Permission: req.GetPermission(), Decision: fsm.BarrierDecision(req.GetDecision()),
	}, nil
}

// BarrierKey resolves a changefeed name, run and position to a barrier key. Run 0 means the current run.
func BarrierKey(view *fsm.View, name string, run uint64, at *weirv1.Position) (fsm.BarrierKey, error) {
	feed, err := ChangefeedNamed(view, name)
	if err != nil {
		return fsm.BarrierKey{}, err
	}
	position, err := nodewire.ToPosition(at)
	if err != nil {
		return fsm.BarrierKey{}, apierror.Malformed("at", err.Error())
	}
	key := fsm.BarrierKey{Changefeed: feed.ID, Run: run, At: position}
	if run == 0 {
		key.Run = feed.Run
	}
	if !key.Valid() {
		return key, apierror.Malformed("at",
			"is "+position.String()+", which is not a barrier position: use TS/ddl, or TS alone for a sync point")
	}
	return key, nil
}
