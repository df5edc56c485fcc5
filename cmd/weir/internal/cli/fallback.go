package cli

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/address"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/connector/slotname"
	"github.com/weir-project/weir/internal/planning"
	"github.com/weir-project/weir/internal/tasks"
)

// Agents do all work at sources and sinks. Below feature level 3, or without an agent that runs tasks, the CLI runs the
// same tasks itself.

var errSlotInUse = errors.New("a changefeed uses the slot")

func runLocally(ctx context.Context, task *weirv1.Task) (*weirv1.TaskResult, error) {
	return tasks.Run(ctx, task, nil)
}

// needsFallback reports whether the cluster could not plan a request. It has then stored nothing under the request id.
func needsFallback(err error) bool {
	return err != nil && (classify(err).Reason == planning.ReasonNoAgent || classify(err).Reason == fsm.FeatureLevel.String())
}

// agentsRunTasks reports whether the cluster is at feature level 3. A command has to check, because older servers ignore unknown
// fields.
func agentsRunTasks(ctx context.Context, api *client.Client, read *weirv1.ReadOptions) (bool, error) {
	status, err := api.Status(ctx, false, read)
	return status.GetLevel() >= fsm.Level3, err
}

// mutatePlanned sends a request that needs planning.
func (x *call) mutatePlanned(ctx context.Context, api *client.Client, m Mutation, req proto.Message, do sendFunc) error {
	send := func() error { return x.mutateWith(ctx, api, m, req, do) }
	if x.sent.repeated() {
		return send()
	}
	agents, err := agentsRunTasks(ctx, api, x.read())
	if err != nil {
		return err
	}
	if agents && (!m.DryRun || !x.flags.Stale) { // only the leader reaches agents
		err = x.checkFirst(ctx, api, m, req)
		if err == nil {
			err = send()
		}
		if !needsFallback(err) {
			return err
		}
		x.noAgent = classify(err).Message
	}
	return x.planLocally(ctx, api, m, req, agents, send)
}

func (x *call) planLocally(ctx context.Context, api *client.Client, m Mutation, req proto.Message, agents bool, send func() error) error {
	unresolved := proto.Clone(req)
	target, err := x.targetOf(ctx, api, req)
	if err != nil {
		return err
	}
	create, _ := req.(*weirv1.CreateChangefeedRequest)
	update, _ := req.(*weirv1.UpdateChangefeedRequest)
	if slices.ContainsFunc([]string{target.Source, create.GetSource(), update.GetSource()}, fsm.HasSlot) {
		target.Preflight, err = x.preflightOf(ctx, api, target)
		if err != nil {
			return err
		}
	}
	checked, err := planning.Resolve(ctx, runLocally, req, target)
	if err != nil {
		if e := *classify(err); agents {
			e.Message += " (checked from this machine, because no agent could be used)"
			if x.noAgent != "" {
				e.Message += "; " + x.noAgent
			}
			return &e
		}
		return err
	}
	x.localWarnings = checked.Warnings
	if m.DryRun || x.sent.decided() {
		return send()
	}
	switch given := unresolved.(type) {
	case *weirv1.CreateChangefeedRequest:
		if planning.NeedsSlot(given) {
			task := planning.SlotTask(target.Cluster, given, create)
			// Only the feature level says that agents may be too old for pgoutput. One that runs no task may just be slow or dead.
			task.Pgoutput = agents || planning.NeedsPgoutput(given)
			return x.withLocalSlot(ctx, api, given, task, func(start *weirv1.Position) error {
				create.Start = start
				return send()
			})
		}
	case *weirv1.AddTablesRequest:
		add, _ := req.(*weirv1.AddTablesRequest)
		if err := prepareLocally(ctx, api, planning.PrepareTask(target, given, add), add); err != nil {
			return err
		}
	}
	return send()
}

// prepareLocally publishes a request's tables, unless the request would be rejected.
func prepareLocally(ctx context.Context, api *client.Client, task *weirv1.Task, req *weirv1.AddTablesRequest) error {
	if task == nil {
		return nil
	}
	resp, err := api.DryRun(ctx, &weirv1.DryRunRequest{Request: &weirv1.DryRunRequest_AddTables{AddTables: req}})
	if err != nil || !resp.GetVerdict().GetAccepted() {
		return err
	}
	result, err := runLocally(ctx, task)
	req.Start = cmp.Or(result.GetStart(), req.GetStart())
	return err
}

// checkFirst tries a request whose id the user chose, so that a failed check leaves the id unused like any usage error.
func (x *call) checkFirst(ctx context.Context, api *client.Client, m Mutation, req proto.Message) error {
	if m.DryRun || x.sent.bound || x.sent.decided() {
		return nil
	}
	dry, err := dryRun(req)
	if err != nil {
		return err
	}
	resp, err := api.DryRun(ctx, dry)
	if v := resp.GetVerdict(); v.GetFacts()["class"] != "" {
		return &client.Error{
			Class: verdictClass(v), Reason: v.GetReason(), Message: v.GetMessage(), Facts: map[string]string{"node": v.GetFacts()["node"]},
		}
	}
	return err
}

// withLocalSlot creates a changefeed's slot for send, and drops it again if the changefeed is certainly not created.
func (x *call) withLocalSlot(
	ctx context.Context, api *client.Client, req *weirv1.CreateChangefeedRequest, task *weirv1.Task, send func(*weirv1.Position) error,
) error {
	explain := x.watchBlockers(ctx, req)
	result, err := runLocally(ctx, task)
	err = explain(err)
	if err == nil {
		x.localWarnings = withFallback(x.localWarnings, req.GetSource(), result.GetPlugin())
		err = send(result.GetStart())
	}
	if isRejected(err) {
		x.dropSlotLocally(ctx, api, req.GetSource(), req.GetName())
	}
	return err
}

// isRejected reports whether a command has certainly changed nothing.
func isRejected(err error) bool {
	return err != nil && (classify(err).Class == client.Rejected || classify(err).Class == client.Invalid)
}

// dropSlotLocally drops a changefeed's slot, unless a concurrent create has won the name and needs it.
func (x *call) dropSlotLocally(ctx context.Context, api *client.Client, source, changefeed string) (dropped bool) {
	status, err := api.Status(ctx, false, nil)
	if err == nil {
		_, err = tasks.Run(ctx, planning.DropTask(source, slotname.Of(status.GetCluster(), changefeed)), func(ctx context.Context) error {
			switch feed, err := api.Changefeed(ctx, changefeed, nil); {
			case client.Reason(err) == fsm.UnknownChangefeed.String():
				return nil
			case fsm.HasSlot(feed.GetSource()) && feed.GetStatus() != weirv1.ChangefeedStatus_CHANGEFEED_STATUS_REMOVING:
				return errSlotInUse
			default:
				return err
			}
		})
	}
	if err != nil && !errors.Is(err, errSlotInUse) {
		x.note("weir: the replication slot could not be dropped from this machine and may retain WAL: %v; check with: weir source slots %s",
			err, source)
	}
	return err == nil
}

func (x *call) targetOf(ctx context.Context, api *client.Client, req proto.Message) (target planning.Target, err error) {
	status, err := api.Status(ctx, false, x.read())
	if err != nil {
		return target, err
	}
	var name string
	switch r := req.(type) {
	case *weirv1.CreateChangefeedRequest:
		feed, _ := api.Changefeed(ctx, r.GetName(), x.read())
		return planning.Target{Cluster: status.GetCluster(), Changefeed: r.GetName(), Exists: feed != nil}, nil
	case *weirv1.ResumeChangefeedRequest:
		feed, _ := api.Changefeed(ctx, r.GetName(), x.read()) // the request itself reports a missing changefeed
		return planning.Target{Source: feed.GetSource()}, nil
	case *weirv1.AddTablesRequest:
		name = r.GetChangefeed()
		target.Tables, err = x.tablesOf(ctx, api, name)
	case *weirv1.UpdateChangefeedRequest:
		name = r.GetName()
		target.Tables, err = x.tablesOf(ctx, api, name)
		if client.Reason(err) == fsm.UnknownChangefeed.String() {
			return target, nil // the request itself reports it
		}
	case *weirv1.AdmitOperatorRequest:
		var table string
		name, table, err = tableOfDispatcher(ctx, x, api, r.GetOperator().GetDispatcher())
		target.Tables = []*weirv1.TableRef{{Name: table}}
	default:
		return target, nil
	}
	if err != nil {
		return target, err
	}
	feed, err := api.Changefeed(ctx, name, x.read())
	target.Cluster, target.Changefeed, target.Exists = status.GetCluster(), name, true
	target.Source, target.Sink = feed.GetSource(), feed.GetSink()
	return target, err
}

func (x *call) tablesOf(ctx context.Context, api *client.Client, changefeed string) (refs []*weirv1.TableRef, err error) {
	tables, err := api.Tables(ctx, changefeed, x.read())
	for _, t := range tables {
		if !t.GetDropping() {
			refs = append(refs, &weirv1.TableRef{Schema: t.GetSchema(), Name: t.GetName()})
		}
	}
	return refs, err
}

// slotsLocally is Sources.ListSlots without an agent.
func slotsLocally(ctx context.Context, api *client.Client, source string, read *weirv1.ReadOptions) ([]*weirv1.Slot, error) {
	result, err := runLocally(ctx, &weirv1.Task{Kind: weirv1.TaskKind_TASK_KIND_LIST_SLOTS, Source: source})
	if err != nil {
		return nil, err
	}
	status, err := api.Status(ctx, false, read)
	if err != nil {
		return nil, err
	}
	feeds, err := api.Changefeeds(ctx, read)
	var names []string
	for _, feed := range feeds {
		if fsm.HasSlot(feed.GetSource()) {
			names = append(names, feed.GetName())
		}
	}
	planning.Classify(status.GetCluster(), names, result.GetSlots()...)
	return result.GetSlots(), err
}

// administer runs a source command through an agent. Unlike changefeed commands it also falls back when there is no
// cluster yet, or when the agents fail: the URI may name an administrator whose password only the user has.
func (x *call) administer(
	ctx context.Context, api *client.Client, source string, remote func(weirv1.SourcesClient) error, local func() error,
) error {
	if !fsm.HasSlot(source) || address.HoldsPassword(source) {
		return local() // rejects the URI without sending it anywhere
	}
	probe, cancel := context.WithTimeout(ctx, x.flags.Timeout/5)
	defer cancel()
	agents, _ := agentsRunTasks(probe, api, nil)
	if !agents {
		return local()
	}
	err := remote(weirv1.NewSourcesClient(api))
	switch {
	case needsFallback(err):
		return local()
	case err != nil && classify(err).Facts["node"] != "" && local() == nil:
		return nil
	default:
		return err
	}
}

// tableOfDispatcher finds what a dispatcher replicates, or did before it was split: a dry run on an earlier state
// needs that.
func tableOfDispatcher(ctx context.Context, x *call, api *client.Client, id uint64) (changefeed, table string, err error) {
	d, err := api.Dispatcher(ctx, id, x.read())
	if err == nil {
		return d.GetChangefeed(), d.GetSchema() + "." + d.GetTable(), nil
	}
	if classify(err).Reason != "UNKNOWN_DISPATCHER" {
		return "", "", err
	}
	past := &weirv1.ListOperatorsRequest{Read: x.read(), State: weirv1.OperatorState_OPERATOR_STATE_FINISHED, Dispatcher: id}
	for o, pastErr := range api.Operators(ctx, past) {
		if pastErr == nil && o.GetKind() == weirv1.OperatorKind_OPERATOR_KIND_SPLIT {
			return o.GetChangefeed(), o.GetTable(), nil
		}
	}
	return "", "", err
}
