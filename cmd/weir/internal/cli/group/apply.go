package group

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/cli/cluster"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/fsm"
)

// groupApply has no --request-id, because repeating it is harmless.
type groupApply struct {
	File   string `short:"f" required:"" placeholder:"FILE" help:"The group's definition in YAML or JSON, as weir group get --export prints it; - is standard input."`
	Drop   bool   `help:"Stop and remove the named shards that the file does not list."`
	DryRun bool   `help:"Show the difference, and change nothing."`
	Yes    bool   `help:"Do not ask before stopping live work. Scripts are never asked."`
}

// difference is what a definition changes, and the command's JSON output.
type difference struct {
	Group    string          `json:"group"`
	DryRun   bool            `json:"dry_run"`
	Changed  bool            `json:"changed"`
	Created  bool            `json:"created"`
	Settings []changedValue  `json:"settings"`
	Added    []string        `json:"added"`
	Dropped  []string        `json:"dropped"`
	Kept     []string        `json:"kept_unlisted"`
	KeptAll  uint64          `json:"kept_unlisted_count"`
	requests []proto.Message // those that make the changes, in order
}

// changedValue has an empty string for a default.
type changedValue struct {
	Name string `json:"name"`
	From string `json:"from"`
	To   string `json:"to"`
}

// Run makes a group match a file.
func (c *groupApply) Run(x *call.Call) error {
	raw, err := cluster.ReadInput(x, call.ExpandHome(c.File))
	if err != nil {
		return err
	}
	want, err := parseDefinition(c.File, raw)
	if err != nil {
		return err
	}
	if c.Drop && want.Count == 0 && want.Shards == nil {
		return call.Usage("--drop needs a list of shards, and the file has none").Next("to drop all shards, write: shards: []")
	}
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		diff, err := c.plan(ctx, x, api, want)
		if err != nil {
			return err
		}
		if c.DryRun || !diff.Changed {
			return diff.print(x)
		}
		drops := &weirv1.ChangeShardsRequest{Group: want.Name, Remove: diff.Dropped}
		return x.Confirmed(ctx, c.Yes || c.File == "-", drops, func(ctx context.Context) error {
			for i, req := range diff.requests {
				if err := diff.send(ctx, api, req); err != nil {
					return afterRequests(err, i, "group "+want.Name+" has a part of the definition")
				}
			}
			return diff.print(x)
		})
	})
}

// plan finds the difference, and checks each request in a dry run, so that a rejection normally comes before any change.
func (c *groupApply) plan(ctx context.Context, x *call.Call, api *client.Client, want *definition) (*difference, error) {
	diff := &difference{Group: want.Name, DryRun: c.DryRun, Settings: []changedValue{}}
	header := func() *weirv1.RequestHeader { return &weirv1.RequestHeader{By: x.Env.User} }
	found, err := weirv1.NewGroupsClient(api).GetGroup(ctx, &weirv1.GetGroupRequest{Name: want.Name, SettingsOnly: true})
	if client.Reason(err) == fsm.UnknownGroup.String() {
		diff.planCreation(want, header)
		return diff, x.Check(ctx, api, diff.requests[0])
	}
	if err != nil {
		return nil, err
	}
	if err := checkSameKind(found.GetGroup(), want); err != nil {
		return nil, err
	}
	diff.planSettings(definitionOf(found.GetGroup()), want, header)
	for _, req := range diff.requests {
		if err := x.Check(ctx, api, req); err != nil {
			return nil, err
		}
	}
	if want.Shards != nil {
		// With the index, a shard that is added while the user reads the question is not dropped.
		req := &weirv1.SetShardsRequest{
			Group: want.Name, Shards: want.shardNames(), AllowDrop: c.Drop, SeenIndex: found.GetHeader().GetIndex(), DryRun: true,
		}
		if err := diff.send(ctx, api, req); err != nil {
			return nil, err
		}
		if req.Header, req.DryRun = header(), false; len(diff.Added)+len(diff.Dropped) > 0 {
			diff.requests = append(diff.requests, req)
		}
	}
	diff.Changed = len(diff.requests) > 0
	return diff, nil
}

func checkSameKind(have *weirv1.Group, want *definition) error {
	switch {
	case have.GetStatus() == weirv1.GroupStatus_GROUP_STATUS_REMOVING:
		return call.RejectedBy(fsm.Verdict{Reason: fsm.GroupRemoving, Facts: fsm.Facts{Changefeed: want.Name}})
	case have.GetCount() > 0 && want.Count == 0:
		return call.CommandError(client.Rejected, fsm.GroupExists.String(), "group %s has a count, and the file has none", want.Name).
			Next("add the line: count: %d", have.GetCount())
	case have.GetCount() == 0 && want.Count > 0:
		return call.CommandError(client.Rejected, fsm.GroupExists.String(), "group %s has named shards, and the file has a count", want.Name).
			Next("remove the count, or choose another name")
	default:
		return nil
	}
}

func (d *difference) planCreation(want *definition, header func() *weirv1.RequestHeader) {
	d.Created, d.Changed, d.Added = true, true, want.shardNames()
	d.compare((&definition{}).size(), want.size())
	d.compare((&definition{}).rules(), want.rules())
	d.compare((&definition{}).interval(), want.interval())
	d.requests = append(d.requests, &weirv1.CreateGroupRequest{
		Header: header(), Name: want.Name, Count: want.Count, Shards: d.Added, Placement: want.placement(),
		MaxShardsPerWorker: want.MaxShardsPerWorker, Protected: want.Protected, MaxFailingShards: want.MaxFailingShards,
		CheckpointEveryMs: want.checkpointEveryMS(),
	})
	if want.AutoResize != nil {
		d.requests = append(d.requests, &weirv1.ResizeGroupRequest{Header: header(), Name: want.Name, AutoResize: want.AutoResize.message()})
	}
}

func (d *difference) planSettings(have, want *definition, header func() *weirv1.RequestHeader) {
	if fields := d.compare(have.rules(), want.rules()); len(fields) > 0 {
		d.requests = append(d.requests, &weirv1.UpdateGroupRequest{
			Header: header(), Name: want.Name, UpdateFields: fields, Placement: want.placement(),
			MaxShardsPerWorker: want.MaxShardsPerWorker, Protected: want.Protected, MaxFailingShards: want.MaxFailingShards,
		})
	}
	if want.CheckpointEvery != nil && len(d.compare(have.interval(), want.interval())) > 0 {
		d.requests = append(d.requests, &weirv1.UpdateGroupRequest{Header: header(), Name: want.Name, CheckpointEveryMs: want.checkpointEveryMS()})
	}
	if want.AutoResize != nil { // the load decides the count, which the file must not undo
		have.Count = want.Count
	}
	if len(d.compare(have.size(), want.size())) > 0 {
		resize := &weirv1.ResizeGroupRequest{Header: header(), Name: want.Name, AutoResize: want.AutoResize.message()}
		if want.AutoResize == nil {
			resize.Count = want.Count
		}
		d.requests = append(d.requests, resize)
	}
}

// compare records the settings that differ, and returns their names.
func (d *difference) compare(have, want [][2]string) (names []string) {
	for i, setting := range want {
		if have[i] != setting {
			names = append(names, setting[0])
			d.Settings = append(d.Settings, changedValue{Name: setting[0], From: have[i][1], To: setting[1]})
		}
	}
	return names
}

// rules lists the settings of an UpdateGroupRequest, under the names of its update_fields.
func (d *definition) rules() [][2]string {
	maxFailing := ""
	if d.MaxFailingShards != nil {
		maxFailing = strconv.FormatUint(uint64(*d.MaxFailingShards), 10)
	}
	return [][2]string{
		{"require", show.Labels(d.Require)},
		{"spread_by", d.SpreadBy},
		{"max_shards_per_worker", call.UnlessZero(uint64(d.MaxShardsPerWorker))},
		{"max_failing_shards", maxFailing},
		{"protected", call.DescribeIf(d.Protected, "true")},
	}
}

func (d *definition) interval() [][2]string {
	every := "0s"
	if d.CheckpointEvery != nil && *d.CheckpointEvery != 0 {
		every = time.Duration(*d.CheckpointEvery).String()
	}
	return [][2]string{{"checkpoint_every", every}}
}

// size lists the settings of a ResizeGroupRequest.
func (d *definition) size() [][2]string {
	auto := ""
	if a := d.AutoResize; a != nil {
		auto = fmt.Sprintf("min=%d,max=%d,split_load=%d,merge_load=%d", a.Min, a.Max, a.SplitLoad, a.MergeLoad)
	}
	return [][2]string{{"count", call.UnlessZero(uint64(d.Count))}, {"auto_resize", auto}}
}

func (d *definition) placement() *weirv1.PlacementRules {
	return &weirv1.PlacementRules{Require: d.Require, SpreadBy: d.SpreadBy}
}

func (a *autoResize) message() *weirv1.AutoResize {
	if a == nil {
		return nil
	}
	return &weirv1.AutoResize{MinCount: a.Min, MaxCount: a.Max, SplitLoad: a.SplitLoad, MergeLoad: a.MergeLoad}
}

// send sends one request, and keeps the shards that its response names.
func (d *difference) send(ctx context.Context, api *client.Client, req proto.Message) (err error) {
	switch r := req.(type) {
	case *weirv1.CreateGroupRequest:
		_, err = api.CreateGroup(ctx, r)
	case *weirv1.UpdateGroupRequest:
		_, err = api.UpdateGroup(ctx, r)
	case *weirv1.ResizeGroupRequest:
		_, err = api.ResizeGroup(ctx, r)
	case *weirv1.SetShardsRequest:
		var set *weirv1.SetShardsResponse
		set, err = weirv1.NewGroupsClient(api).SetShards(ctx, r)
		if !set.GetHeader().GetReplayed() { // the response to a retry has no names, so those of the dry run stay
			d.Added, d.Dropped, d.Kept, d.KeptAll = set.GetAdded(), set.GetDropped(), set.GetKeptUnlisted(), set.GetKeptUnlistedCount()
		}
	}
	return err
}

func (d *difference) print(x *call.Call) error {
	if x.AsJSON() {
		d.Added, d.Dropped, d.Kept = append([]string{}, d.Added...), append([]string{}, d.Dropped...), append([]string{}, d.Kept...)
		return x.JSON(d)
	}
	var lines []string
	for _, s := range d.Settings {
		lines = append(lines, fmt.Sprintf("~ %s: %s -> %s", s.Name, cmp.Or(s.From, "(default)"), cmp.Or(s.To, "(default)")))
	}
	for _, name := range d.Added {
		lines = append(lines, "+ shard "+name)
	}
	for _, name := range d.Dropped {
		lines = append(lines, "- shard "+name)
	}
	if d.KeptAll > 0 {
		lines = append(lines, fmt.Sprintf("keeping %s that the file does not list (%s); --drop removes such shards",
			call.Count(int(d.KeptAll), "shard"), call.Abbreviate(d.Kept, ", ")))
	}
	return x.PrintLines(append(lines, "group "+d.Group+" "+d.outcome()), "")
}

func (d *difference) outcome() string {
	verb := "updated"
	if d.Created {
		verb = "created"
	}
	switch {
	case !d.Changed:
		return "is unchanged"
	case d.DryRun:
		return "would be " + verb + "; nothing was changed"
	default:
		return "is " + verb
	}
}
