package server

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-project/weir/api/internal/quota"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

// All workers of a group share the certificate GROUP.worker.weir. It is deployed with an application, which may belong to another
// team than the cluster does, so it gives access to that group only.

// andWorkers extends a permission to workers. confineWorker must then know the method's request.
func (p permission) andWorkers() permission {
	p.roles = append(slices.Clone(p.roles), identity.Worker)
	return p
}

// workerOf returns the group of a caller that has a worker's certificate.
func workerOf(ctx context.Context) (group string, ok bool) {
	caller, _ := ctx.Value(callerKey{}).(identity.Identity)
	return caller.Name, caller.Role == identity.Worker
}

// confineWorker rejects a worker's request about anything outside its group.
func (s *Server) confineWorker(caller identity.Identity, req any) error {
	switch r := req.(type) {
	case *weirv1.RegisterRequest:
		if err := checkOwnGroup(caller, r.GetGroup()); err != nil {
			return err
		}
		return s.checkOwnWorker(caller, r.GetNode(), r.GetGone())
	case *weirv1.SessionRequest:
		return s.checkOwnWorker(caller, r.GetHello().GetNode(), r.GetHello().GetIncarnation())
	case *weirv1.GoodbyeRequest:
		return s.checkOwnWorker(caller, r.GetNode(), r.GetIncarnation())
	case *weirv1.ReportExitRequest:
		return s.checkOwnWorker(caller, r.GetNode(), r.GetIncarnation())
	case *weirv1.SetShardsRequest:
		if r.GetAllowDrop() { // routers and outdated deployments have this certificate too, and a drop also ends a shard's parking
			return denied("certificate %s may add shards, but not drop them", caller).
				Next("use a certificate from: weir tls issue operator NAME --group %s", caller.Name)
		}
		return checkOwnGroup(caller, r.GetGroup())
	case interface{ GetGroup() string }:
		return checkOwnGroup(caller, r.GetGroup())
	case interface{ GetName() string }:
		return checkOwnGroup(caller, r.GetName())
	default: // the methods that every role may call
		return nil
	}
}

func checkOwnGroup(caller identity.Identity, group string) error {
	if group != caller.Name {
		return denied("certificate %s gives access only to group %s, and the request names the group %.150q",
			caller, caller.Name, group).
			Next("use a certificate from: weir tls issue worker GROUP")
	}
	return nil
}

// checkOwnWorker rejects a node name or an incarnation outside the caller's group. The prefix alone does not show that: before a
// cluster used TLS, an agent could register under any name.
func (s *Server) checkOwnWorker(caller identity.Identity, node string, incarnation uint64) error {
	if !strings.HasPrefix(node, string(fsm.WorkerName(caller.Name, ""))) {
		return denied("certificate %s cannot act as %.150q", caller, node).
			Next("use a name that begins with %s/, or a certificate from: weir tls issue worker GROUP", caller.Name)
	}
	view, err := s.host.LocalView()
	if err != nil {
		return err
	}
	if n, known := view.Node(fsm.NodeName(node)); known && n.Group != caller.Name {
		return denied("certificate %s cannot act as %.150q, which is not a worker", caller, node).Next("use another name")
	}
	if n, known := view.NodeOf(fsm.Incarnation(incarnation)); known && n.Group != caller.Name {
		return denied("certificate %s cannot act as incarnation %s", caller, n.Incarnation).
			Next("use the one that Register returned")
	}
	return nil
}

// admitWorkerChange applies a group's quotas to its mutation, which counts until done is called. Only the leader calls it.
func (s *Server) admitWorkerChange(ctx context.Context, req any) (done func(), err error) {
	m, mutates := req.(mutation)
	group, worker := workerOf(ctx)
	if !worker || !mutates {
		return func() {}, nil
	}
	view, err := s.host.LocalView()
	if err != nil {
		return nil, err
	}
	id := identity.Identity{Name: group, Role: identity.Worker}
	account := s.quotas.Of(id)
	scopeRequestID(view, account, group, m.GetHeader())
	if goodbye, ok := req.(*weirv1.GoodbyeRequest); ok {
		goodbye.Stopped = nil // shards have no positions
		if n, _ := view.NodeOf(fsm.Incarnation(goodbye.GetIncarnation())); n.Status == fsm.NodeStatusLive && string(n.Name) == goodbye.GetNode() {
			return func() {}, nil // it frees shards, and its registration has been counted
		}
	}
	return account.Change()
}

// scopeRequestID moves the id of a worker's mutation into a namespace of its group. Request ids are otherwise shared by all callers,
// so a worker could read the verdict of another caller's request, or take an id that a script is about to use.
//
// Beyond the group's share of the request cache, the id is dropped, and the verdict is not cached. Rejecting the request instead would
// keep a repaired group from registering for an hour. A worker's requests cannot take effect twice anyway: a repeated one is rejected,
// which at worst costs the worker a lease.
func scopeRequestID(view *fsm.View, account *quota.Account, group string, h *weirv1.RequestHeader) {
	sum := sha256.Sum256([]byte(group + "/" + h.GetRequestId()))
	h.RequestId = fmt.Sprintf("worker-%x", sum[:16])
	policy := view.Meta().Policy
	if _, cached := view.Request(fsm.RequestID(h.GetRequestId())); !cached && !account.MayCacheVerdict(&policy) {
		h.RequestId, h.Fingerprint = "", ""
	}
}

// groupNamedBy returns the group for which a request would need a worker's certificate, or "" if no worker sends such a request.
func groupNamedBy(req any) string {
	switch r := req.(type) {
	case *weirv1.GetGroupRequest:
		return r.GetName()
	case *weirv1.CreateGroupRequest:
		return r.GetName()
	case *weirv1.RegisterRequest:
		return r.GetGroup()
	case *weirv1.ListShardsRequest:
		return r.GetGroup()
	case *weirv1.GetOwnerRequest:
		return r.GetGroup()
	default:
		return ""
	}
}

// explainDenial adds the certificate that a group's workers need to a denial.
func (s *Server) explainDenial(caller identity.Identity, method string, req any, err error) error {
	group := groupNamedBy(req)
	if fsm.CheckGroupName(group) != nil {
		return err
	}
	if p := s.permissions[method]; apierror.Is(err, apierror.PermissionDenied) && !slices.Contains(p.roles, caller.Role.Unlimited()) {
		others := ""
		if p.actsAs == nil {
			others = fmt.Sprintf(", or for any other purpose from: weir tls issue %s NAME", p.roles[0])
		}
		err = denied("certificate %s has the role %s, which may not call %s", caller, caller.Role, method).
			Next("use a certificate from: weir tls issue worker %s%s", group, others)
	}
	return err
}

// viewInTurn is view for a query whose cost grows with a group; see quota.Account.Query.
func (s *Server) viewInTurn(ctx context.Context, q query) (view *fsm.View, header *weirv1.ResponseHeader, done func(), err error) {
	view, header, err = s.view(ctx, q)
	if err != nil {
		return nil, nil, nil, err
	}
	done, err = s.accountOf(ctx).Query(ctx)
	return view, header, done, err
}

// accountOf returns the quotas of an authorized caller.
func (s *Server) accountOf(ctx context.Context) *quota.Account {
	caller, _ := ctx.Value(callerKey{}).(identity.Identity)
	return s.quotas.Of(caller)
}
