package server

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/weir-project/weir/api/internal/audit"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/internal/base/identity/grpctls"
	"github.com/weir-project/weir/internal/rpc/outcome"
)

// The audit log and the table of rejected nodes are fed with the result that a caller gets, after all checks and handlers. A new method
// or a new reason for a rejection is thus covered without any change here.

// failure is an error as its caller sees it.
type failure struct {
	advice.Message

	// server has produced the error. It and class are empty for an error of the transport.
	reason, class, server string
}

func failureOf(err error) failure {
	st := status.Convert(err)
	for _, detail := range st.Details() {
		if info, ok := detail.(*errdetails.ErrorInfo); ok {
			facts := info.GetMetadata()
			return failure{outcome.TakeExplanation(facts, st.Message()), info.GetReason(), facts[outcome.FactClass], facts[outcome.FactServer]}
		}
	}
	return failure{Message: advice.With(st.Message(), ""), reason: st.Code().String()}
}

// isDenial reports whether the caller was turned away for who it is, or for what it has used up.
func (f *failure) isDenial() bool {
	return slices.Contains([]string{
		outcome.ReasonPermissionDenied, outcome.ReasonOverloaded, fsm.CertRevoked.String(), fsm.ServerRemoved.String(),
	}, f.reason)
}

// mayHaveApplied is true for an error of the transport too, because a caller can leave while its proposal commits.
func (f *failure) mayHaveApplied() bool { return f.class == "" || f.class == outcome.Unknown.String() }

// finish records the result of a call or a stream.
func (in *intake) finish(ctx context.Context, resp any, err error) {
	s, f := in.server, failure{reason: audit.OK}
	first := cmp.Or(in.first.Load(), &firstMessage{})
	if err != nil {
		f = failureOf(err)
		s.noteRejectedCall(in.caller, in.method, first.request, &f)
	}
	// Some methods change a database or export the state without a log entry. They are those that only an operator may call.
	_, mutates := first.request.(mutation)
	roles := s.permissions[in.method].roles
	if !mutates && !f.isDenial() && !slices.Equal(roles, []identity.Role{identity.Operator}) {
		return
	}
	record := audit.Record{
		Caller: in.caller, Method: in.method, Request: first.request, RequestID: first.id, Result: f.reason, Error: f.Problem(),
		Routine: slices.Contains(roles, identity.Agent), InDoubt: err != nil && first.request != nil && f.mayHaveApplied(),
		Shards: s.shardsNamedBy(first.request),
	}
	if p, ok := peer.FromContext(ctx); ok {
		record.Address = p.Addr
	}
	if forwarder, _ := grpctls.Peer(ctx); forwarder != in.caller {
		record.Via = forwarder.Name
	}
	if r, ok := resp.(interface{ GetHeader() *weirv1.ResponseHeader }); ok {
		record.Index, record.Replayed = r.GetHeader().GetIndex(), r.GetHeader().GetReplayed()
	}
	if r, ok := resp.(interface{ GetVerdicts() []*weirv1.AdmitVerdict }); ok {
		for _, v := range r.GetVerdicts() {
			if v.GetRefusal() != nil {
				record.RejectedItems++
			}
		}
	}
	s.audit.Write(&record, clock.Wall())
}

// shardsNamedBy returns GROUP/SHARD for each shard that a request names by its id.
func (s *Server) shardsNamedBy(req any) (names []string) {
	view, ok := s.host.AppliedView()
	if !ok {
		return nil
	}
	named, _ := targetsOf(req)
	for _, id := range named.dispatchers {
		if shard, ok := view.ShardOf(fsm.DispatcherID(id)); ok {
			names = append(names, shard.Group+"/"+shard.Name)
		}
	}
	return names
}

// connectionRejected records a client that is turned away before its first call. It implements identity.RejectionFunc.
func (s *Server) connectionRejected(claimed identity.Identity, from net.Addr, err error) {
	record := audit.Record{Caller: claimed, Address: from, Method: "connect"}
	var f failure
	if untrusted, ok := errors.AsType[*identity.Error](err); ok {
		f = failure{Message: untrusted.Parts(), reason: untrusted.Reason}
		record.Caller = identity.Identity{} // the error quotes the name, which proves nothing
	} else {
		f = failureOf(s.toStatus(err, false).Err())
	}
	record.Result, record.Error = f.reason, f.Problem()
	s.audit.Write(&record, clock.Wall())
	if claimed.Role == identity.Worker {
		s.noteRejectedNode(s.existingGroup(claimed.Name), "", &f)
	}
	if claimed.Role == identity.Agent {
		s.noteRejectedNode("", claimed.Name, &f)
	}
}
