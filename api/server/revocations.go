package server

import (
	"context"
	"slices"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

// Revoke implements weir.v1.
func (s *Server) Revoke(ctx context.Context, req *weirv1.RevokeRequest) (*weirv1.RevokeResponse, error) {
	names, err := namesToChange(req.GetName())
	if err != nil {
		return nil, err
	}
	// Apply protects the members that have a row. The first server of a restored cluster has none until it has announced itself.
	for _, m := range s.replica.Members() {
		if name := (identity.Identity{Name: string(m.ID), Role: identity.Server}).String(); slices.Contains(names, name) {
			return nil, s.host.Rejection(fsm.Verdict{Reason: fsm.RevocationUnsafe, Facts: fsm.Facts{Detail: name, Server: m.ID}})
		}
	}
	v, err := s.host.Propose(ctx, req.GetHeader(), &fsm.RevokeNames{Names: names, Why: req.GetWhy(), Caller: callerName(ctx)})
	if err != nil {
		return nil, err
	}
	s.config.Logger.Info("revoked certificates", "names", names, "by", req.GetHeader().GetBy())
	return &weirv1.RevokeResponse{Header: s.verdictHeader(v), Names: names}, nil
}

// Unrevoke implements weir.v1.
func (s *Server) Unrevoke(ctx context.Context, req *weirv1.UnrevokeRequest) (*weirv1.UnrevokeResponse, error) {
	names, err := namesToChange(req.GetName())
	if err != nil {
		return nil, err
	}
	view, err := s.replica.Read(ctx)
	if err != nil {
		return nil, err
	}
	for _, id := range identity.Expand(req.GetName()) {
		if err := checkNotCovered(view, id); err != nil {
			return nil, err
		}
		names = append(names, coveredNames(id)...)
	}
	v, err := s.host.Propose(ctx, req.GetHeader(), &fsm.UnrevokeNames{Names: names, Caller: callerName(ctx)})
	if err != nil {
		return nil, err
	}
	s.config.Logger.Info("ended a revocation", "names", names, "by", req.GetHeader().GetBy())
	return &weirv1.UnrevokeResponse{Header: s.verdictHeader(v), Names: names}, nil
}

// coveredNames returns the name of the team's certificate that an identity's revocation covers too, if there is one.
func coveredNames(id identity.Identity) []string {
	for _, role := range []identity.Role{identity.GroupOperator, identity.GroupReader} {
		if role.Unlimited() == id.Role {
			return []string{identity.Identity{Name: id.Name, Role: role}.String()}
		}
	}
	return nil
}

// checkNotCovered rejects a team's name that the revocation of its unlimited role would keep out. Ending that one unasked could
// readmit an administrator's leaked key.
func checkNotCovered(view *fsm.View, id identity.Identity) error {
	wider := identity.Identity{Name: id.Name, Role: id.Role.Unlimited()}
	if !id.Role.Limited() || !view.Revoked(wider.String()) {
		return nil
	}
	return apierror.Malformed("name", "is covered by the revocation of "+wider.String()).
		Next("issue a certificate with another name, or restore both with: weir tls unrevoke %s", wider)
}

// namesToChange returns the full names that a request's name stands for.
func namesToChange(name string) ([]string, error) {
	var names []string
	for _, id := range identity.Expand(name) {
		names = append(names, id.String())
	}
	if len(names) == 0 {
		return nil, apierror.Malformed("name", "must be NAME, NAME.ROLE or NAME.ROLE.weir, where NAME has up to 128 letters, digits, "+
			"hyphens, underscores and dots")
	}
	return names, nil
}

// callerName returns the full name in the caller's certificate, or "" without TLS.
func callerName(ctx context.Context) string {
	if caller, ok := ctx.Value(callerKey{}).(identity.Identity); ok {
		return caller.String()
	}
	return ""
}

// ListRevocations implements weir.v1.
func (s *Server) ListRevocations(ctx context.Context, req *weirv1.ListRevocationsRequest) (*weirv1.ListRevocationsResponse, error) {
	filters := hashStrings("revocations")
	after, _, err := parsePage(req.GetPageToken(), filters)
	if err != nil {
		return nil, err
	}
	view, header, err := s.view(ctx, req)
	if err != nil {
		return nil, err
	}
	resp := &weirv1.ListRevocationsResponse{Header: header}
	for r := range view.Revocations() {
		if r.Name <= after {
			continue
		}
		if n := len(resp.GetRevocations()); n == pageSize(req.GetPageSize()) {
			resp.NextPageToken = pageToken{filters: filters, after: resp.GetRevocations()[n-1].GetName()}.String()
			break
		}
		resp.Revocations = append(resp.Revocations, &weirv1.Revocation{Name: r.Name, Why: r.Why, By: r.By, Index: r.At, UnixMs: r.WallMS})
	}
	return resp, nil
}
