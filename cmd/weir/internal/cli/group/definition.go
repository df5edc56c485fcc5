package group

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/configfile"
)

// definition is the file that weir group apply reads, and weir group get --export prints. A setting that it omits has its default.
type definition struct {
	Name               string            `json:"name"                            yaml:"name"`
	Count              uint32            `json:"count,omitempty"                 yaml:"count,omitempty"`
	AutoResize         *autoResize       `json:"auto_resize,omitempty"           yaml:"auto_resize,omitempty"`
	Require            map[string]string `json:"require,omitempty"               yaml:"require,omitempty"`
	SpreadBy           string            `json:"spread_by,omitempty"             yaml:"spread_by,omitempty"`
	MaxShardsPerWorker uint32            `json:"max_shards_per_worker,omitempty" yaml:"max_shards_per_worker,omitempty"`
	MaxFailingShards   *uint32           `json:"max_failing_shards,omitempty"    yaml:"max_failing_shards,omitempty"`
	Protected          bool              `json:"protected,omitempty"             yaml:"protected,omitempty"`
	// CheckpointEvery is nil if the file leaves the interval as it is, since the workers may set it.
	CheckpointEvery *interval `json:"checkpoint_every,omitempty" yaml:"checkpoint_every,omitempty"`
	// Shards is nil if the file leaves them to a program.
	Shards *[]shardName `json:"shards,omitempty" yaml:"shards,omitempty"`
}

// interval is exported as text, such as 1m0s.
type interval time.Duration

// MarshalText implements [encoding.TextMarshaler].
func (i interval) MarshalText() ([]byte, error) { return []byte(time.Duration(i).String()), nil }

// checkpointEveryMS is the setting as a request has it.
func (d *definition) checkpointEveryMS() *uint64 {
	return intervalMS((*time.Duration)(d.CheckpointEvery))
}

type autoResize struct {
	Min       uint32 `json:"min"        yaml:"min"`
	Max       uint32 `json:"max"        yaml:"max"`
	SplitLoad uint32 `json:"split_load" yaml:"split_load"`
	MergeLoad uint32 `json:"merge_load" yaml:"merge_load"`
}

func (d *definition) check() error {
	switch {
	case d.Name == "":
		return call.Usage("the file names no group").Next("add the key name")
	case d.Count > 0 && d.Shards != nil:
		return call.Usage("the file has both count and shards").Next("keep one: a group has either a count or named shards")
	case d.Count == 0 && d.AutoResize != nil:
		return call.Usage("the file has auto_resize without count").Next("add the count with which the group begins")
	default:
		return nil
	}
}

// shardNames returns the distinct names, sorted.
func (d *definition) shardNames() (names []string) {
	if d.Shards == nil {
		return nil
	}
	for _, name := range *d.Shards {
		names = append(names, string(name))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// definitionOf returns a group's settings, without its shards.
func definitionOf(g *weirv1.Group) *definition {
	d := &definition{
		Name: g.GetName(), Count: g.GetCount(), Require: g.GetPlacement().GetRequire(), SpreadBy: g.GetPlacement().GetSpreadBy(),
		MaxShardsPerWorker: g.GetMaxShardsPerWorker(), MaxFailingShards: g.MaxFailingShards, Protected: g.GetProtected(),
	}
	if ms := g.GetCheckpointEveryMs(); ms != 0 {
		d.CheckpointEvery = new(interval(time.Duration(ms) * time.Millisecond))
	}
	if a := g.GetAutoResize(); a != nil {
		d.AutoResize = &autoResize{Min: a.GetMinCount(), Max: a.GetMaxCount(), SplitLoad: a.GetSplitLoad(), MergeLoad: a.GetMergeLoad()}
	}
	return d
}

// export prints a group's definition. The shards are sorted, so that two exports can be compared.
func export(ctx context.Context, x *call.Call, api *client.Client, g *weirv1.Group) error {
	d := definitionOf(g)
	if g.GetCount() == 0 {
		var names []string
		for shard, err := range api.Shards(ctx, &weirv1.ListShardsRequest{Read: x.Read(), Group: g.GetName(), PageSize: largestPage}) {
			if err != nil {
				return err
			}
			names = append(names, shard.GetName())
		}
		slices.Sort(names)
		d.Shards = &[]shardName{}
		for _, name := range slices.Compact(names) {
			*d.Shards = append(*d.Shards, shardName(name))
		}
	}
	var text strings.Builder
	var err error
	escape := configfile.EscapeYAML
	if x.AsJSON() {
		escape, err = configfile.EscapeJSON, call.PrintJSON(&text, d, "  ")
	} else {
		encoder := yaml.NewEncoder(&text)
		encoder.SetIndent(2)
		err = errors.Join(encoder.Encode(d), encoder.Close())
	}
	if err == nil {
		_, err = io.WriteString(x.Env.Stdout, escape(text.String()))
	}
	if err != nil {
		return fmt.Errorf("print the definition: %w", err)
	}
	return nil
}
