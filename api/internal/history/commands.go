package history

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/commandtext"
)

const (
	// longElection exceeds an ordinary election plus the 2 s between an idle leader's entries.
	longElection = 5 * time.Second
	listedItems  = 5
)

// describeCommand returns the event of an accepted command, if it has one. previousMS is the time of the preceding entry, or 0.
// No event quotes the URI of a source or sink.
func describeCommand(p *fsm.Proposal, f *fsm.Facts, previousMS int64) routedEvent {
	switch c := p.Command.(type) {
	case *fsm.AdmitOperator, *fsm.AdmitMany, *fsm.Reshard, *fsm.HandOver, *fsm.ReportPlacements, *fsm.ReportBarrier:
		return routedEvent{} // see outcomes.go
	case *fsm.Tick, *fsm.AdvanceCheckpoint, *fsm.AnnounceServer, *fsm.ReserveChangefeed, *fsm.AdvanceCleanup, *fsm.RecordVerdict,
		*fsm.RecordComparison, *fsm.RecordStamps, *fsm.RecordCursors:
		return routedEvent{} // routine, or one step of a request
	case *fsm.ChangeShards:
		if len(c.Add)+len(c.Remove)+len(c.Park) == 0 {
			return routedEvent{}
		}
	case *fsm.RequestBarrier:
		return routedEvent{} // an application may request one every second, which would displace all other requests
	case *fsm.ReconcileTables:
		return routedEvent{describeReconciliation(c, f), requestLane}
	case *fsm.BeginTerm:
		return routedEvent{describeTerm(c, p, previousMS), leaderLane}
	case *fsm.BeginGeneration:
		e := &event{Kind: kindRequest, Summary: "The cluster was restored."}
		if c.Why == fsm.GenerationBootstrap {
			e.Summary = "The cluster was created."
		}
		return routedEvent{e, requestLane}
	}
	if e := describeLifecycle(p.Command, f); e != nil {
		return routedEvent{e, nodeLane}
	}
	e := describeChangefeedRequest(p.Command, f)
	if e == nil {
		e = describeGroupOrNodeRequest(p.Command)
	}
	if e == nil {
		e = describeClusterRequest(p.Command, f)
	}
	if e != nil {
		e.Kind, e.By = kindRequest, p.By
	}
	return routedEvent{e, requestLane}
}

// describeReconciliation returns nil for a reconciliation that has only kept its books.
func describeReconciliation(c *fsm.ReconcileTables, f *fsm.Facts) *event {
	var e *event
	switch {
	case len(c.Join) > 0:
		e = aboutChangefeed(f.Changefeed, "had missed and now adds "+tableList(c.Join, func(m fsm.TableMove) string { return m.To.String() }))
	case len(c.Displace) > 0:
		e = aboutChangefeed(f.Changefeed, "found tables that were renamed or dropped without a logged schema change")
	default:
		return nil
	}
	e.Kind, e.By = kindRequest, "reconciliation"
	return e
}

func describeTerm(c *fsm.BeginTerm, p *fsm.Proposal, previousMS int64) *event {
	e := &event{Kind: kindLeader, Server: string(c.Server), Summary: fmt.Sprintf("Server %s became the leader in term %d", c.Server, p.Term)}
	if gapMS := p.WallMS - previousMS; previousMS != 0 && gapMS > 0 {
		e.Summary += ", after at most " + duration(gapMS) + " without one"
		if gapMS > longElection.Milliseconds() {
			e.Severity = warning
		}
	}
	e.Summary += "."
	return e
}

func describeLifecycle(command fsm.Command, f *fsm.Facts) *event {
	lost := func(node fsm.NodeName, reason, predicate string) *event {
		e := aboutNode(node, predicate)
		e.Severity, e.Reason = warning, reason
		return e
	}
	switch c := command.(type) {
	case *fsm.RegisterNode:
		return aboutNode(c.Node, "started")
	case *fsm.Goodbye:
		if f.LeaseMS == 0 { // the incarnation had expired before
			return aboutNode(c.Node, "can no longer be working in failsafe mode")
		}
		return aboutNode(c.Node, "shut down gracefully")
	case *fsm.ConfirmDrain:
		return aboutNode(c.Node, "finished draining")
	case *fsm.ExpireNode:
		return lost(c.Node, fsm.EndedByExpiry, "was lost: its lease expired")
	case *fsm.ReportExit:
		return lost(c.Node, fsm.EndedByExit, "was lost: its process exited")
	default:
		return nil
	}
}

func describeChangefeedRequest(command fsm.Command, f *fsm.Facts) *event {
	switch c := command.(type) {
	case *fsm.CreateChangefeed:
		return aboutChangefeed(c.Name, "was created with "+plural(len(c.Tables), "table"))
	case *fsm.CommitChangefeed:
		return describeChangefeedRequest(&c.Create, f)
	case *fsm.PauseChangefeed:
		return aboutChangefeed(c.Name, "was paused")
	case *fsm.ResumeChangefeed:
		if c.Recopy {
			return aboutChangefeed(c.Name, "was resumed with a new copy of all tables")
		}
		return aboutChangefeed(c.Name, "was resumed"+settings(c, "name", "has_from"))
	case *fsm.UpdateChangefeed:
		if c.Source != "" {
			return aboutChangefeed(c.Name, "got a new source URI")
		}
		return aboutChangefeed(c.Name, "was updated"+settings(c, "name", "has_sync_points"))
	case *fsm.ReplaceSink:
		return aboutChangefeed(c.Update.Name, "got a new sink URI")
	case *fsm.RemoveChangefeed:
		return aboutChangefeed(c.Name, "was removed")
	case *fsm.AbandonChangefeed:
		return aboutChangefeed(c.Name, "was removed without a cleanup of its source")
	case *fsm.AddTables:
		name := func(t fsm.TableSpec) string { return fsm.TableRef{Schema: t.Schema, Name: t.Name}.String() }
		return aboutChangefeed(c.Changefeed, "added "+tableList(c.Tables, name))
	case *fsm.DropTables:
		return aboutChangefeed(c.Changefeed, "dropped "+tableList(c.Tables, fsm.TableRef.String))
	case *fsm.SetPlacement:
		return aboutChangefeed(c.Changefeed, "got new placement rules"+settings(c, "changefeed"))
	case *fsm.SetLagThreshold:
		return aboutChangefeed(c.Name, "got a new lag threshold"+settings(c, "name"))
	case *fsm.ScheduleVerification:
		return aboutChangefeed(c.Name, "got a new verification schedule"+settings(c, "name"))
	case *fsm.FinishVerification:
		return aboutChangefeed(f.Changefeed, "finished a verification"+settings(c, "id"))
	case *fsm.DecideBarrier:
		return aboutChangefeed(f.Changefeed, "got a decision for barrier "+c.Key.At.String()+settings(c, "key", "permission"))
	default:
		return nil
	}
}

func describeGroupOrNodeRequest(command fsm.Command) *event {
	switch c := command.(type) {
	case *fsm.CreateGroup:
		return aboutGroup(c.Name, "was created with "+plural(int(c.Count)+len(c.Shards), "shard"))
	case *fsm.ChangeShards:
		return describeShardChange(c)
	case *fsm.UpdateGroup:
		return aboutGroup(c.Name, "got new settings"+settings(c, "name"))
	case *fsm.ResizeGroup:
		if c.Count == 0 {
			return aboutGroup(c.Name, "got new settings for automatic resizing"+settings(c, "name"))
		}
		return aboutGroup(c.Name, "began a resize to "+plural(int(c.Count), "shard"))
	case *fsm.PauseGroup:
		e := aboutGroup(c.Name, "was paused")
		e.Reason = fsm.GroupPaused.String()
		return e
	case *fsm.ResumeGroup:
		return describeResume(c)
	case *fsm.RemoveGroup:
		return aboutGroup(c.Name, "was removed")
	case *fsm.CancelBarrier:
		return aboutGroup(c.Group, "got a request to cancel barrier "+c.Name+settings(c, "group", "name"))
	case *fsm.FenceNode:
		e := aboutNode(c.Node, "was fenced")
		e.Cause = c.Why
		return e
	case *fsm.StartDrain:
		return aboutNode(c.Node, "began to drain")
	case *fsm.ClearDrain:
		return aboutNode(c.Node, "is no longer draining")
	case *fsm.ConfigureNode:
		return aboutNode(c.Node, "was configured"+settings(c, "node"))
	case *fsm.RemoveNode:
		return aboutNode(c.Node, "was removed")
	default:
		return nil
	}
}

func describeClusterRequest(command fsm.Command, f *fsm.Facts) *event {
	e := &event{Changefeed: f.Changefeed}
	switch c := command.(type) {
	case *fsm.SetFeatureLevel:
		e.Summary = fmt.Sprintf("The feature level was set to %d.", c.Level)
	case *fsm.SetPolicy, *fsm.UpdatePolicy:
		e.Summary = "The policy was changed" + settings(c) + "."
	case *fsm.JoinServer:
		if c.Member {
			return nil
		}
		e.Server, e.Summary = string(c.Server), fmt.Sprintf("Server %s joined the cluster.", c.Server)
	case *fsm.RemoveServer:
		if c.Done {
			return nil
		}
		e.Server, e.Summary = string(c.Server), fmt.Sprintf("Server %s was removed.", c.Server)
	case *fsm.RevokeNames:
		e.Summary = "Certificates were revoked" + settings(c, "caller") + "."
	case *fsm.UnrevokeNames:
		e.Summary = "A revocation was ended" + settings(c) + "."
	case *fsm.CancelOperator:
		e.Summary = fmt.Sprintf("Operator %s was canceled.", c.Op)
	case *fsm.PinDispatcher:
		e.Node = string(c.Node) // see describePin
	default:
		e.Summary = fmt.Sprintf("The command %s was applied.", command.Kind())
	}
	return e
}

func (e appliedEvent) describePin(view *fsm.View) {
	if e.pin == nil {
		return
	}
	shard, _ := view.ShardOf(e.pin.Dispatcher)
	e.Group, e.Table = shard.Group, shard.Name
	predicate := " was unpinned"
	if e.pin.Node != "" {
		predicate = " was pinned to " + e.pin.Node.Describe()
	}
	e.Summary = advice.Sentence(view.DescribeDispatcher(e.pin.Dispatcher) + predicate)
}

// Completed records a successful request whose effect is outside the replicated state, so that no command describes it.
func (r *Recorder) Completed(req any, by string) {
	var e *event
	switch q := req.(type) {
	case *weirv1.CopyTablesRequest:
		e = aboutChangefeed(q.GetChangefeed(), "was requested to copy "+tableList(q.GetTables(), tableName))
	case *weirv1.CleanSinkRequest:
		e = aboutChangefeed(q.GetChangefeed(), "had its claims at a sink released")
	case *weirv1.DropSlotRequest:
		e = &event{Summary: "Replication slot " + q.GetSlot() + " was dropped."}
	case *weirv1.InstallEventTriggerRequest:
		e = &event{Summary: "The event triggers were installed at a source."}
	case *weirv1.UninstallEventTriggerRequest:
		e = &event{Summary: "The event triggers were removed from a source."}
	case *weirv1.TransferLeadershipRequest:
		e = &event{Server: q.GetId(), Summary: "A leadership transfer was requested."}
	default:
		return
	}
	e.UnixMs, e.Kind, e.By = r.host.Wall(), kindRequest, by
	r.submit(requestLane, e)
}

func aboutChangefeed(name, predicate string) *event {
	return &event{Changefeed: name, Summary: "Changefeed " + name + " " + predicate + "."}
}

func aboutGroup(name, predicate string) *event {
	return &event{Group: name, Summary: "Group " + name + " " + predicate + "."}
}

func aboutNode(name fsm.NodeName, predicate string) *event {
	e := &event{Kind: kindNode, Node: string(name), Summary: advice.Sentence(name.Describe() + " " + predicate)}
	if group, _, isWorker := strings.Cut(string(name), "/"); isWorker {
		e.Group = group
	}
	return e
}

// settings returns a command's fields in parentheses, except for the omitted ones.
func settings(c fsm.Command, omit ...string) string {
	fields := slices.DeleteFunc(commandtext.Fields(c, listedItems), func(field string) bool {
		name, _, _ := strings.Cut(field, "=")
		return slices.Contains(omit, name)
	})
	if len(fields) == 0 {
		return ""
	}
	return " (" + strings.Join(fields, " ") + ")"
}

func tableList[T any](tables []T, name func(T) string) string {
	var names []string
	for _, t := range tables[:min(len(tables), listedItems)] {
		names = append(names, name(t))
	}
	switch {
	case len(tables) == 0:
		return "tables"
	case len(tables) > listedItems:
		return strings.Join(names, ", ") + " and " + plural(len(tables)-listedItems, "other table")
	default:
		return strings.Join(names, ", ")
	}
}
