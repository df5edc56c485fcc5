package server

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc"

	"github.com/weir-project/weir/api/internal/scope"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/identity"
)

// A team's certificate is that of an operator or a reader, limited to some groups. A call needs the permission of the unlimited role,
// and a rule in this file for its request:
//
//   - targetsOf lists the objects that the request names. Each must belong to one of the groups.
//   - The handler of a list or a watch omits the objects outside the call's scope.Scope.
//
// A request without a rule is denied, so a new method is closed to teams until it gets one.

// targets are the objects that a request names. Empty names and zero ids name nothing.
type targets struct {
	groups, nodes []string
	dispatchers   []uint64
	operator      uint64
}

// targetsOf returns false for a request that no team may send.
func targetsOf(req any) (targets, bool) {
	switch r := req.(type) {
	case *weirv1.CreateGroupRequest, *weirv1.GetGroupRequest, *weirv1.UpdateGroupRequest, *weirv1.ResizeGroupRequest,
		*weirv1.PauseGroupRequest, *weirv1.ResumeGroupRequest, *weirv1.RemoveGroupRequest:
		return targets{groups: []string{r.(interface{ GetName() string }).GetName()}}, true
	case *weirv1.ChangeShardsRequest, *weirv1.ListShardsRequest, *weirv1.GetOwnerRequest, *weirv1.WatchOwnersRequest,
		*weirv1.RequestBarrierRequest, *weirv1.GetGroupBarrierRequest, *weirv1.ListGroupBarriersRequest, *weirv1.CancelBarrierRequest,
		*weirv1.GetWatermarkRequest, *weirv1.SetShardsRequest:
		return targets{groups: []string{r.(interface{ GetGroup() string }).GetGroup()}}, true
	case *weirv1.GetNodeRequest, *weirv1.FenceNodeRequest, *weirv1.StartDrainRequest, *weirv1.ClearDrainRequest,
		*weirv1.ConfigureNodeRequest, *weirv1.RemoveNodeRequest:
		return targets{nodes: []string{r.(interface{ GetName() string }).GetName()}}, true
	case *weirv1.GetDispatcherRequest, *weirv1.GetHistoryRequest, *weirv1.ExplainDispatcherRequest:
		return targets{dispatchers: []uint64{r.(interface{ GetDispatcher() uint64 }).GetDispatcher()}}, true
	case *weirv1.GetOperatorRequest, *weirv1.WaitOperatorRequest, *weirv1.CancelOperatorRequest, *weirv1.ExplainOperatorRequest:
		return targets{operator: r.(interface{ GetOpId() uint64 }).GetOpId()}, true
	case *weirv1.ReshardRequest:
		return targets{dispatchers: r.GetDispatchers()}, true
	case *weirv1.PinDispatcherRequest:
		return targets{dispatchers: []uint64{r.GetDispatcher()}, nodes: []string{r.GetNode()}}, true
	case *weirv1.AdmitOperatorRequest:
		op := r.GetOperator()
		return targets{
			dispatchers: append([]uint64{op.GetDispatcher()}, op.GetSources()...),
			nodes:       append([]string{op.GetFrom(), op.GetTo()}, op.GetTargets()...),
		}, len(op.GetSplitAt()) == 0 // an agent would have to encode those
	case *weirv1.DryRunRequest:
		named, allowed := targetsOf(dryRequest(r))
		return named, allowed && r.GetAtIndex() == 0 // the targets are checked against the current state
	case *weirv1.ListSeriesRequest:
		return targets{groups: r.GetNames()}, true
	case *weirv1.ExplainRequestRequest: // see scopeTeamRequestID
		return targets{}, true
	case *weirv1.GetServerStatusRequest, *weirv1.ListMembersRequest, *weirv1.GetPolicyRequest: // they describe no group
		return targets{}, true
	default:
		return filtersOf(req)
	}
}

// filtersOf is targetsOf for the requests whose handlers apply the scope. A name in a filter counts as a target, because an empty
// result would claim that nothing has happened in a group that the caller cannot see.
func filtersOf(req any) (targets, bool) {
	switch r := req.(type) {
	case *weirv1.GetStatusRequest, *weirv1.ListGroupsRequest, *weirv1.ListConcernsRequest,
		*weirv1.ListChangefeedsRequest, *weirv1.ListBarriersRequest, *weirv1.ListTroubledSpansRequest:
		return targets{}, true
	case *weirv1.ListNodesRequest:
		return targets{groups: []string{r.GetGroup()}}, true
	case *weirv1.ListOperatorsRequest:
		return targets{groups: []string{r.GetChangefeed()}, nodes: []string{r.GetNode()}}, true
	case *weirv1.ListEventsRequest:
		return targets{groups: []string{r.GetGroup(), r.GetChangefeed()}, nodes: []string{r.GetNode()}}, true
	case *weirv1.ListEntriesRequest, *weirv1.WatchRequest:
		filter := r.(interface{ GetFilter() *weirv1.ChangeFilter }).GetFilter()
		return targets{groups: []string{filter.GetChangefeed()}, nodes: []string{filter.GetNode()}}, true
	case *weirv1.ListOwnershipRequest:
		return targets{groups: []string{r.GetChangefeed()}}, true
	case *weirv1.ListDispatchersRequest:
		return targets{groups: []string{r.GetChangefeed()}, nodes: []string{r.GetNode()}}, true
	default:
		return targets{}, false
	}
}

// includeGroups extends a team's list or watch to groups, without which it would always be empty. ListNodes stays as it is, because
// clients show its default result as the agents.
func includeGroups(req any) {
	switch r := req.(type) {
	case *weirv1.ListOperatorsRequest:
		r.IncludeGroups = true
	case *weirv1.ListDispatchersRequest:
		r.IncludeGroups = true
	case *weirv1.ListOwnershipRequest:
		r.IncludeGroups = true
	case *weirv1.ListEntriesRequest:
		r.Filter = cmp.Or(r.GetFilter(), &weirv1.ChangeFilter{})
		r.Filter.IncludeGroups = true
	case *weirv1.WatchRequest:
		r.Filter = cmp.Or(r.GetFilter(), &weirv1.ChangeFilter{})
		r.Filter.IncludeGroups = true
	}
}

// confineTeam makes the checks that need no state. A denial is thus the same whether or not the object exists.
func confineTeam(caller identity.Identity, method string, req any) error {
	if strings.HasPrefix(method, "/grpc.") { // health and reflection
		return nil
	}
	named, allowed := targetsOf(req)
	if !allowed {
		return outsideScope(caller, "this call of "+method)
	}
	own := caller.Groups.All()
	for _, group := range named.groups {
		if group != "" && !slices.Contains(own, group) {
			return outsideScope(caller, fmt.Sprintf("%.150q", group))
		}
	}
	for _, node := range named.nodes {
		if node != "" && !slices.Contains(own, groupOfWorker(node)) {
			return outsideScope(caller, fmt.Sprintf("node %.150q", node))
		}
	}
	return nil
}

// groupOfWorker returns the prefix of a name GROUP/NAME, and "" for any other name.
func groupOfWorker(node string) string {
	if group, _, ok := strings.Cut(node, "/"); ok {
		return group
	}
	return ""
}

func outsideScope(caller identity.Identity, what string) error {
	return denied("certificate %s gives no access to %s", caller, what).Because("it is limited to the groups %.300s", caller.Groups).
		Next("check the name, or ask an administrator of the cluster")
}

// teamHandler adds the checks that need the state. They run at the server that handles the call, because a follower that only
// forwards it may not know the objects yet.
func (s *Server) teamHandler(handler grpc.UnaryHandler) grpc.UnaryHandler {
	return func(ctx context.Context, req any) (any, error) {
		caller, _ := ctx.Value(callerKey{}).(identity.Identity)
		if named, _ := targetsOf(req); len(named.groups)+len(named.nodes)+len(named.dispatchers) > 0 || named.operator != 0 {
			view, err := s.viewFor(ctx, req)
			if err != nil {
				return nil, err
			}
			_, mutates := req.(mutation)
			if foreign := cmp.Or(named.foreignName(view), named.foreignID(view, scope.Of(ctx), mutates)); foreign != "" {
				return nil, outsideScope(caller, foreign)
			}
		}
		scopeTeamRequestID(caller, req)
		return handler(ctx, req)
	}
}

// viewFor returns a state that is as recent as a query or a mutation requires.
func (s *Server) viewFor(ctx context.Context, req any) (*fsm.View, error) {
	if q, ok := req.(query); ok {
		view, _, err := s.view(ctx, q)
		return view, err
	}
	return s.replica.Read(ctx)
}

// foreignName describes a changefeed or an agent whose name has passed confineTeam, or returns "".
func (t targets) foreignName(view *fsm.View) string {
	for _, name := range t.groups {
		if _, exists := view.Changefeed(name); exists {
			return "changefeed " + name
		}
	}
	for _, name := range t.nodes {
		if n, exists := view.Node(fsm.NodeName(name)); exists && n.Group == "" {
			return "agent " + name
		}
	}
	return ""
}

// foreignID describes a dispatcher or an operator outside the scope, or returns "". An id never changes its group, so the result still
// holds when the request is applied. An id that has yet to be issued could go to any group.
func (t targets) foreignID(view *fsm.View, own scope.Scope, mutates bool) string {
	for _, number := range t.dispatchers {
		switch id := fsm.DispatcherID(number); {
		case id == 0, own.HasDispatcher(view, id):
		case isRemoved(view, id) && (mutates || ranWithin(view, own, id)): // the retry of a split names a shard that is gone
		default:
			return fmt.Sprintf("dispatcher %d", id)
		}
	}
	op, exists := view.Operator(fsm.OpID(t.operator))
	if exists && !own.HasOperator(view, &op) || t.operator > uint64(view.Meta().LastEpoch) {
		return "operator " + fsm.OpID(t.operator).String()
	}
	return ""
}

// isRemoved reports whether a dispatcher is gone for good. A running split or merge has reserved ids for shards that do not exist yet.
func isRemoved(view *fsm.View, id fsm.DispatcherID) bool {
	if _, exists := view.Dispatcher(id); exists || id > view.Meta().LastDispatcher {
		return false
	}
	for op := range view.Operators() {
		if slices.ContainsFunc(op.Children, func(c fsm.Child) bool { return c.Dispatcher == id }) {
			return false
		}
	}
	return true
}

func ranWithin(view *fsm.View, own scope.Scope, id fsm.DispatcherID) bool {
	for record := range view.History(id) {
		return record.Group != 0 && own.Has(groupOfWorker(string(record.Node)))
	}
	return false
}

// scopeTeamRequestID moves a request's id into a namespace of its certificate, for the reasons given at scopeRequestID.
func scopeTeamRequestID(caller identity.Identity, req any) {
	scoped := func(id string) string {
		return fmt.Sprintf("team-%.16x", sha256.Sum256(fmt.Appendf(nil, "%s/%s/%s", caller, caller.Groups, id)))
	}
	switch r := req.(type) {
	case *weirv1.DryRunRequest:
		scopeTeamRequestID(caller, dryRequest(r))
	case *weirv1.ExplainRequestRequest:
		r.RequestId = scoped(r.GetRequestId())
	case mutation:
		if h := r.GetHeader(); h.GetRequestId() != "" {
			h.RequestId = scoped(h.GetRequestId())
		}
	}
}
