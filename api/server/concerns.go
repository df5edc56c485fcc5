package server

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/weir-project/weir/api/internal/nodewire"
	"github.com/weir-project/weir/api/internal/outcome"
	"github.com/weir-project/weir/api/internal/render"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/connector/taskreason"
	"github.com/weir-project/weir/internal/health"
	"github.com/weir-project/weir/internal/inspection"
	"github.com/weir-project/weir/internal/shellword"
)

// Reason codes that only concerns have.
const (
	reasonServerUnreachable = "SERVER_UNREACHABLE"
	reasonServerLagging     = "SERVER_LAGGING"
	reasonDiskSlow          = "SERVER_DISK_SLOW"
	reasonDrainBlocked      = "DRAIN_BLOCKED"
	reasonOperatorStuck     = "OPERATOR_STUCK"
)

// reasonRolledBack is the failure of a changefeed whose sink proves that the servers have lost state.
const reasonRolledBack = "CLUSTER_ROLLED_BACK"

const (
	warning        = weirv1.Severity_SEVERITY_WARNING
	actionRequired = weirv1.Severity_SEVERITY_ACTION_REQUIRED

	// retryPatience is how long a changefeed may retry before it needs a person, as in the runbook's alert.
	retryPatience = time.Minute
	// recentEntries is the number of log entries for which a lost node stays a concern. The node's row remains indefinitely,
	// and records the index of its end but no time.
	recentEntries = 10_000
)

// ListConcerns implements weir.v1.
func (s *Server) ListConcerns(ctx context.Context, req *weirv1.ListConcernsRequest) (*weirv1.ListConcernsResponse, error) {
	view, header, err := s.view(ctx, req)
	if err != nil {
		return nil, err
	}
	c := &concernList{server: s, view: view, nowMS: s.config.Wall(), suspects: map[string]*suspectConcern{}}
	c.checkServers(ctx)
	for n := range view.Nodes() {
		if n.Group == "" { // workers come and go; a group's health says whether its shards suffer
			c.checkNode(n)
		}
		c.checkDrain(n)
	}
	for feed := range view.Changefeeds() {
		c.checkChangefeed(ctx, feed)
	}
	toProto := s.groupRenderer(view)
	for group := range view.Groups() {
		c.all = append(c.all, toProto(group).GetConcerns()...)
	}
	c.checkOperators()
	slices.SortStableFunc(c.all, func(a, b *weirv1.Concern) int {
		return cmp.Or(cmp.Compare(b.GetSeverity(), a.GetSeverity()), cmp.Compare(a.GetSinceUnixMs(), b.GetSinceUnixMs()))
	})
	return &weirv1.ListConcernsResponse{
		Header: header, Concerns: c.all[:min(len(c.all), pageSize(req.GetLimit()))], Total: uint32(len(c.all)),
	}, nil
}

type concernList struct {
	server *Server
	view   *fsm.View
	nowMS  int64
	all    []*weirv1.Concern
	// suspects holds the concerns of checkSuspects by node.
	suspects map[string]*suspectConcern
}

// wall converts log time to Unix milliseconds.
func (c *concernList) wall(logMS uint64) int64 {
	return c.nowMS - int64(c.view.Meta().TimeMS) + int64(logMS)
}

func (c *concernList) checkServers(ctx context.Context) {
	s := c.server
	if ok, _ := s.replica.Contact(); !ok {
		c.all = append(c.all, &weirv1.Concern{
			Severity: actionRequired, Reason: outcome.ReasonServerFenced, Subject: "server " + string(s.config.ID), Server: string(s.config.ID),
			Detail:   "this server has no contact with a leader, so its state may be out of date",
			NextStep: "If the other servers report the same or are down, restore a majority of them.", Command: "weir cluster status --stale",
		})
	}
	members := s.members(c.view)
	s.eachMember(ctx, members, s.probeStatus)
	for _, m := range members {
		if c.checkDirectory(m) || c.checkState(fsm.ServerID(m.GetId())) {
			continue
		}
		x := &weirv1.Concern{Severity: warning, Subject: "server " + m.GetId(), Server: m.GetId(), Command: "weir cluster status"}
		switch disk := m.GetDisk(); {
		case !m.GetReachable():
			x.Severity, x.Reason, x.Detail = actionRequired, reasonServerUnreachable, "it does not respond: "+m.GetError()
			x.NextStep = "Restart the server, or replace it if its data is lost."
		case disk.GetState() == weirv1.DiskState_DISK_STATE_LOW || disk.GetState() == weirv1.DiskState_DISK_STATE_FULL:
			x.Severity, x.Reason, x.NextStep = actionRequired, outcome.ReasonDiskSpaceLow, "Free space on the data directory's file system."
			x.Detail = fmt.Sprintf("its disk has %d MiB free, and needs %d MiB", disk.GetFreeBytes()>>20, disk.GetRequiredBytes()>>20)
		case disk.GetState() == weirv1.DiskState_DISK_STATE_SLOW:
			x.Reason, x.Detail, x.NextStep = reasonDiskSlow, "its disk was slow in the last minute", "If this persists, use a dedicated disk."
		case m.GetLagging():
			x.Reason, x.Detail = reasonServerLagging, fmt.Sprintf("it is %d entries behind the leader", m.GetEntriesBehind())
			x.NextStep = "If it does not catch up, check its disk and network."
		default:
			continue
		}
		c.all = append(c.all, x)
	}
}

func (c *concernList) checkNode(n fsm.Node) {
	x := &weirv1.Concern{Severity: warning, Subject: "node " + string(n.Name), Node: string(n.Name)}
	switch n.Status {
	case fsm.NodeStatusLive:
		heard := c.server.nodeToProto(c.view, n).GetLease().GetHeardAgeMs()
		if heard <= uint64(n.LeaseMS)/2 {
			return
		}
		x.Reason, x.Detail, x.SinceUnixMs = health.ReasonNodeUnreachable, "it sends no heartbeats", c.nowMS-int64(heard)
		x.NextStep = "Wait: its dispatchers are reassigned when its lease expires."
	case fsm.NodeStatusFenced:
		x.Reason, x.Detail = fsm.NodeFenced.String(), "it is fenced: "+cmp.Or(n.FenceWhy, "no reason was given")
		x.NextStep = "Wait: its dispatchers are reassigned when its lease expires."
	case fsm.NodeStatusExpired, fsm.NodeStatusExited:
		if n.Draining || c.view.Meta().Index-n.EndedAt > recentEntries {
			return
		}
		x.Reason, x.Detail, x.Index = fsm.NodeExpired.String(), "it ended without a graceful shutdown, and owns no dispatchers", n.EndedAt
		x.NextStep = "Check the agent's log, and restart it."
	case fsm.NodeStatusGone:
		return
	}
	c.all = append(c.all, x)
}

func (c *concernList) checkDrain(n fsm.Node) {
	drain := render.Drain(c.view, n, c.server.host.MayRun)
	if drain.GetLeft() == 0 {
		return
	}
	nextStep := "Start another agent, or end the drain."
	if n.Group != "" {
		nextStep = "Start another worker, or end the drain."
	}
	_, unsupported := render.UnsupportedElsewhere(c.view, n, c.server.host.MayRun)
	switch {
	case !render.HasSuccessor(c.view, n):
	case render.RuleBlockingDrain(c.view, n) != "":
		nextStep = "Change the pin or the labels, or end the drain."
	case !unsupported:
		return
	}
	c.all = append(c.all, &weirv1.Concern{
		Severity: actionRequired, Reason: reasonDrainBlocked, Subject: "node " + string(n.Name), Node: string(n.Name), Index: n.DrainSince,
		Detail: "its drain waits for " + drain.GetWaitsFor(), NextStep: nextStep, Group: n.Group,
		Command: "weir node clear " + shellword.Quote(string(n.Name)),
	})
}

func (c *concernList) checkChangefeed(ctx context.Context, feed fsm.Changefeed) {
	h, name := c.server.healthToProto(ctx, c.view, feed), shellword.Quote(feed.Name)
	for _, t := range h.GetSkippedTables() {
		table := fsm.TableRef{Schema: t.GetTable().GetSchema(), Name: t.GetTable().GetName()}.String()
		c.all = append(c.all, &weirv1.Concern{
			Severity: actionRequired, Reason: t.GetReason(), Subject: "table " + table + " of changefeed " + feed.Name, Changefeed: feed.Name,
			Table: t.GetTable(), Detail: "its changes are discarded: " + t.GetDetail(), Statement: suggestedStatement(t.GetDetail()),
			NextStep: "Remove the cause, then copy the table again.", Command: "weir table copy " + name + " --table " + shellword.Quote(table),
		})
	}
	c.checkReplicas(feed)
	c.checkSuspects(feed, h)
	barrierListed := c.checkBarriers(feed)
	lossListed := c.checkSource(feed, h)
	x := &weirv1.Concern{
		Severity: warning, Reason: h.GetReason(), Subject: "changefeed " + feed.Name, Changefeed: feed.Name, Detail: h.GetDetail(),
		SinceUnixMs: h.GetSinceUnixMs(), Statement: suggestedStatement(h.GetDetail()), Command: "weir changefeed get " + name,
	}
	switch reason := h.GetReason(); {
	case feed.Status == fsm.ChangefeedIsFailed && (lossListed || inspection.NeedsNewCopy(reason)):
		x.Severity, x.Index, x.Dispatcher, x.NextStep = actionRequired, feed.StatusAt, uint64(feed.FailedBy), inspection.NewCopyStep
		x.Command = "weir changefeed resume " + name + " --recopy"
	case feed.Status == fsm.ChangefeedIsFailed && reason == reasonRolledBack:
		x.Severity, x.Index, x.Dispatcher = actionRequired, feed.StatusAt, uint64(feed.FailedBy)
		x.NextStep, x.Command = "Recover the cluster from one server's data directory, then resume the changefeed.", "weir server restore --help"
	case feed.Status == fsm.ChangefeedIsPaused && lossListed:
		return
	case feed.Status == fsm.ChangefeedIsFailed:
		x.Severity, x.Index, x.Dispatcher = actionRequired, feed.StatusAt, uint64(feed.FailedBy)
		x.NextStep, x.Command = "Remove the cause, then resume the changefeed.", "weir changefeed resume "+name
	case feed.Status == fsm.ChangefeedIsPaused:
		x.Index, x.Detail = feed.StatusAt, "it was paused by "+cmp.Or(feed.StatusBy, "an unnamed requester")
		x.NextStep, x.Command = "Resume the changefeed before its source runs out of log.", "weir changefeed resume "+name
	case reason == health.ReasonRangeUncovered:
		x.Severity, x.NextStep = actionRequired, "Drop the table from the changefeed, and add it again if you need it."
	case h.GetState() != weirv1.HealthState_HEALTH_STATE_RETRYING, barrierListed && reason == health.ReasonBarrierStalled:
		return
	case reason == health.ReasonNoLiveNode || reason == health.ReasonNoCapableNode:
		x.Severity, x.NextStep, x.Command = actionRequired, "Start an agent that can run it, or end a drain.", "weir node list"
	case reason == fsm.FailedByCrashLoop:
		x.Severity, x.NextStep = actionRequired, "Find out from the node's log why it died. Pause the changefeed to protect other work."
	case c.nowMS-h.GetSinceUnixMs() >= retryPatience.Milliseconds() || x.GetStatement() != "":
		x.Severity, x.NextStep = actionRequired, "Remove the cause; the changefeed then continues by itself."
	default:
		x.NextStep = "Wait: the changefeed retries by itself."
	}
	c.all = append(c.all, x)
}

// checkSource lists the findings of the last inspection, and reports whether one of them rules out resuming the changefeed.
func (c *concernList) checkSource(feed fsm.Changefeed, h *weirv1.ChangefeedHealth) (loss bool) {
	for _, f := range h.GetSource().GetFindings() {
		loss = loss || inspection.NeedsNewCopy(f.GetReason())
		if feed.Status == fsm.ChangefeedIsFailed && f.GetReason() == h.GetReason() {
			continue // the failure's own concern says the same
		}
		c.all = append(c.all, &weirv1.Concern{
			Severity: f.GetSeverity(), Reason: f.GetReason(), Subject: "source of changefeed " + feed.Name, Changefeed: feed.Name,
			Detail: f.GetDetail(), SinceUnixMs: f.GetSinceUnixMs(), NextStep: f.GetNextStep(),
			Command: cmp.Or(f.GetCommand(), "weir changefeed get "+shellword.Quote(feed.Name)),
		})
	}
	return loss
}

// checkBarriers reports whether it found a concern.
func (c *concernList) checkBarriers(feed fsm.Changefeed) (found bool) {
	for b := range c.view.Barriers(feed.ID) {
		if b.Status != fsm.BarrierUndecided && (b.StuckAt == 0 || feed.Status != fsm.ChangefeedRunning) {
			continue
		}
		name := shellword.Quote(feed.Name) + " " + b.Key.At.String()
		x := &weirv1.Concern{
			Severity: actionRequired, Reason: health.ReasonBarrierStalled, Subject: fmt.Sprintf("barrier %s of changefeed %s", b.Key.At, feed.Name),
			Changefeed: feed.Name, Barrier: nodewire.FromPosition(b.Key.At), SinceUnixMs: c.wall(b.OpenedMS), Index: b.StuckAt,
			Detail:   "it is past its deadline, and waits for " + render.Barrier(c.view, b).GetWaitsFor(),
			NextStep: "Check the dispatchers that it waits for.", Command: "weir barrier explain " + name,
		}
		if b.Status == fsm.BarrierUndecided {
			x.Reason, x.Detail, x.Index = health.ReasonBarrierUndecided, "its writer ended, and the outcome of the write is unknown", b.GrantedAt
			x.NextStep, x.Command = "Check whether the sink has the change, then decide the barrier.", "weir barrier get "+name
		}
		c.all, found = append(c.all, x), true
	}
	return found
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
			Dispatcher: uint64(op.Dispatcher), Changefeed: op.Changefeed, Node: string(node.Name), SinceUnixMs: c.wall(op.DeadlineMS),
			Index: op.StuckAt, Detail: "it is past its deadline, and waits for " + cmp.Or(render.OperatorWaitsFor(c.view, op), "its dispatcher"),
			NextStep: "Check the node's log and sink. Fence the node if it hangs, or cancel the operator.",
			Command:  "weir operator explain " + op.ID.String(),
		}
		if render.IsShardOperator(c.view, &op) {
			x.Group, x.Changefeed = op.Changefeed, ""
		}
		oldest[node.Name], c.all = x, append(c.all, x)
	}
	for node, n := range others {
		oldest[node].Detail += fmt.Sprintf("; other stuck operators that wait for that node: %d", n)
	}
}

// repairStatement finds the SQL statement in a failure's text, for the two repairs that the built-in sinks suggest. Reports
// have no separate field for it. The pattern is strict because the text contains names that users of the source can choose,
// and an operator may run the statement as it is.
var repairStatement = regexp.MustCompile(strings.ReplaceAll(`; (?:add it|run) at the sink: (ALTER TABLE <name>(?:\.<name>)? `+
	`(?:ADD COLUMN <name> [\w ]+(?:\([\d, ]+\))?[\w ]*(?:\[\])*|ALTER COLUMN <name> SET GENERATED BY DEFAULT))(?:$|; then )`,
	"<name>", "(?:\"[^\"`]+\"|`[^\"`]+`)"))

// suggestedStatement returns the SQL statement in a failure's text, or "".
func suggestedStatement(detail string) string {
	const mayBeTruncated = 1000
	if m := repairStatement.FindStringSubmatch(detail); m != nil && len(detail) < mayBeTruncated {
		return m[1]
	}
	return ""
}

// checkReplicas lists the tables that differ, and a scheduled verification that was incomplete.
func (c *concernList) checkReplicas(feed fsm.Changefeed) {
	for t := range c.view.Tables(feed.ID) {
		if t.Difference.At == 0 || t.Dropping {
			continue
		}
		name := fsm.TableRef{Schema: t.Schema, Name: t.Name}.String()
		c.all = append(c.all, &weirv1.Concern{
			Severity: actionRequired, Reason: health.ReasonDiffers, Subject: "table " + name + " of changefeed " + feed.Name,
			Changefeed: feed.Name, Table: &weirv1.TableRef{Schema: t.Schema, Name: t.Name}, Index: t.Difference.At,
			SinceUnixMs: t.Difference.SinceMS,
			Detail:      "its replica differs from the source", NextStep: "List the rows and find the cause; then add --repair to rewrite them.",
			Command: health.VerifyCommand(feed.Name, name),
		})
	}
	if v := feed.Verification; v.EveryMS != 0 && v.NotCompared > 0 {
		c.all = append(c.all, &weirv1.Concern{
			Severity: warning, Reason: taskreason.Incomplete, Subject: "changefeed " + feed.Name, Changefeed: feed.Name,
			SinceUnixMs: v.FinishedMS,
			Detail:      fmt.Sprintf("its last verification could not compare %d of its tables", v.NotCompared),
			NextStep:    "Verify it again to see the reasons.", Command: "weir changefeed verify " + shellword.Quote(feed.Name),
		})
	}
}
