package server

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/metadata"

	"github.com/weir-project/weir/api/internal/scope"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/internal/base/identity/grpctls"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/outcome"
)

// permission says who may call a method.
type permission struct {
	// roles may call the method; errors recommend the first.
	roles []identity.Role
	// actsAs, if set, returns the name in a request that must be the caller's own.
	actsAs func(req any) string
}

// permissionTable is keyed by full method name. A method without an entry is denied to every role.
type permissionTable map[string]permission

func (t permissionTable) grant(p permission, service string, methods ...string) {
	for _, method := range methods {
		t["/"+service+"/"+method] = p
	}
}

func (t permissionTable) grantGroups(read, operate permission) {
	t.grant(read, "weir.v1.Groups", "ListGroups")
	t.grant(operate, "weir.v1.Groups", "UpdateGroup", "ChangeShards", "ResizeGroup", "Reshard", "PauseGroup", "ResumeGroup", "RemoveGroup")
	t.grant(read.andWorkers(), "weir.v1.Groups", "GetGroup", "ListShards", "GetOwner", "WatchOwners")
	t.grant(read.andWorkers(), "weir.v1.Groups", "GetGroupBarrier", "ListGroupBarriers", "GetWatermark")
	t.grant(operate.andWorkers(), "weir.v1.Groups", "CreateGroup", "SetShards", "RequestBarrier", "CancelBarrier")
}

func (t permissionTable) grantHistory(read permission) {
	t.grant(read, "weir.v1.History", "ListEvents", "ListSeries")
	t.grant(permission{roles: []identity.Role{identity.Server}}, "weir.v1.History", "PullHistory")
}

func (t permissionTable) grantRevocations(read, operate permission) {
	// An agent enforces the revocations on its metrics port.
	t.grant(permission{roles: append([]identity.Role{identity.Agent}, read.roles...)}, "weir.v1.Revocations", "ListRevocations")
	t.grant(operate, "weir.v1.Revocations", "Revoke", "Unrevoke")
}

func permissions() permissionTable {
	table := permissionTable{}
	grant := table.grant

	anyone := permission{roles: []identity.Role{identity.Reader, identity.Operator, identity.Server, identity.Agent, identity.Worker}}
	grant(anyone, "grpc.health.v1.Health", "Check", "List", "Watch")
	grant(anyone, "grpc.reflection.v1.ServerReflection", "ServerReflectionInfo")
	grant(anyone, "grpc.reflection.v1alpha.ServerReflection", "ServerReflectionInfo")
	grant(anyone, "weir.v1.Cluster", "GetStatus")   // every client reads the log time for its request headers
	grant(anyone, "weir.v1.Members", "ListMembers") // and follows membership changes

	read := permission{roles: []identity.Role{identity.Reader, identity.Operator, identity.Server}}
	grant(read, "weir.v1.Barriers", "ListBarriers", "GetBarrier")
	grant(read, "weir.v1.Changefeeds", "ListChangefeeds", "GetChangefeed")
	grant(read, "weir.v1.Changes", "Watch", "ListEntries")
	grant(read, "weir.v1.Cluster", "GetServerStatus", "HashAt", "GetPolicy")
	grant(read, "weir.v1.Dispatchers", "ListDispatchers", "GetDispatcher", "GetHistory")
	grant(read, "weir.v1.Explain", "ExplainDispatcher", "ExplainOperator", "ExplainBarrier", "ExplainRequest", "DryRun", "GetStateAt")
	grant(read, "weir.v1.Nodes", "ListNodes", "GetNode")
	grant(read, "weir.v1.Monitoring", "ListTroubledSpans")
	grant(read, "weir.v1.Operators", "GetOperator", "ListOperators", "WaitOperator")
	grant(read, "weir.v1.Overview", "ListOwnership", "ListConcerns")
	grant(read, "weir.v1.Scheduling", "GetPlan")
	grant(read, "weir.v1.Tables", "ListTables")
	grant(read, "weir.v1.Verifications", "WaitChangefeed")

	operate := permission{roles: []identity.Role{identity.Operator}}
	grant(operate, "weir.v1.Backups", "CreateBackup")
	grant(operate, "weir.v1.Barriers", "DecideBarrier")
	grant(operate, "weir.v1.Changefeeds", "CreateChangefeed", "PauseChangefeed", "UpdateChangefeed", "ResumeChangefeed", "RemoveChangefeed",
		"MigrateChangefeed", "CheckChangefeed")
	grant(operate, "weir.v1.Cluster", "SetPolicy", "UpgradeCluster")
	grant(operate, "weir.v1.Members", "RemoveServer", "TransferLeadership")
	grant(operate, "weir.v1.Monitoring", "SetLagThreshold")
	grant(operate, "weir.v1.Nodes", "FenceNode", "StartDrain", "ClearDrain")
	grant(operate, "weir.v1.Operators", "AdmitOperator", "AdmitBatch", "AdmitMany", "CancelOperator")
	grant(operate, "weir.v1.Scheduling", "ConfigureNode", "RemoveNode", "SetPlacementRules", "PinDispatcher")
	// Even the queries of Sources and Sinks use an agent's database credentials on a URI of the caller's choice.
	grant(operate, "weir.v1.Sources", "ListSourceTables", "PlanTables", "ListSlots", "DropSlot", "InstallEventTrigger",
		"UninstallEventTrigger", "ListBlockers")
	grant(operate, "weir.v1.Sinks", "ListLeftovers", "CleanSink")
	grant(operate, "weir.v1.Tables", "AddTables", "DropTables", "CopyTables")
	grant(operate, "weir.v1.Verifications", "VerifyChangefeed", "ScheduleVerification") // they load both databases
	table.grantGroups(read, operate)
	table.grantHistory(read)
	table.grantRevocations(read, operate)
	table.grantSelf()
	return table
}

// grantSelf grants the methods that a node or a server calls about itself.
func (t permissionTable) grantSelf() {
	grant := t.grant
	ownNode := permission{roles: []identity.Role{identity.Agent, identity.Server}, actsAs: nodeNamedBy}
	grant(ownNode, "weir.v1.NodeTasks", "PollTasks", "ConfirmTask", "FinishTask")
	grant(ownNode.andWorkers(), "weir.v1.NodeSession", "Register", "Goodbye", "ReportExit", "Session")

	ownServer := permission{roles: []identity.Role{identity.Server}, actsAs: serverNamedBy}
	grant(ownServer, "weir.v1.Cluster", "AnnounceServer")
	grant(ownServer, "weir.v1.Members", "Join")
}

func nodeNamedBy(req any) string {
	switch r := req.(type) {
	case *weirv1.SessionRequest:
		return r.GetHello().GetNode()
	case interface{ GetNode() string }:
		return r.GetNode()
	default:
		return ""
	}
}

func serverNamedBy(req any) string {
	if r, ok := req.(interface{ GetServer() string }); ok {
		return r.GetServer()
	}
	return ""
}

// callerKey is the context key of an authorized caller's identity.
type callerKey struct{}

func withCaller(ctx context.Context, caller identity.Identity) context.Context {
	return scope.With(context.WithValue(ctx, callerKey{}, caller), caller)
}

// authorizeUnary checks a call, and returns a context that carries the caller. Without mutual TLS, which is optional only
// on loopback, every call is allowed.
func (s *Server) authorizeUnary(ctx context.Context, method string, req any) (context.Context, error) {
	peer, secure := grpctls.Peer(ctx)
	if !secure {
		return ctx, nil
	}
	caller, err := s.authorize(ctx, peer, method)
	if err == nil {
		err = s.bindRequest(caller, method, req)
	}
	if err != nil {
		return nil, s.explainDenial(caller, method, req, err)
	}
	return withCaller(ctx, caller), nil
}

// authorize returns the caller of a call or stream, if it may use the method.
func (s *Server) authorize(ctx context.Context, peer identity.Identity, method string) (identity.Identity, error) {
	caller, err := s.callerOf(ctx, peer)
	if err != nil {
		return caller, err
	}
	if err := s.checkNotWithdrawn(caller); err != nil {
		return caller, err
	}
	s.teams.Note(caller)
	return caller, s.checkRole(caller, method)
}

// callerOf returns the original caller of a forwarded call, and otherwise the peer.
func (s *Server) callerOf(ctx context.Context, peer identity.Identity) (identity.Identity, error) {
	names := metadata.ValueFromIncomingContext(ctx, outcome.MetaCaller)
	if len(names) == 0 {
		return peer, nil
	}
	caller, ok := identity.Parse(names[0])
	if !ok || len(names) > 1 || peer.Role != identity.Server {
		return peer, denied("certificate %s cannot call on behalf of %.150q", peer, names[0]).
			Next("remove the %s metadata", outcome.MetaCaller)
	}
	if caller.Role.Limited() || caller.Role == identity.Worker {
		caller.Groups = identity.NewGroups(metadata.ValueFromIncomingContext(ctx, outcome.MetaCallerGroups)...)
	}
	return caller, s.checkForwarder(peer)
}

// checkForwarder lets only the cluster's members call on behalf of another caller. A server certificate is not enough,
// because the CA may have signed one for a server that has never joined.
//
// The error is transient, and tells the original caller to try another server. That caller has done nothing wrong, and the
// forwarder may be a member too: a server that has just joined or restarted does not know the members yet.
func (s *Server) checkForwarder(peer identity.Identity) error {
	id := fsm.ServerID(peer.Name)
	var row fsm.Server
	if view, ok := s.host.AppliedView(); ok {
		row, _ = view.Server(id)
	}
	switch {
	case row.Removed:
		return &apierror.Error{
			Kind:     apierror.LeaderUnreachable,
			Text:     fmt.Sprintf("server %s has been removed from the cluster", id),
			NextStep: "use another server",
		}
	case row.Directory != "" || s.inConfiguration(id): // AnnounceServer alone creates a row without a directory
		return nil
	default:
		return &apierror.Error{
			Kind: apierror.LeaderUnreachable,
			Text: fmt.Sprintf("server %s is not a member of the cluster as far as the server that it called knows, "+
				"and cannot call on behalf of others", id),
			NextStep: "use a member, from: weir cluster members",
		}
	}
}

func (s *Server) inConfiguration(id fsm.ServerID) bool {
	return slices.ContainsFunc(s.replica.Members(), func(m RaftMember) bool { return m.ID == id })
}

// checkNotWithdrawn rejects a removed server and a revoked name, according to this server's state.
func (s *Server) checkNotWithdrawn(id identity.Identity) error {
	view, ok := s.host.AppliedView()
	if !ok {
		return nil
	}
	isServer, server := id.Role == identity.Server, fsm.ServerID(id.Name)
	if isServer && view.ServerRemoved(server) {
		return &apierror.RejectedError{Verdict: fsm.Verdict{Reason: fsm.ServerRemoved, Facts: fsm.Facts{Server: server}}}
	}
	// A member's name cannot be revoked. If this server's state says otherwise, the revocation ended before the member
	// joined, and the state is out of date. Rejecting that member could keep this server from ever catching up.
	if v := view.CheckNotRevoked(id.String()); !v.OK() && (!isServer || !s.inConfiguration(server)) {
		return &apierror.RejectedError{Verdict: v}
	}
	if id.Role.Limited() { // the revocation of a bare name, which may predate the limited roles, lists only the unlimited ones
		return s.checkNotWithdrawn(identity.Identity{Name: id.Name, Role: id.Role.Unlimited()})
	}
	return nil
}

// checkStillAuthorized rejects the response to a query whose caller has lost access while the query waited. A mutation's
// response must report its outcome regardless.
func (s *Server) checkStillAuthorized(ctx context.Context, mutates bool) error {
	if caller, ok := ctx.Value(callerKey{}).(identity.Identity); ok && !mutates {
		return s.checkNotWithdrawn(caller)
	}
	return nil
}

func (s *Server) checkRole(caller identity.Identity, method string) error {
	p, listed := s.permissions[method]
	switch {
	case !listed:
		return denied("no role may call %s", method)
	case !slices.Contains(p.roles, caller.Role.Unlimited()):
		limit := ""
		if caller.Role == identity.Worker && strings.HasPrefix(method, "/weir.v1.Groups/") { // an unlimited one would grant the whole cluster
			limit = " --group " + caller.Name
		}
		return denied("certificate %s has the role %s, which may not call %s", caller, caller.Role, method).
			Next("use a certificate from: weir tls issue %s NAME%s", p.roles[0], limit)
	default:
		return nil
	}
}

// bindRequest applies the rules that depend on a request's content, and overwrites the requester in its header with the
// caller's certificate name. It uses the full name, NAME.ROLE.weir, which cannot be mistaken for a name in another role or
// for an internal requester such as "scheduler".
func (s *Server) bindRequest(caller identity.Identity, method string, req any) error {
	if err := s.checkSubject(caller, method, req); err != nil {
		return err
	}
	if caller.Role.Limited() {
		includeGroups(req)
	}
	if dry, ok := req.(*weirv1.DryRunRequest); ok {
		req = dryRequest(dry)
	}
	if m, ok := req.(mutation); ok && m.GetHeader() != nil {
		m.GetHeader().By = caller.String()
	}
	return nil
}

// checkSubject rejects a request about a node, server or group for which the caller's certificate does not stand.
func (s *Server) checkSubject(caller identity.Identity, method string, req any) error {
	p := s.permissions[method]
	register, _ := req.(*weirv1.RegisterRequest)
	switch {
	case caller.Role.Limited():
		return confineTeam(caller, method, req)
	case caller.Role == identity.Worker:
		return s.confineWorker(caller, req)
	case register.GetGroup() != "":
		return denied("certificate %s cannot join a group", caller).Next("use a certificate from: weir tls issue worker GROUP")
	case p.actsAs != nil && p.actsAs(req) != caller.Name:
		return denied("certificate %s can act only as %q, not as %.150q", caller, caller.Name, p.actsAs(req)).
			Next("use that name, or a certificate from: weir tls issue %s NAME", p.roles[0])
	default:
		return nil
	}
}

func denied(format string, args ...any) *advice.Error {
	return apierror.Errorf(apierror.Error{Kind: apierror.PermissionDenied}, format, args...)
}
