package commands

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

func setPolicy(req *weirv1.SetPolicyRequest) (fsm.Command, error) {
	p := req.GetPolicy()
	if p == nil {
		return nil, apierror.Malformed("policy", "is missing")
	}
	if len(req.GetUpdateFields()) > 0 {
		return updatePolicy(p, req.GetUpdateFields())
	}
	if names, scheduling := replacedSettings(p); scheduling { // fsm.SetPolicy could not reset them
		return updatePolicy(p, names)
	}
	return &fsm.SetPolicy{Policy: fsm.Policy{
		MaxDispatchers: p.GetMaxDispatchers(), MaxPlacementsPerNode: p.GetMaxPlacementsPerNode(), MaxOperators: p.GetMaxOperators(),
		MaxNodes: p.GetMaxNodes(), KeepRequests: p.GetKeepRequests(), KeepRequestsMS: p.GetKeepRequestsMs(),
		KeepOperators: p.GetKeepOperators(), KeepHistory: p.GetKeepHistory(), KeepHistoryEach: p.GetKeepHistoryEach(),
		HealthyMS: p.GetHealthyMs(), KeepBarriers: p.GetKeepBarriers(), OperatorDeadlineMS: p.GetOperatorDeadlineMs(),
		BarrierDeadlineMS: p.GetBarrierDeadlineMs(), CancelStuck: p.GetCancelStuck(), FenceStuck: p.GetFenceStuck(),
		FenceStuckMS: p.GetFenceStuckMs(), FailAfter: p.GetFailAfter(), DrainAtOnce: p.GetDrainAtOnce(),
		Spans: fsm.SpanPolicy{SplitRate: p.GetSplitRowsPerSecond(), MergeRate: p.GetMergeRowsPerSecond(), WindowMS: p.GetLoadWindowMs()},
	}}, nil
}

// replacedSettings lists the limits that a request without update_fields changes. Those are all limits, except the
// scheduling settings that the request leaves unset: a client that does not know them must not switch
// balancing back on by accident. scheduling reports whether the request sets any of them.
func replacedSettings(p *weirv1.Policy) (names []string, scheduling bool) {
	m := p.ProtoReflect()
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		name := string(fields.Get(i).Name())
		if isSchedulingSetting(name) {
			if !m.Has(fields.Get(i)) {
				continue
			}
			scheduling = true
		}
		names = append(names, name)
	}
	return names, scheduling
}

// updatePolicy lists the named limits in canonical order, so that a retry has the same command.
func updatePolicy(p *weirv1.Policy, names []string) (fsm.Command, error) {
	var settings []fsm.PolicySetting
	policy := p.ProtoReflect()
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		setting := fsm.PolicySetting{Name: name}
		switch field := policy.Descriptor().Fields().ByName(protoreflect.Name(name)); {
		case field == nil:
			return nil, apierror.Malformed("update_fields", fmt.Sprintf("names %q, which is not a field of the policy", name))
		case field.Kind() != protoreflect.BoolKind:
			setting.Value = policy.Get(field).Uint()
		case policy.Get(field).Bool():
			setting.Value = 1
		}
		settings = append(settings, setting)
	}
	return &fsm.UpdatePolicy{Settings: settings}, nil
}

func isSchedulingSetting(name string) bool {
	return name == "balance_off" || name == "spread_changefeeds" || name == "moves_per_minute" || name == "pack_rows_per_second"
}
