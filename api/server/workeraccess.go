package server

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/identity"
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
		return denied("certificate %s gives access only to group %s, and the request names the group %.150q; "+
			"use a certificate from: weir tls issue worker GROUP", caller, caller.Name, group)
	}
	return nil
}

// checkOwnWorker rejects a node name or an incarnation outside the caller's group. The prefix alone does not show that: before a
// cluster used TLS, an agent could register under any name.
func (s *Server) checkOwnWorker(caller identity.Identity, node string, incarnation uint64) error {
	if !strings.HasPrefix(node, string(fsm.WorkerName(caller.Name, ""))) {
		return denied("certificate %s cannot act as %.150q; use a name that begins with %s/, or a certificate from: "+
			"weir tls issue worker GROUP", caller, node, caller.Name)
	}
	view, err := s.host.LocalView()
	if err != nil {
		return err
	}
	if n, known := view.Node(fsm.NodeName(node)); known && n.Group != caller.Name {
		return denied("certificate %s cannot act as %.150q, which is not a worker; use another name", caller, node)
	}
	if n, known := view.NodeOf(fsm.Incarnation(incarnation)); known && n.Group != caller.Name {
		return denied("certificate %s cannot act as incarnation %s; use the one that Register returned", caller, n.Incarnation)
	}
	return nil
}

// scopeRequestID moves the id of a worker's mutation into a namespace of its group. Request ids are otherwise shared by all callers,
// so a worker could read the verdict of another caller's request, or take an id that a script is about to use. Only the leader
// calls it, so that a forwarded attempt gets the same id as a direct one.
func scopeRequestID(ctx context.Context, req any) {
	m, mutates := req.(mutation)
	if group, ok := workerOf(ctx); ok && mutates {
		sum := sha256.Sum256([]byte(group + "/" + m.GetHeader().GetRequestId()))
		m.GetHeader().RequestId = fmt.Sprintf("worker-%x", sum[:16])
	}
}
