package call

import (
	"context"
	"errors"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/localplan"
	"github.com/weir-project/weir/dispatcher/agent/tasks"
	"github.com/weir-project/weir/dispatcher/changefeed/slotname"
	"github.com/weir-project/weir/dispatcher/changefeed/taskreason"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/address"
	"github.com/weir-project/weir/internal/base/advice"
)

// Agents normally do all work at sources and sinks. If the cluster has no agent that runs tasks, the CLI runs the same tasks on this machine.

var errSlotInUse = errors.New("a changefeed uses the slot")

// RunLocally runs an agent's task on this machine.
func RunLocally(ctx context.Context, task *weirv1.Task) (*weirv1.TaskResult, error) {
	return tasks.Run(ctx, task, nil)
}

// NeedsFallback reports whether a request failed because the cluster cannot run tasks. The request id is then still unused.
func NeedsFallback(err error) bool {
	return err != nil && Classify(err).Reason == taskreason.NoAgent
}

// planLocally plans a request on this machine and sends the result.
func (x *Call) planLocally(ctx context.Context, api *client.Client, m Mutation, req proto.Message, do sendFunc) error {
	runner := &localRunner{x: x}
	runner.create, _ = proto.Clone(req).(*weirv1.CreateChangefeedRequest)
	warnings, err := localplan.Plan(ctx, api, req, localplan.Options{Run: runner.run, Read: x.Read(), CheckOnly: m.DryRun || x.Sent.Decided()})
	if err == nil {
		x.LocalWarnings = warnings
		err = x.MutateWith(ctx, api, m, req, do)
	}
	if runner.mayHaveSlot && IsRejected(err) {
		x.DropSlotLocally(ctx, api, runner.create.GetSource(), runner.create.GetName())
	}
	return err
}

// localRunner runs the tasks of one request on this machine, and tells the user about them.
type localRunner struct {
	x *Call
	// create is the request as the user gave it, if it creates a changefeed.
	create *weirv1.CreateChangefeedRequest

	// These describe the slot of that changefeed, once the task that creates it has run.
	mayHaveSlot bool
}

func (r *localRunner) run(ctx context.Context, task *weirv1.Task) (*weirv1.TaskResult, error) {
	if task.GetKind() == weirv1.TaskKind_TASK_KIND_CREATE_SLOT {
		explain := r.x.WatchBlockers(ctx, r.create)
		result, err := RunLocally(ctx, task)
		r.mayHaveSlot = true
		return result, explain(err)
	}
	result, err := RunLocally(ctx, task)
	if err == nil || task.GetKind() == weirv1.TaskKind_TASK_KIND_PREPARE_TABLES {
		return result, err
	}
	// The user expects an agent to make the check, and the agents may have other files and credentials.
	e := *Classify(err)
	m := e.Parts()
	m.Cause = strings.TrimSpace(advice.Sentence(m.Cause) + " This was checked from this machine, because no agent could be used.")
	if r.x.noAgent != "" {
		m.Cause += " " + advice.Sentence(r.x.noAgent)
	}
	return nil, Saying(e, m)
}

// IsRejected reports whether a command has certainly changed nothing.
func IsRejected(err error) bool {
	return err != nil && (Classify(err).Class == client.Rejected || Classify(err).Class == client.Invalid)
}

// DropSlotLocally drops a changefeed's slot, unless a concurrent create has won the name and needs it.
func (x *Call) DropSlotLocally(ctx context.Context, api *client.Client, source, changefeed string) (dropped bool) {
	status, err := api.Status(ctx, false, nil)
	if err == nil {
		_, err = tasks.Run(ctx, tasks.DropTask(source, slotname.Of(status.GetCluster(), changefeed)), func(ctx context.Context) error {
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
		x.Note("weir: the replication slot could not be dropped from this machine and may retain WAL: %v; check with: weir source slots %s",
			err, source)
	}
	return err == nil
}

// SlotsLocally is Sources.ListSlots without an agent.
func SlotsLocally(ctx context.Context, api *client.Client, source string, read *weirv1.ReadOptions) ([]*weirv1.Slot, error) {
	result, err := RunLocally(ctx, &weirv1.Task{Kind: weirv1.TaskKind_TASK_KIND_LIST_SLOTS, Source: source})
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
	owners := slotname.NewOwners(status.GetCluster(), names)
	for _, slot := range result.GetSlots() {
		state, changefeed := owners.Classify(slot.GetName(), slot.GetState() == weirv1.SlotState_SLOT_STATE_READING)
		slot.State, slot.Changefeed = weirv1.SlotState(state), changefeed
	}
	return result.GetSlots(), err
}

// Administer runs a command of weir source through an agent, or else on this machine. Unlike a changefeed command, it also
// falls back if there is no cluster yet, or if the agents fail. The URI may name an administrator, whose password only the
// user has.
func (x *Call) Administer(
	ctx context.Context, api *client.Client, source string, remote func(weirv1.SourcesClient) error, local func() error,
) error {
	if !fsm.HasSlot(source) || address.HoldsPassword(source) {
		return local() // rejects the URI without sending it anywhere
	}
	probe, cancel := context.WithTimeout(ctx, x.Flags.Timeout/5)
	defer cancel()
	if requireSupportedCluster(probe, api) != nil {
		return local()
	}
	err := remote(weirv1.NewSourcesClient(api))
	switch {
	case NeedsFallback(err):
		return local()
	case err != nil && Classify(err).Facts["node"] != "" && local() == nil:
		return nil
	default:
		return err
	}
}
