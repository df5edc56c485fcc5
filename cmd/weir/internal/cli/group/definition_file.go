package group

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/configfile"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
)

// parseDefinition reads a file, whose name is for errors.
func parseDefinition(name string, raw []byte) (*definition, error) {
	var d definition
	err := configfile.Parse(name, raw, func(root *yaml.Node) error { return readFields(configfile.Field{Node: root}, d.read) })
	if err != nil {
		m := advice.Of(err)
		return nil, call.Usage("the file is no definition of a group").Because("%s", m.Problem()).Next("%s", cmp.Or(m.NextStep, "correct that line"))
	}
	return &d, d.check()
}

func readFields(mapping configfile.Field, read func(configfile.Field) error) error {
	fields, err := mapping.Fields()
	if err != nil {
		return err
	}
	for _, f := range fields {
		if err := read(f); err != nil {
			return err
		}
	}
	return nil
}

var definitionKeys = []string{
	"name", "count", "auto_resize", "require", "spread_by", "max_shards_per_worker", "max_failing_shards", "protected", "checkpoint_every", "shards",
}

func (d *definition) read(f configfile.Field) (err error) {
	if configfile.IsNull(f.Node) && slices.Contains(definitionKeys, f.Name) { // as if it were omitted
		return nil
	}
	switch f.Name {
	case "name":
		d.Name, err = groupName(f)
	case "count":
		d.Count, err = f.Number()
	case "auto_resize":
		d.AutoResize = &autoResize{}
		err = readFields(f, d.AutoResize.read)
	case "require":
		d.Require = map[string]string{}
		err = readFields(f, func(label configfile.Field) (err error) {
			d.Require[label.Name], err = label.Text()
			return err
		})
	case "spread_by":
		d.SpreadBy, err = f.Text()
	case "max_shards_per_worker":
		d.MaxShardsPerWorker, err = f.Number()
	case "max_failing_shards":
		d.MaxFailingShards = new(uint32)
		*d.MaxFailingShards, err = f.Number()
	case "protected":
		d.Protected, err = f.Bool()
	case "checkpoint_every":
		d.CheckpointEvery, err = checkpointInterval(f)
	case "shards":
		err = d.readShards(f)
	default:
		err = unknownKey(f, definitionKeys...)
	}
	return err
}

func checkpointInterval(f configfile.Field) (*interval, error) {
	text, err := f.Text()
	if err != nil {
		return nil, err
	}
	every, err := time.ParseDuration(text)
	if isInRange := every >= fsm.MinCheckpointEveryMS*time.Millisecond && every <= fsm.MaxCheckpointEveryMS*time.Millisecond; err != nil || (every != 0 && !isInRange) {
		return nil, configfile.ErrorAt(f.Line, "%s is %q", f.Name, text).Next("use a duration from 1s to 24h, such as 30s, or 0 for none")
	}
	return new(interval(every.Truncate(time.Millisecond))), nil
}

func groupName(f configfile.Field) (string, error) {
	name, err := f.Text()
	if err != nil {
		return "", err
	}
	if err := fsm.CheckGroupName(name); err != nil {
		return "", configfile.ErrorAt(f.Line, "group %q: %v", name, err)
	}
	return name, nil
}

func (a *autoResize) read(f configfile.Field) (err error) {
	number := map[string]*uint32{"min": &a.Min, "max": &a.Max, "split_load": &a.SplitLoad, "merge_load": &a.MergeLoad}[f.Name]
	if number == nil {
		return unknownKey(f, "min", "max", "split_load", "merge_load")
	}
	*number, err = f.Number()
	return err
}

func (d *definition) readShards(f configfile.Field) error {
	items, err := f.Items()
	if err != nil {
		return err
	}
	names := make([]shardName, len(items))
	for i, item := range items {
		name, err := item.Text()
		if err != nil {
			return err
		}
		if err := fsm.CheckShardName(name); err != nil {
			return configfile.ErrorAt(item.Line, "%v", err)
		}
		if item.Node.Style == 0 && looksLikeSeveral(name, f.Node.Style&yaml.FlowStyle != 0) {
			return configfile.ErrorAt(item.Line, "%q looks like a part of a list, but would be one name", name).
				Next("correct the list, or put the name in quotes")
		}
		names[i] = shardName(name)
	}
	d.Shards = &names
	return nil
}

// looksLikeSeveral reports whether an unquoted name has the separator of the other kind of list, or may lack that of its own.
func looksLikeSeveral(name string, inBrackets bool) bool {
	return strings.ContainsAny(name, ",，、;") || (inBrackets && strings.ContainsAny(name, " \t"))
}

func unknownKey(f configfile.Field, known ...string) error {
	return configfile.ErrorAt(f.Line, "the key %s is unknown", f.Name).Next("use the keys %s", strings.Join(known, ", "))
}

// shardName is exported in the form that parseDefinition reads back.
type shardName string

// MarshalYAML implements [yaml.Marshaler].
func (n shardName) MarshalYAML() (any, error) {
	name := string(n)
	if configfile.NeedsQuotes(name) || looksLikeSeveral(name, false) {
		return &yaml.Node{Kind: yaml.ScalarNode, Style: yaml.DoubleQuotedStyle, Value: name}, nil
	}
	return name, nil
}
