package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/labels"
	"github.com/weir-project/weir/internal/base/shellword"
)

// ParseLabels reads the values of a flag that takes KEY=VALUE,... An empty value stands for no labels.
func ParseLabels(flag string, values []string) (map[string]string, error) {
	pairs := strings.FieldsFunc(strings.Join(values, ","), func(r rune) bool { return r == ',' })
	parsed, err := fsm.ParseLabels(pairs...)
	if err != nil { // the state machine stores this text, so it is one line
		return nil, call.Usage("%s: %v", flag, err)
	}
	return labels.ToMap(parsed), nil
}

// ParseWeight returns 0 if the flag was not given.
func ParseWeight(weight *uint32) (uint32, error) {
	switch {
	case weight == nil:
		return 0, nil
	case *weight == 0 || *weight > fsm.MaxWeight:
		return 0, call.Usage("--weight %d is invalid", *weight).
			Next("use 1 to %d; to keep work off a node, drain it", fsm.MaxWeight)
	default:
		return *weight, nil
	}
}

type nodeSet struct {
	call.Mutation

	Name        string   `arg:"" help:"Name of the node."`
	Label       []string `placeholder:"KEY=VALUE" help:"Add or replace a label; repeat it, or separate with commas."`
	RemoveLabel []string `placeholder:"KEY" help:"Remove a label; repeat it, or separate with commas."`
	Weight      *uint32  `placeholder:"N" help:"Capacity relative to the other nodes, 1 to 10000. A new node has 100."`
}

// Run changes a node's labels and weight.
func (c *nodeSet) Run(x *call.Call) error {
	req := &weirv1.ConfigureNodeRequest{Name: c.Name, RemoveLabels: c.RemoveLabel}
	var err error
	req.SetLabels, err = ParseLabels("--label", c.Label)
	if err != nil {
		return err
	}
	req.Weight, err = ParseWeight(c.Weight)
	if err != nil {
		return err
	}
	if len(req.GetSetLabels())+len(c.RemoveLabel) == 0 && c.Weight == nil {
		return call.Usage("nothing to set").Next("use --label, --remove-label or --weight")
	}
	return x.Send(c.Mutation, weirv1.NewSchedulingClient(x).ConfigureNode, req, func(_ context.Context, r *weirv1.ConfigureNodeResponse) error {
		return x.PrintDone(r.GetHeader(), call.Done{Node: c.Name}, "node %s is updated; see its settings with: weir node get %s",
			c.Name, shellword.Quote(c.Name))
	})
}

// PlacementFlags holds the placement rules of a changefeed or a group.
type PlacementFlags struct {
	Require  []string `sep:"none" placeholder:"KEY=VALUE" help:"Run only on workers with this label; repeat it, or separate with commas. An update replaces all required labels, and an empty value removes them."`
	SpreadBy *string  `placeholder:"KEY" help:"Spread the work over the values of this label, such as zone. In an update, an empty value ends that."`
}

// Given reports whether any of the flags is set.
func (p *PlacementFlags) Given() bool { return len(p.Require) > 0 || p.SpreadBy != nil }

// Rules returns the rules that the flags give, and the names of those fields.
func (p *PlacementFlags) Rules() (rules *weirv1.PlacementRules, fields []string, err error) {
	rules = &weirv1.PlacementRules{}
	if p.SpreadBy != nil {
		rules.SpreadBy, fields = *p.SpreadBy, append(fields, "spread_by")
	}
	if key := rules.GetSpreadBy(); key != "" {
		if err := fsm.CheckLabelKey(key); err != nil {
			return nil, nil, call.Usage("--spread-by: %v", err)
		}
	}
	if len(p.Require) > 0 {
		fields = append(fields, "require")
		rules.Require, err = ParseLabels("--require", p.Require)
	}
	return rules, fields, err
}

// AddTo gives a new changefeed its rules.
func (p *PlacementFlags) AddTo(req *weirv1.CreateChangefeedRequest) error {
	rules, _, err := p.Rules()
	if proto.Size(rules) > 0 {
		req.Placement = rules
	}
	return err
}

// UpdateRules is changefeed update for the placement rules, which needs no pause.
func (p *PlacementFlags) UpdateRules(x *call.Call, m call.Mutation, name string) error {
	rules, fields, err := p.Rules()
	if err != nil {
		return err
	}
	req := &weirv1.SetPlacementRulesRequest{Changefeed: name, Rules: rules, UpdateFields: fields}
	return x.Send(m, weirv1.NewSchedulingClient(x).SetPlacementRules, req, func(ctx context.Context, r *weirv1.SetPlacementRulesResponse) error {
		return x.PrintDone(r.GetHeader(), call.Done{Changefeed: name, Warnings: WarnUnmatched(ctx, x, "", req.GetRules())},
			"the placement rules of changefeed %s are updated; the scheduler moves its dispatchers where necessary", name)
	})
}

// WarnUnmatched warns of required labels that no available node has, which is most likely a misspelling. It is best effort: the
// command has succeeded either way. group is empty for a changefeed.
func WarnUnmatched(ctx context.Context, x *call.Call, group string, rules *weirv1.PlacementRules) []call.ProblemRow {
	required, _ := labels.FromMap(rules.GetRequire())
	if required == "" || x.Sent.Decided() {
		return nil
	}
	nodes, err := x.API.ListNodes(ctx, &weirv1.ListNodesRequest{Group: group})
	matches := func(n *weirv1.Node) bool {
		have, _ := labels.FromMap(n.GetLabels())
		return n.GetStatus() == weirv1.NodeStatus_NODE_STATUS_LIVE && n.GetDrain() == nil && have.Includes(required)
	}
	if err != nil || slices.ContainsFunc(nodes, matches) {
		return nil
	}
	warning := call.Warning(fsm.LabelsMissing.String(), fmt.Sprintf("no worker has the labels %s, so no shard can be placed", required),
		"start a worker with those labels")
	if group == "" {
		warning.Detail = fmt.Sprintf("no node that takes work has the labels %s, so no dispatcher can be placed", required)
		warning.Remedy = "start such a node, or label one with: weir node set NODE --label " + string(required)
	}
	return x.Warn([]*weirv1.Problem{warning})
}

// PlacementFacts lists a changefeed's placement rules, if it has any.
func PlacementFacts(f *show.Changefeed) [][2]string {
	return call.PresentFacts([2]string{"requires", show.Labels(f.Require)}, [2]string{"spread by", f.SpreadBy})
}
