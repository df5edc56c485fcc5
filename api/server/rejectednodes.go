package server

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/weir-project/weir/api/internal/rejections"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/errorcodes"
	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/internal/base/redact"
	"github.com/weir-project/weir/internal/base/shardkey"
	"github.com/weir-project/weir/internal/rpc/outcome"
	"github.com/weir-project/weir/leader/grouphealth"
)

const reasonNodesRejected = "NODES_REJECTED"

// turnsAwayNode reports whether a failed call keeps a worker or an agent from working. req is nil if it was not decoded.
func turnsAwayNode(caller identity.Identity, method string, req any, f *failure) bool {
	retried := f.class == outcome.NotProposed.String() || f.class == outcome.Unknown.String()
	isNode := caller.Role == identity.Worker || caller.Role == identity.Agent
	switch {
	case retried && f.reason != outcome.ReasonOverloaded && f.reason != outcome.ReasonDiskSpaceLow:
		return false // the node is looking for the leader, and the lack of one has its own concern
	case method == weirv1.NodeSession_Register_FullMethodName:
		return true
	case method == weirv1.Groups_CreateGroup_FullMethodName:
		return isNode && f.reason != fsm.GroupExists.String()
	case f.reason == outcome.ReasonNodeTooOld:
		return method == weirv1.NodeSession_Session_FullMethodName
	case f.reason == outcome.ReasonPermissionDenied: // a person may also try other commands with a node's certificate
		return method == weirv1.NodeSession_Session_FullMethodName || isNode && groupNamedBy(req) != ""
	default:
		return isNode && f.isDenial()
	}
}

// noteRejectedCall leaves the error of a forwarded call to the server that has produced it.
func (s *Server) noteRejectedCall(caller identity.Identity, method string, req any, f *failure) {
	if f.server != string(s.config.ID) || !turnsAwayNode(caller, method, req, f) {
		return
	}
	group, node := groupNamedBy(req), nodeNamedBy(req)
	switch {
	case caller.Role == identity.Worker:
		group = cmp.Or(s.existingGroup(group), caller.Name)
	case caller.Role.Limited() && !slices.Contains(caller.Groups.All(), group), fsm.CheckGroupName(group) != nil:
		group = ""
	case caller != identity.Identity{}:
		group = s.existingGroup(group)
	}
	if group != "" && groupOfWorker(node) != group { // the group's team will read the name
		node = ""
	}
	if caller.Role == identity.Worker && group != caller.Name { // only the audit log names the other group
		f = &failure{
			Message: advice.With("its certificate belongs to another group", "use a certificate from: weir tls issue worker "+group),
			reason:  f.reason,
		}
	}
	if caller.Role == identity.Agent && group == "" {
		node = cmp.Or(node, caller.Name)
	}
	s.noteRejectedNode(group, node, f)
}

// noteClose records a session that is closed for a reason that neither reconnecting nor registering again removes.
func (in *intake) noteClose(closed *weirv1.Close) {
	switch reason, first := closed.GetReason(), in.first.Load(); {
	case first == nil:
	case reason == "PROTOCOL_UNKNOWN", reason == outcome.ReasonWrongCluster, reason == outcome.ReasonGenerationTooOld:
		s, node := in.server, nodeNamedBy(first.request)
		s.noteRejectedNode(s.existingGroup(groupOfWorker(node)), node, &failure{Message: advice.With(closed.GetText(), ""), reason: reason})
	}
}

// noteCountMismatch records the one rejection that workers decide by themselves.
func (s *Server) noteCountMismatch(ctx context.Context, group *fsm.Group) {
	expected, err := strconv.ParseUint(cmp.Or(metadata.ValueFromIncomingContext(ctx, shardkey.MetaExpectedCount)...), 10, 32)
	caller, secure := ctx.Value(callerKey{}).(identity.Identity)
	if err != nil || expected == uint64(group.ShardCount()) || secure && caller.Role != identity.Worker {
		return
	}
	problem := fmt.Sprintf("it expects a count of %d, which the group did not have when it tried to join", expected)
	s.noteRejectedNode(group.Name, "", &failure{
		Message: advice.With(problem, "correct the worker's count; if the group was resized, make the worker resizable"), reason: "SHARD_COUNT_MISMATCH",
	})
}

// existingGroup returns "" unless the group exists, so that a caller cannot fill the table and the metrics with invented names.
func (s *Server) existingGroup(name string) string {
	view, ok := s.host.AppliedView()
	if !ok {
		return ""
	}
	group, _ := view.Group(name)
	return group.Name
}

func (s *Server) noteRejectedNode(group, node string, f *failure) {
	const maxName, maxText = 128, 512
	r := rejections.Rejection{
		Group: group, Node: redact.Truncated(node, maxName), Reason: f.reason, Message: redact.Truncated(f.Problem(), maxText),
		NextStep:  redact.Truncated(errorcodes.Explain(f.reason, f.Message).NextStep, maxText),
		Transient: slices.Contains([]string{fsm.NodeLive.String(), fsm.ExitTooRecent.String(), outcome.ReasonOverloaded}, f.reason),
	}
	if view, ok := s.host.AppliedView(); ok {
		r.Index = view.Meta().Index
	}
	s.rejections.Add(r, clock.Wall())
}

// EachRejectionCount reports how often this server has turned away nodes. It is meant for the server's metrics.
func (s *Server) EachRejectionCount(report func(group, reason string, count uint64)) {
	for _, total := range s.rejections.Totals() {
		report(total.Group, total.Reason, total.Count)
	}
}

func (s *Server) rejectionsOf(view *fsm.View, group string) (all []grouphealth.Rejection) {
	for _, r := range s.rejections.Of(view, group, clock.Wall()) {
		all = append(all, grouphealth.Rejection{
			Reason: r.GetReason(), Message: r.GetMessage(), NextStep: r.GetNextStep(), Node: r.GetNode(), Count: int(r.GetCount()),
			FirstAge: time.Duration(r.GetFirstAgeMs()) * time.Millisecond, LastAge: time.Duration(r.GetLastAgeMs()) * time.Millisecond,
		})
	}
	return all
}

// checkRejectedNodes lists the rejections that belong to no group.
func (c *concernList) checkRejectedNodes() {
	for _, r := range c.server.rejectionsOf(c.view, "") {
		if r.Recent() {
			c.add(&weirv1.Concern{
				Severity: warning, Reason: reasonNodesRejected, Subject: "nodes with " + r.Reason, SinceUnixMs: c.nowMS - r.FirstAge.Milliseconds(),
				Summary: "The servers reject an agent, or a worker of an unknown group.", Cause: r.Describe(), NextStep: r.NextStep,
			})
		}
	}
}
