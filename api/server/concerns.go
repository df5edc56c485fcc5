package server

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weir-project/weir/api/internal/render"
	"github.com/weir-project/weir/api/internal/scope"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/health"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/concern"
	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/internal/rpc/nodewire"
	"github.com/weir-project/weir/internal/rpc/outcome"
	"github.com/weir-project/weir/leader/grouphealth"
)

// The rules for changefeeds and groups are in dispatcher/changefeed/health and leader/grouphealth, because they also decide health. Servers,
// nodes and operators have only concerns, and their rules are in this package. The metric weir_concerns exports the whole list.

const (
	warning        = weirv1.Severity_SEVERITY_WARNING
	actionRequired = weirv1.Severity_SEVERITY_ACTION_REQUIRED

	reasonOperatorStuck = "OPERATOR_STUCK"
)

// ListConcerns implements weir.v1.
func (s *Server) ListConcerns(ctx context.Context, req *weirv1.ListConcernsRequest) (*weirv1.ListConcernsResponse, error) {
	view, header, err := s.view(ctx, req)
	if err != nil {
		return nil, err
	}
	all, _, err := s.concerns(ctx, view, s.limits.Call)
	if err != nil {
		return nil, err
	}
	visible := scope.Of(ctx)
	all = slices.DeleteFunc(all, func(x *weirv1.Concern) bool { return !showsConcern(visible, x) })
	return &weirv1.ListConcernsResponse{Header: header, Concerns: all[:min(len(all), pageSize(req.GetLimit()))], Total: uint32(len(all))}, nil
}

// showsConcern reports whether a caller may see a concern. Besides those of its groups, a team gets the few that threaten its work and
// cannot name another group.
func showsConcern(visible scope.Scope, x *weirv1.Concern) bool {
	switch x.GetReason() {
	case outcome.ReasonServerFenced, reasonServerUnreachable, reasonAPIUnreachable:
		return true
	case reasonCertificateExpiring:
		id, _ := identity.Parse(strings.TrimPrefix(x.GetSubject(), "certificate "))
		return !visible.Limited() || id.Role == identity.Worker && visible.Has(id.Name)
	default:
		return visible.Has(x.GetGroup())
	}
}

// concerns returns all concerns, the most urgent first, and the groups that it has evaluated for them. It probes the other servers. After an
// election, it waits for the agents for at most wait. It fails only if ctx ends.
func (s *Server) concerns(ctx context.Context, view *fsm.View, wait time.Duration) ([]*weirv1.Concern, []*evaluatedGroup, error) {
	c := s.newConcernList(view)
	c.checkNodes()
	waiting, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for feed := range view.Changefeeds() {
		h, _ := s.healthOf(waiting, view, feed)
		c.addChangefeed(feed, &h)
	}
	var groups []*evaluatedGroup
	for group := range view.Groups() {
		e, err := s.evaluations.await(ctx, view, group)
		if err != nil {
			return nil, nil, err
		}
		groups = append(groups, e)
		c.addGroup(e.group, &e.health)
	}
	missing := s.MissingGroups(view)
	for _, name := range slices.Sorted(maps.Keys(missing)) {
		c.addGroup(fsm.Group{Name: name}, new(missing[name]))
	}
	c.checkRejectedNodes()
	c.checkOperators()
	c.checkCertificates()
	c.checkFileLimit()
	c.checkSecondCluster()
	c.checkDetours()
	c.checkServers(ctx) // last, because the view grows old while a probe waits
	return c.sorted(), groups, nil
}

type concernList struct {
	server *Server
	view   *fsm.View
	nowMS  int64
	all    []*weirv1.Concern
	// suspects holds the concerns of addSuspects by node.
	suspects map[fsm.NodeName]*suspectConcern
}

func (s *Server) newConcernList(view *fsm.View) *concernList {
	return &concernList{server: s, view: view, nowMS: s.config.Wall(), suspects: map[fsm.NodeName]*suspectConcern{}}
}

func (c *concernList) add(x *weirv1.Concern) { c.all = append(c.all, x) }

// sorted completes the concerns, and orders them by urgency and then by age.
func (c *concernList) sorted() []*weirv1.Concern {
	c.complete()
	slices.SortStableFunc(c.all, func(a, b *weirv1.Concern) int {
		return cmp.Or(cmp.Compare(urgency(b), urgency(a)), cmp.Compare(a.GetSinceUnixMs(), b.GetSinceUnixMs()))
	})
	return c.all
}

// urgency puts the lack of a leader first, because nothing else can be repaired or even observed without one.
func urgency(x *weirv1.Concern) weirv1.Severity {
	if x.GetReason() == outcome.ReasonServerFenced {
		return actionRequired + 1
	}
	return x.GetSeverity()
}

func (c *concernList) complete() []*weirv1.Concern {
	for _, x := range c.all {
		x.Detail = cmp.Or(x.GetDetail(), strings.TrimSpace(x.GetSummary()+" "+x.GetCause()))
		c.server.history.Date(x)
	}
	return c.all
}

func (c *concernList) addChangefeed(feed fsm.Changefeed, h *health.Health) {
	for i := range h.Concerns {
		c.add(concernToProto(feed.Name, &h.Concerns[i]))
	}
	c.addSuspects(feed, h.Suspects)
}

// addGroup names no changefeed, node or dispatcher, because tools that know no groups would act on those.
func (c *concernList) addGroup(group fsm.Group, h *grouphealth.Health) {
	for i := range h.Concerns {
		x := concernToProto("", &h.Concerns[i])
		x.Subject, x.Group = groupSubject(group), group.Name
		if x.GetReason() == grouphealth.ReasonNoWorker || (x.GetReason() == grouphealth.ReasonShardUnowned && h.Workers == 0) {
			c.server.blameUnreachableLeader(x)
		}
		c.add(x)
	}
}

func concernToProto(changefeed string, c *concern.Concern) *weirv1.Concern {
	x := &weirv1.Concern{
		Severity: warning, Reason: c.Reason, Subject: c.Subject, Summary: render.ValidText(c.Summary), Cause: render.ValidText(c.Cause),
		Detail: render.ValidText(c.Detail), NextStep: c.NextStep, Command: c.Command, Statement: c.Statement, SinceUnixMs: c.SinceMS,
		Index: c.Index, Changefeed: changefeed, Shard: c.Shard, Dispatcher: uint64(c.Dispatcher),
	}
	if c.NeedsAction {
		x.Severity = actionRequired
	}
	if c.Table != (fsm.TableRef{}) {
		x.Table = &weirv1.TableRef{Schema: c.Table.Schema, Name: c.Table.Name}
	}
	if c.Barrier != (fsm.Position{}) {
		x.Barrier = nodewire.FromPosition(c.Barrier)
	}
	return x
}

// checkOperators lists only the oldest stuck operator per node, since one hung node can hold up thousands.
func (c *concernList) checkOperators() {
	oldest, others := map[fsm.NodeName]*weirv1.Concern{}, map[fsm.NodeName]int{}
	for op := range c.view.Operators() {
		if op.StuckAt == 0 {
			continue
		}
		row, _ := c.view.WaitsFor(op)
		node, _ := c.view.NodeOf(row.Incarnation)
		if oldest[node.Name] != nil {
			others[node.Name]++
			continue
		}
		x := &weirv1.Concern{
			Severity: actionRequired, Reason: reasonOperatorStuck, Subject: fmt.Sprintf("%s operator %s", op.Kind, op.ID), Operator: uint64(op.ID),
			Dispatcher: uint64(op.Dispatcher), Changefeed: op.Changefeed, Node: string(node.Name), SinceUnixMs: c.view.WallMS(op.DeadlineMS, c.nowMS),
			Index: op.StuckAt, Summary: fmt.Sprintf("The %s operator %s of %s is past its deadline.", op.Kind, op.ID, op.Changefeed),
			Cause:    "It waits for " + cmp.Or(render.OperatorWaitsFor(c.view, op), "a start or a stop") + ".",
			NextStep: "Check the node's log and sink. Fence the node if it hangs, or cancel the operator.",
			Command:  "weir operator explain " + op.ID.String(),
		}
		if render.IsShardOperator(c.view, &op) {
			x.Group, x.Changefeed, x.Shard = op.Changefeed, "", op.Table
			x.NextStep = "Read the log of that worker. Stop its process if it hangs, or cancel the operator."
		}
		oldest[node.Name] = x
		c.add(x)
	}
	for node, n := range others {
		oldest[node].Cause += fmt.Sprintf(" Other stuck operators that wait for that %s: %d.", node.Noun(), n)
	}
}
