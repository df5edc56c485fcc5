package server

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

// GetPolicy implements weir.v1.
func (s *Server) GetPolicy(ctx context.Context, req *weirv1.GetPolicyRequest) (*weirv1.GetPolicyResponse, error) {
	view, header, err := s.view(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.GetPolicyResponse{Header: header, Policy: policyToProto(view.Meta().Policy)}, nil
}

// SetPolicy implements weir.v1.
func (s *Server) SetPolicy(ctx context.Context, req *weirv1.SetPolicyRequest) (*weirv1.SetPolicyResponse, error) {
	v, err := s.changePolicy(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.SetPolicyResponse{Header: s.verdictHeader(v)}, nil
}

// changePolicy proposes one policy change at a time. Feature level 1 has no partial update, so the leader reads, merges
// and replaces the policy, and no other change may commit in between.
func (s *Server) changePolicy(ctx context.Context, req *weirv1.SetPolicyRequest) (fsm.Verdict, error) {
	s.settingPolicy.Lock()
	defer s.settingPolicy.Unlock()
	view, err := s.replica.Read(ctx)
	if err != nil {
		return fsm.Verdict{}, err
	}
	command, err := setPolicy(view, req)
	if err != nil {
		return fsm.Verdict{}, err
	}
	if level := view.RequireLevel(fsm.Level3); !level.OK() && setsSpanPolicy(command) {
		return fsm.Verdict{}, s.rejection(level)
	}
	h := req.GetHeader()
	first, repeated := view.Request(fsm.RequestID(h.GetRequestId()))
	receipt := s.policyReceipt(req)
	if _, same := view.Request(receipt.Request); repeated && same {
		first.Verdict.Replayed = true
		return first.Verdict, s.rejection(first.Verdict)
	}
	if view.Meta().Level >= fsm.Level2 {
		return s.propose(ctx, h, command)
	}
	proposals := []fsm.Proposal{s.proposal(h, h.GetRequestId(), command)}
	if len(req.GetUpdateFields()) > 0 && !repeated {
		proposals = append(proposals, receipt)
	}
	for i := range proposals {
		proposals[i].Term = view.Meta().Term // in a later term, another leader may have changed the policy
	}
	// The lock must be held until the outcome is known, even if the caller has gone.
	verdicts, err := s.proposeAll(context.WithoutCancel(ctx), proposals...)
	if err != nil {
		return fsm.Verdict{}, err
	}
	return verdicts[0], s.rejection(verdicts[0])
}

// setsSpanPolicy reports whether the command gives a field of fsm.SpanPolicy a value other than zero.
func setsSpanPolicy(command fsm.Command) bool {
	switch c := command.(type) {
	case *fsm.SetPolicy:
		return c.Policy.Spans != fsm.SpanPolicy{}
	case *fsm.UpdatePolicy:
		return slices.ContainsFunc(c.Settings, func(s fsm.PolicySetting) bool { return isSpanSetting(s) && s.Value != 0 })
	default:
		return false
	}
}

func isSpanSetting(s fsm.PolicySetting) bool {
	return s.Name == "split_rows_per_second" || s.Name == "merge_rows_per_second" || s.Name == "load_window_ms"
}

// policyReceipt is a no-op whose request id records which settings a request asked for. The merged command of level 1
// differs between attempts, so its digest cannot tell a retry from a reused request id.
func (s *Server) policyReceipt(req *weirv1.SetPolicyRequest) fsm.Proposal {
	settings, _ := policySettings(req.GetPolicy(), req.GetUpdateFields()) // setPolicy has validated them
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %v", req.GetHeader().GetRequestId(), settings))
	return s.proposal(req.GetHeader(), fmt.Sprintf("policy#%x", sum[:16]), &fsm.SetFeatureLevel{Level: fsm.Level1})
}

// policySettings lists the named limits, in canonical order.
func policySettings(p *weirv1.Policy, names []string) ([]fsm.PolicySetting, error) {
	var settings []fsm.PolicySetting
	policy := p.ProtoReflect()
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		setting := fsm.PolicySetting{Name: name}
		switch field := policy.Descriptor().Fields().ByName(protoreflect.Name(name)); {
		case field == nil:
			return nil, malformed("update_fields", fmt.Sprintf("names %q, which is not a field of the policy", name))
		case field.Kind() != protoreflect.BoolKind:
			setting.Value = policy.Get(field).Uint()
		case policy.Get(field).Bool():
			setting.Value = 1
		}
		settings = append(settings, setting)
	}
	return settings, nil
}

func isSchedulingSetting(s fsm.PolicySetting) bool {
	return s.Name == "balance_off" || s.Name == "spread_changefeeds" || s.Name == "moves_per_minute" || s.Name == "pack_rows_per_second"
}

// replacedSettings lists the limits that a request without update_fields changes: all, except the scheduling settings that it
// does not set. A client that predates those must not switch balancing back on.
func replacedSettings(p *weirv1.Policy) (names []string, scheduling bool) {
	m := p.ProtoReflect()
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		name := string(fields.Get(i).Name())
		if isSchedulingSetting(fsm.PolicySetting{Name: name}) {
			if !m.Has(fields.Get(i)) {
				continue
			}
			scheduling = true
		}
		names = append(names, name)
	}
	return names, scheduling
}

func updatePolicy(view *fsm.View, p *weirv1.Policy, names []string) (fsm.Command, error) {
	settings, err := policySettings(p, names)
	if err != nil {
		return nil, err
	}
	if err := requireLevel4(view); err != nil { // the scheduling settings are zero, and an older server would reject their names
		if slices.ContainsFunc(settings, func(s fsm.PolicySetting) bool { return isSchedulingSetting(s) && s.Value != 0 }) {
			return nil, err
		}
		settings = slices.DeleteFunc(settings, isSchedulingSetting)
	}
	if view.Meta().Level < fsm.Level3 { // these are zero already, and an older server would reject their names
		settings = slices.DeleteFunc(settings, func(s fsm.PolicySetting) bool { return isSpanSetting(s) && s.Value == 0 })
	}
	update := &fsm.UpdatePolicy{Settings: settings}
	if view.Meta().Level >= fsm.Level2 {
		return update, nil
	}
	return update.Merge(view.Meta().Policy)
}

func setPolicy(view *fsm.View, req *weirv1.SetPolicyRequest) (fsm.Command, error) {
	p := req.GetPolicy()
	if p == nil {
		return nil, malformed("policy", "is missing")
	}
	if len(req.GetUpdateFields()) > 0 {
		return updatePolicy(view, p, req.GetUpdateFields())
	}
	if names, scheduling := replacedSettings(p); scheduling { // fsm.SetPolicy could not reset them
		return updatePolicy(view, p, names)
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

func policyToProto(p fsm.Policy) *weirv1.Policy {
	return &weirv1.Policy{
		MaxDispatchers: p.MaxDispatchers, MaxPlacementsPerNode: p.MaxPlacementsPerNode, MaxOperators: p.MaxOperators,
		MaxNodes: p.MaxNodes, KeepRequests: p.KeepRequests, KeepRequestsMs: p.KeepRequestsMS, KeepOperators: p.KeepOperators,
		KeepHistory: p.KeepHistory, KeepHistoryEach: p.KeepHistoryEach, HealthyMs: p.HealthyMS, KeepBarriers: p.KeepBarriers,
		OperatorDeadlineMs: p.OperatorDeadlineMS, BarrierDeadlineMs: p.BarrierDeadlineMS, CancelStuck: p.CancelStuck,
		FenceStuck: p.FenceStuck, FenceStuckMs: p.FenceStuckMS, FailAfter: p.FailAfter, DrainAtOnce: p.DrainAtOnce,
		SplitRowsPerSecond: &p.Spans.SplitRate, MergeRowsPerSecond: &p.Spans.MergeRate, LoadWindowMs: &p.Spans.WindowMS,
		BalanceOff: &p.Scheduling.BalanceOff, SpreadChangefeeds: &p.Scheduling.SpreadChangefeeds,
		MovesPerMinute: &p.Scheduling.MovesPerMinute, PackRowsPerSecond: &p.Scheduling.PackRate,
	}
}
