// Package localplan lets the command line plan a request for a changefeed by itself, if no agent can reach the databases.
package localplan

import (
	"cmp"
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/slotname"
	"github.com/weir-project/weir/dispatcher/coordinator/planning"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/commands"
	"github.com/weir-project/weir/internal/rpc/outcome"
)

// Options configures [Plan].
type Options struct {
	// Run runs a task with this process's files and credentials, as an agent would. It returns a failure as an error.
	Run func(context.Context, *weirv1.Task) (*weirv1.TaskResult, error)
	// Read applies to the reads that describe the changefeed and the cluster to the tasks.
	Read *weirv1.ReadOptions
	// CheckOnly omits the tasks that change the source. Set it for a dry run, and if the request's id already has a verdict.
	CheckOnly bool
}

// Plan does in this process what the leader otherwise has agents do for a request. It is for a cluster that has responded
// with NO_CAPABLE_NODE. It returns the warnings that the tasks have found.
//
// The request is a CreateChangefeedRequest, UpdateChangefeedRequest, ResumeChangefeedRequest, AddTablesRequest or
// AdmitOperatorRequest. Plan rewrites it so that it needs no agent, and the caller then sends it. If Run was given a task
// that creates a slot, and that task or the request is rejected, the caller has to drop the slot.
//
// For a CheckChangefeedRequest, Plan only runs the check.
func Plan(ctx context.Context, c *client.Client, req proto.Message, options Options) ([]*weirv1.Problem, error) {
	status, err := c.Status(ctx, false, options.Read)
	if err != nil {
		return nil, err
	}
	local := &localRunner{Options: options, client: c, status: status}
	switch r := req.(type) {
	case *weirv1.CheckChangefeedRequest:
		return local.checkChangefeed(ctx, r)
	case commands.Request:
		return local.plan(ctx, r)
	default:
		return nil, &client.Error{Class: client.Invalid, Reason: outcome.ReasonMalformed, Message: fmt.Sprintf("%T cannot be planned", req)}
	}
}

// localRunner is the command line's planning.Runner and planning.Catalog.
type localRunner struct {
	Options

	client *client.Client
	status *weirv1.GetStatusResponse
}

func (l *localRunner) plan(ctx context.Context, req commands.Request) ([]*weirv1.Problem, error) {
	target, err := l.target(ctx, req)
	if err != nil {
		return nil, err
	}
	plan, err := planning.Resolve(ctx, l, req, target)
	if err != nil {
		return nil, err
	}
	if l.CheckOnly {
		return plan.Warnings, nil
	}
	return plan.Warnings, plan.Prepare(ctx, l)
}

// target returns the changefeed that a request changes. It adds the facts about the cluster only if a PostgreSQL source is
// involved, because they take a call for each changefeed.
func (l *localRunner) target(ctx context.Context, req proto.Message) (planning.Target, error) {
	target, err := planning.TargetOf(ctx, l, req)
	switch req.(type) {
	case *weirv1.UpdateChangefeedRequest, *weirv1.ResumeChangefeedRequest:
		if client.Reason(err) == fsm.UnknownChangefeed.String() { // the request can be sent all the same, and gets that verdict
			target, err = planning.Target{}, nil
		}
	}
	if err != nil {
		return target, err
	}
	r, namesSource := req.(interface{ GetSource() string })
	if fsm.HasSlot(target.Source) || (namesSource && fsm.HasSlot(r.GetSource())) {
		target.Preflight, err = l.preflightOf(ctx, target.Changefeed)
	}
	return target, err
}

func (l *localRunner) checkChangefeed(ctx context.Context, req *weirv1.CheckChangefeedRequest) (_ []*weirv1.Problem, err error) {
	target := planning.Target{Cluster: l.Cluster(), Changefeed: cmp.Or(req.GetCreate().GetName(), planning.Unnamed)}
	if req.GetCreate() == nil {
		target, err = l.Changefeed(ctx, req.GetName())
		if err != nil {
			return nil, err
		}
	}
	target.Preflight, err = l.preflightOf(ctx, target.Changefeed)
	if err != nil {
		return nil, err
	}
	result, err := l.Run(ctx, planning.CheckTask(req.GetCreate(), target))
	return result.GetWarnings(), err
}

// Check implements planning.Runner.
func (l *localRunner) Check(ctx context.Context, task *weirv1.Task) (*weirv1.TaskResult, error) {
	return l.Run(ctx, task)
}

// CreateSlot implements planning.Runner.
func (l *localRunner) CreateSlot(ctx context.Context, _ *planning.Plan, task *weirv1.Task) (*weirv1.TaskResult, error) {
	return l.Run(ctx, task)
}

// Publish implements planning.Runner. It skips the task if a dry run is rejected; the caller then gets that verdict by sending
// the request.
func (l *localRunner) Publish(ctx context.Context, plan *planning.Plan, task *weirv1.Task) (*weirv1.TaskResult, error) {
	add, _ := plan.Resolved.(*weirv1.AddTablesRequest)
	resp, err := l.client.DryRun(ctx, &weirv1.DryRunRequest{Request: &weirv1.DryRunRequest_AddTables{AddTables: add}})
	if err != nil || !resp.GetVerdict().GetAccepted() {
		return nil, err
	}
	return l.Run(ctx, task)
}

// Cluster implements planning.Catalog.
func (l *localRunner) Cluster() string { return l.status.GetCluster() }

// Changefeed implements planning.Catalog.
func (l *localRunner) Changefeed(ctx context.Context, name string) (planning.Target, error) {
	feed, err := l.client.Changefeed(ctx, name, l.Read)
	if err != nil {
		return planning.Target{}, err
	}
	target := planning.Target{
		Cluster: l.Cluster(), Changefeed: name, Exists: true, Source: feed.GetSource(), Sink: feed.GetSink(),
		Transient: feed.GetRun() == 0 || feed.GetStatus() == weirv1.ChangefeedStatus_CHANGEFEED_STATUS_REMOVING,
	}
	tables, err := l.client.Tables(ctx, name, l.Read)
	for _, t := range tables {
		if !t.GetDropping() {
			target.Tables = append(target.Tables, &weirv1.TableRef{Schema: t.GetSchema(), Name: t.GetName()})
		}
	}
	return target, err
}

// TableOf implements planning.Catalog. A dry run on an earlier state may name a dispatcher that has since been split, so the
// finished operators are searched too.
func (l *localRunner) TableOf(ctx context.Context, dispatcher uint64) (string, *weirv1.TableRef, error) {
	d, err := l.client.Dispatcher(ctx, dispatcher, l.Read)
	if client.Reason(err) != fsm.UnknownDispatcher.String() {
		return d.GetChangefeed(), &weirv1.TableRef{Schema: d.GetSchema(), Name: d.GetTable()}, err
	}
	past := &weirv1.ListOperatorsRequest{Read: l.Read, State: weirv1.OperatorState_OPERATOR_STATE_FINISHED, Dispatcher: dispatcher}
	for o, pastErr := range l.client.Operators(ctx, past) {
		if pastErr == nil && o.GetKind() == weirv1.OperatorKind_OPERATOR_KIND_SPLIT {
			return o.GetChangefeed(), &weirv1.TableRef{Name: o.GetTable()}, nil // tasks accept SCHEMA.NAME as a name
		}
	}
	return "", nil, err
}

// preflightOf collects what the leader would tell an agent about the cluster.
func (l *localRunner) preflightOf(ctx context.Context, changefeed string) (*weirv1.Preflight, error) {
	facts := &weirv1.Preflight{}
	nodes, err := l.client.Nodes(ctx, l.Read)
	if err != nil {
		return nil, err
	}
	for _, n := range nodes {
		if n.GetStatus() == weirv1.NodeStatus_NODE_STATUS_LIVE {
			facts.Agents++
		}
	}
	feeds, err := l.client.Changefeeds(ctx, l.Read)
	for _, feed := range feeds {
		if !fsm.HasSlot(feed.GetSource()) || feed.GetStatus() == weirv1.ChangefeedStatus_CHANGEFEED_STATUS_REMOVING {
			continue
		}
		other := &weirv1.OtherChangefeed{
			Name: feed.GetName(), Source: feed.GetSource(), Sink: feed.GetSink(), Slot: slotname.Of(l.Cluster(), feed.GetName()),
			Creating: feed.GetStatus() == weirv1.ChangefeedStatus_CHANGEFEED_STATUS_CREATING, Patterns: feed.GetPatterns(),
		}
		tables, err := l.client.Tables(ctx, feed.GetName(), l.Read)
		if err != nil && client.Reason(err) != fsm.UnknownChangefeed.String() {
			return nil, err
		}
		for _, t := range tables {
			other.Dispatchers += t.GetDispatchers()
			other.Tables = append(other.Tables, &weirv1.TableRef{Schema: t.GetSchema(), Name: t.GetName()})
		}
		if feed.GetName() == changefeed {
			facts.Dispatchers, facts.Patterns = other.GetDispatchers(), other.GetPatterns()
		} else {
			facts.Others = append(facts.Others, other)
		}
	}
	return facts, err
}
