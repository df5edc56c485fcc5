package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/fsm"
)

// OperatorGroup has the subcommands of weir operator.
type OperatorGroup struct {
	call.Connection

	Add    operatorAdd    `cmd:"" help:"Place an absent dispatcher on a node."`
	Move   operatorMove   `cmd:"" help:"Move a dispatcher to another node."`
	Remove operatorRemove `cmd:"" help:"Permanently remove a dispatcher and stop replicating its span."`
	Split  operatorSplit  `cmd:"" help:"Split a running dispatcher."`
	Merge  operatorMerge  `cmd:"" help:"Merge adjacent dispatchers."`
	Cancel operatorCancel `cmd:"" help:"Cancel an operator."`
	List   operatorList   `cmd:"" help:"List running or finished operators."`
	Get    operatorGet    `cmd:"" help:"Show one operator."`
	Wait   operatorWait   `cmd:"" help:"Wait for an operator to finish, printing progress."`

	AdmitMany operatorAdmitMany `cmd:"" help:"Submit a batch of operators from a file or standard input."`
	Explain   operatorExplain   `cmd:"" help:"Explain an operator's state or result."`
}

// Admission holds the flags of commands that submit an operator.
type Admission struct {
	call.Mutation

	ExpectEpoch string        `placeholder:"EPOCH" help:"Reject unless the dispatcher's placement has this epoch."`
	Wait        bool          `help:"Wait for the operator to finish."`
	For         time.Duration `default:"5m" help:"With --wait: how long to wait."`
}

// admit requests an operator.
func (a *Admission) admit(x *call.Call, spec *weirv1.OperatorSpec) error {
	header, err := a.Prepare(x, spec)
	if err != nil {
		return err
	}
	return a.Send(x, header, nil, spec)
}

// admitFor is admit for an operator that may name a shard.
func (a *Admission) admitFor(x *call.Call, ref *call.DispatcherRef, spec *weirv1.OperatorSpec) error {
	header, err := a.Prepare(x, spec)
	if err != nil {
		return err
	}
	spec.Dispatcher, err = ref.Resolve(x)
	if err != nil {
		return err
	}
	return a.Send(x, header, ref, spec)
}

// Prepare applies the common flags to spec and identifies the request.
func (a *Admission) Prepare(x *call.Call, spec *weirv1.OperatorSpec) (*weirv1.RequestHeader, error) {
	if a.ExpectEpoch != "" {
		epoch, err := call.Token("--expect-epoch", a.ExpectEpoch)
		if err != nil {
			return nil, err
		}
		spec.ExpectEpoch = epoch
	}
	return x.Header(a.Mutation)
}

// Send requests the operator and prints the admission or, with --wait, the result. ref may be nil.
func (a *Admission) Send(x *call.Call, header *weirv1.RequestHeader, ref *call.DispatcherRef, spec *weirv1.OperatorSpec) error {
	var admitted *weirv1.Admission
	req := &weirv1.AdmitOperatorRequest{Header: header, Operator: spec}
	mutate := x.Mutate
	if len(spec.GetSplitAt()) > 0 { // only the source knows the key's column types
		mutate = x.MutatePlanned
	}
	err := mutate(a.Mutation, req, func(ctx context.Context) error {
		r, err := weirv1.NewOperatorsClient(x.API).AdmitOperator(ctx, req)
		admitted = r.GetAdmission()
		return err
	})
	if err != nil || a.DryRun {
		return err
	}
	if a.Wait && admitted.GetOpId() != 0 {
		err := WaitFor(x, admitted.GetOpId(), a.For)
		if !x.Sent.Decided() || client.Reason(err) != "NO_SUCH_OPERATOR" {
			return err
		}
		x.Note("weir: the operator has ended, and its result is no longer retained")
	}
	kind := show.Word(spec.GetKind().String(), "OPERATOR_KIND_")
	d := call.Done{
		Index: admitted.GetIndex(), Replayed: admitted.GetReplayed(), Dispatcher: max(spec.GetDispatcher(), admitted.GetDispatcher()),
		Operator: show.Token(admitted.GetOpId()), Epoch: show.Token(admitted.GetEpoch()),
	}
	if admitted.GetOpId() == 0 {
		return x.PrintDone(nil, d, "%s of %s is done: there was nothing to wait for", kind, ref.Describe(d.Dispatcher))
	}
	return x.PrintDone(nil, d, "%s %s of %s is admitted; wait for it with: weir operator wait %s",
		kind, d.Operator, ref.Describe(d.Dispatcher), d.Operator)
}

type operatorAdd struct {
	Admission

	Dispatcher call.DispatcherRef `arg:"" help:"Id of an absent dispatcher, or GROUP/SHARD."`
	To         string             `required:"" placeholder:"NODE" help:"Destination node."`
}

// Run submits an add operator.
func (c *operatorAdd) Run(x *call.Call) error {
	return c.admitFor(x, &c.Dispatcher, &weirv1.OperatorSpec{Kind: weirv1.OperatorKind_OPERATOR_KIND_ADD, To: c.To})
}

type operatorMove struct {
	Admission

	Dispatcher call.DispatcherRef `arg:"" help:"Id of the dispatcher, or GROUP/SHARD."`
	From       string             `placeholder:"NODE" xor:"origin" help:"Reject unless this node owns the dispatcher. Default: any owner."`
	FromAbsent bool               `xor:"origin" help:"Reject unless the dispatcher is absent; the move then acts as an add."`
	To         string             `required:"" placeholder:"NODE" help:"Destination node."`
}

// Run submits a move operator.
func (c *operatorMove) Run(x *call.Call) error {
	return c.admitFor(x, &c.Dispatcher, &weirv1.OperatorSpec{
		Kind: weirv1.OperatorKind_OPERATOR_KIND_MOVE, From: c.From,
		FromAny: c.From == "" && !c.FromAbsent, To: c.To,
	})
}

type operatorRemove struct {
	Admission

	Dispatcher uint64 `arg:"" help:"Id of the dispatcher."`
}

// Run submits a remove operator.
func (c *operatorRemove) Run(x *call.Call) error {
	return c.admit(x, &weirv1.OperatorSpec{Kind: weirv1.OperatorKind_OPERATOR_KIND_REMOVE, Dispatcher: c.Dispatcher})
}

type operatorCancel struct {
	call.Mutation

	Operator string `arg:"" help:"Id of the operator."`
}

// Run cancels an operator.
func (c *operatorCancel) Run(x *call.Call) error {
	id, err := call.Token("operator", c.Operator)
	if err != nil {
		return err
	}
	req := &weirv1.CancelOperatorRequest{OpId: id}
	return x.Send(c.Mutation, weirv1.NewOperatorsClient(x).CancelOperator, req, func(_ context.Context, r *weirv1.CancelOperatorResponse) error {
		return x.PrintDone(r.GetHeader(), call.Done{Operator: show.Token(id)},
			"operator %s is cancelled; it ends when its placements have stopped: weir operator wait %s", show.Token(id), show.Token(id))
	})
}

type operatorList struct {
	call.WorkFilter

	Finished   bool               `help:"List recently finished operators, newest first."`
	Dispatcher call.DispatcherRef `placeholder:"ID" help:"Filter by dispatcher id or GROUP/SHARD."`
	Node       string             `placeholder:"NAME" help:"Filter by origin or destination node."`
	Limit      int                `default:"100" help:"Maximum number of rows; 0 is unlimited."`
}

// Run lists operators.
func (c *operatorList) Run(x *call.Call) error {
	id, err := c.Dispatcher.Resolve(x)
	if err != nil {
		return err
	}
	filters := &weirv1.ListOperatorsRequest{
		State: weirv1.OperatorState_OPERATOR_STATE_RUNNING, Changefeed: c.Name(), IncludeGroups: c.Groups, Dispatcher: id, Node: c.Node,
	}
	none := "no running operators; list finished ones with: weir operator list --finished"
	if c.Finished {
		filters.State, none = weirv1.OperatorState_OPERATOR_STATE_FINISHED, "no finished operators are retained"
	}
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		filters.Read = x.Read()
		all, more, err := call.Collect(api.Operators(ctx, filters), c.Limit)
		if err != nil {
			return err
		}
		rows := show.Rows(all, show.OperatorRow)
		return x.PrintList("operators", rows, more, operatorGrid(rows), none)
	})
}

// operatorGrid uses the words of groups if all operators are about shards.
func operatorGrid(rows []show.Operator) *show.Grid {
	onlyShards := !slices.ContainsFunc(rows, func(o show.Operator) bool { return !o.Shard })
	g := show.NewGrid("ID", "KIND", "DISPATCHER", "TABLE", "FROM", "TO", "BY", "SINCE", "STATE")
	if onlyShards {
		g = show.NewGrid("ID", "KIND", "GROUP", "SHARD", "FROM", "TO", "BY", "SINCE", "STATE")
	}
	for i := range rows {
		row := &rows[i]
		owner := call.Number(row.Dispatcher)
		if onlyShards {
			owner = row.Changefeed
		}
		g.Add(row.ID, row.Kind, owner, row.Table, row.From, row.To, row.By, show.Entry(row.Since), stateOf(row))
	}
	return g
}

// stateOf summarizes an operator's state or result.
func stateOf(o *show.Operator) string {
	text := o.Result
	if o.StuckAt != 0 && o.Ended == 0 {
		text += ", stuck since " + show.Entry(o.StuckAt)
	}
	if o.Aborting {
		text += ", aborting"
	}
	switch {
	case o.WaitsFor != "":
		text += ", waits for " + o.WaitsFor
	case o.ReplacedBy != "":
		text += " by " + o.ReplacedBy
	case o.Reason != "" && o.Detail != "":
		text += ": " + o.Reason + ": " + o.Detail
	case o.Reason != "":
		text += ": " + o.Reason
	}
	return text
}

type operatorGet struct {
	Operator string `arg:"" help:"Id of the operator."`
}

// Run shows one operator.
func (c *operatorGet) Run(x *call.Call) error {
	id, err := call.Token("operator", c.Operator)
	if err != nil {
		return err
	}
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		o, err := api.Operator(ctx, id, x.Read())
		if err != nil {
			return err
		}
		row := show.OperatorRow(o)
		if x.AsJSON() {
			return x.JSON(row)
		}
		subject := [2]string{"dispatcher", fmt.Sprintf("%d (%s)", row.Dispatcher, row.Subject())}
		if row.Shard {
			subject = [2]string{"shard", row.Changefeed + "/" + row.Table}
		}
		pairs := [][2]string{
			{"id", row.ID},
			{"kind", row.Kind},
			subject,
			{"from", place(row.From, row.FromIncarnation)},
			{"to", place(row.To, row.ToIncarnation)},
			{"epoch", row.Epoch},
			{"requested by", row.By},
			{"admitted at", show.Entry(row.Since)},
			{"state", stateOf(&row)},
			{"due to a drop", strconv.FormatBool(row.Drop)},
			{"deadline", "log time " + show.Ago(int64(row.DeadlineMS))},
			{"ended at", show.Entry(row.Ended)},
		}
		return x.PrintFacts(append(pairs, partsOf(&row)...))
	})
}

// partsOf lists the inputs and outputs of a split or merge.
func partsOf(o *show.Operator) [][2]string {
	var pairs [][2]string
	for i, keys := range o.Spans {
		to := ""
		if i < len(o.Targets) && o.Targets[i] != "" {
			to = " to " + o.Targets[i]
		}
		pairs = append(pairs, [2]string{"child " + strconv.Itoa(i+1), keys + to})
	}
	prefix := "dispatcher "
	if o.Shard {
		prefix = "the shard with id "
	}
	for _, list := range []struct {
		name string
		ids  []uint64
	}{{"source", o.Sources}, {"created", o.Made}} {
		for _, id := range list.ids {
			pairs = append(pairs, [2]string{list.name, prefix + call.Number(id)})
		}
	}
	return pairs
}

func place(node, incarnation string) string {
	if node == "" {
		return ""
	}
	return node + ", incarnation " + incarnation
}

type operatorWait struct {
	Operator string        `arg:"" help:"Id of the operator."`
	For      time.Duration `default:"5m" help:"How long to wait."`
}

// Run waits for an operator.
func (c *operatorWait) Run(x *call.Call) error {
	id, err := call.Token("operator", c.Operator)
	if err != nil {
		return err
	}
	return WaitFor(x, id, c.For)
}

// WaitPoll bounds one long poll. Progress is printed between polls.
const WaitPoll = 2 * time.Second

// WaitFor waits for an operator to finish and prints progress on standard error. It keeps waiting while the cluster is
// unavailable.
func WaitFor(x *call.Call, id uint64, limit time.Duration) error {
	api, err := x.Connect()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(x.Context, limit)
	defer cancel()
	printed, last := "", show.Operator{ID: show.Token(id)}
	for ctx.Err() == nil {
		o, err := waitOnce(ctx, api, id)
		if o != nil {
			last = show.OperatorRow(o)
		}
		if err == nil {
			return printResult(x, &last)
		}
		switch e := call.Classify(err); {
		case ctx.Err() != nil, e.Reason == client.ReasonStillRunning:
			x.Progress(&printed, fmt.Sprintf("%s %s of %s: %s", last.Kind, last.ID, last.Target(), stateOf(&last)))
		case e.Class == client.NotProposed:
			x.Progress(&printed, "cluster unavailable: "+e.Error())
		default:
			return err
		}
	}
	if x.Err() != nil {
		return x.Err()
	}
	return waitTimeoutError(&last, limit)
}

func waitOnce(ctx context.Context, api *client.Client, id uint64) (*weirv1.Operator, error) {
	ctx, cancel := context.WithTimeout(ctx, WaitPoll)
	defer cancel()
	return api.WaitOperator(ctx, id)
}

func waitTimeoutError(o *show.Operator, limit time.Duration) error {
	err := call.Failed("operator %s has not ended after %s", o.ID, limit).Next("wait longer with --for, or cancel with: weir operator cancel %s", o.ID)
	if o.WaitsFor != "" {
		return err.Because("it waits for %s", o.WaitsFor)
	}
	return err
}

// printResult prints a finished operator. Any result but "done" is a failure.
func printResult(x *call.Call, o *show.Operator) error {
	err := x.JSONOrLine(o, "%s %s of %s has ended: %s", o.Kind, o.ID, o.Target(), stateOf(o))
	if err != nil || o.Result == "done" {
		return err
	}
	reason := cmp.Or(o.Reason, "OPERATOR_"+strings.ToUpper(o.Result))
	history := fmt.Sprintf("weir dispatcher history %d", o.Dispatcher)
	if o.Shard {
		history = "weir group history " + fsm.GroupArguments(o.Changefeed, o.Table)
	}
	return call.CommandError(client.Fault, reason, "operator %s did not succeed", o.ID).Next("check %s with: %s", o.Target(), history)
}
