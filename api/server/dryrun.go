package server

import (
	"context"
	"slices"

	"github.com/weir-project/weir/api/internal/render"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/commands"
	"github.com/weir-project/weir/internal/rpc/unresolved"
)

// DryRun implements weir.v1.
func (s *Server) DryRun(ctx context.Context, req *weirv1.DryRunRequest) (*weirv1.DryRunResponse, error) {
	requested := dryRequest(req)
	if requested == nil {
		return nil, apierror.Malformed("request", "is missing")
	}
	view, header, err := s.viewAt(ctx, req, req.GetAtIndex())
	if err != nil {
		return nil, err
	}
	resp := &weirv1.DryRunResponse{Header: header, AtIndex: view.Meta().Index}
	v, err := s.verdictFor(ctx, view, requested, resp)
	if err != nil {
		return nil, err
	}
	resp.Verdict = render.Verdict(view, v)
	return resp, nil
}

// verdictFor is the dry run of [Server.mutate]. It adds what else the request would end to resp.
func (s *Server) verdictFor(ctx context.Context, view *fsm.View, req mutation, resp *weirv1.DryRunResponse) (fsm.Verdict, error) {
	if first, retry := commands.CachedVerdict(view, req); retry {
		return first, nil
	}
	// A reader may make dry runs. But resolving a request makes an agent open a URI with its own credentials, so that takes the
	// same role as PlanTables. So does a request with keys, whose verdicts would let a reader search for the bounds of a span.
	if caller, ok := ctx.Value(callerKey{}).(identity.Identity); ok && (unresolved.Is(req) || comparesKeys(req)) {
		if err := s.checkRole(caller, weirv1.Sources_PlanTables_FullMethodName); err != nil {
			return fsm.Verdict{}, err
		}
	}
	if commands.NeedsAgent(view, req) {
		return s.coordinator.Jobs().DryRun(ctx, view, req)
	}
	command, err := commands.Of(view, req)
	if err != nil {
		return fsm.Verdict{}, err
	}
	if v, exceeds := exceedsTeamQuota(ctx, view, req, command); exceeds {
		return v, nil
	}
	v, diff := s.host.Preview(view, s.host.Proposal(req.GetHeader(), req.GetHeader().GetRequestId(), command))
	resp.AlsoEnds = render.AlsoEnds(command, diff)
	return v, nil
}

// dryRequest returns the wrapped request, or nil if there is none. A test checks that every field of the oneof is a
// mutation.
func dryRequest(req *weirv1.DryRunRequest) mutation {
	m := req.ProtoReflect()
	set := m.WhichOneof(m.Descriptor().Oneofs().ByName("request"))
	if set == nil {
		return nil
	}
	requested, ok := m.Get(set).Message().Interface().(mutation)
	if !ok {
		return nil
	}
	return requested
}

func comparesKeys(req mutation) bool {
	hasKeys := func(spec *weirv1.OperatorSpec) bool { return len(spec.GetSpans())+len(spec.GetSplitKeys()) > 0 }
	switch r := req.(type) {
	case interface{ GetOperator() *weirv1.OperatorSpec }:
		return hasKeys(r.GetOperator())
	case interface{ GetOperators() []*weirv1.OperatorSpec }:
		return slices.ContainsFunc(r.GetOperators(), hasKeys)
	default:
		return false
	}
}
