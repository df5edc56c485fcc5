package fsm

import (
	"fmt"
	"strconv"
	"strings"
)

// The state stores a shard as a dispatcher, a worker as a node and a token as an epoch. The owner of a group knows only the first word of
// each pair, so text for people chooses its words here.

// IsWorker reports whether the name is that of a group's worker.
func (n NodeName) IsWorker() bool { return strings.Contains(string(n), "/") }

// Noun returns "worker" for the name of a group's worker, and otherwise "node".
func (n NodeName) Noun() string {
	if n.IsWorker() {
		return "worker"
	}
	return "node"
}

// Describe returns the name after its noun, or "" for the empty name.
func (n NodeName) Describe() string { return prefixed(n.Noun()+" ", string(n)) }

// DescribeEpoch names an epoch of a placement on the node. A worker knows it as a token, which is one integer.
func (n NodeName) DescribeEpoch(epoch Epoch) string {
	if n.IsWorker() {
		return "token " + strconv.FormatUint(uint64(epoch), 10)
	}
	return "epoch " + epoch.String()
}

// describeIncarnation leaves out a worker's incarnation, which no command for groups shows or takes.
func describeIncarnation(n NodeName, inc Incarnation) string {
	if n.IsWorker() {
		return n.Describe()
	}
	return fmt.Sprintf("node %s, incarnation %s,", n, inc)
}

// DescribeDispatcher returns "shard NAME of group GROUP" for a shard, and otherwise "dispatcher ID".
func (d *data) DescribeDispatcher(id DispatcherID) string {
	if shard, ok := d.ShardOf(id); ok {
		return shard.String()
	}
	return fmt.Sprintf("dispatcher %d", id)
}

// ExplainVerdict is [Verdict.Explain], but names a shard where the verdict has only the id of its dispatcher.
func (d *data) ExplainVerdict(v Verdict) (summary, cause, nextStep string) {
	shard, isShard := d.ShardOf(v.Facts.Dispatcher)
	if format := shardSentences()[v.Reason]; isShard && format != nil && !v.External() {
		e := format(v.Facts, shard.String(), GroupArguments(shard.Group, shard.Name))
		return e.summary, e.cause, e.nextStep
	}
	return v.Explain()
}

// quoteArgument makes a shard's name one word of a shell command.
func quoteArgument(name string) string {
	option := strings.HasPrefix(name, "-")
	if name != "" && !option && strings.Trim(name, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-./:") == "" {
		return name
	}
	quoted := "'" + strings.ReplaceAll(name, "'", `'\''`) + "'"
	if option {
		return "-- " + quoted
	}
	return quoted
}

// GroupArguments returns the arguments with which a weir group command names a shard, or a worker without its prefix.
func GroupArguments(group, name string) string { return group + " " + quoteArgument(name) }

// shardSentences get the description of the shard, and its arguments for a command.
func shardSentences() map[Reason]func(f Facts, shard, arguments string) explanation {
	owner := func(f Facts) string { return f.Node.Describe() + " with " + f.Node.DescribeEpoch(f.Epoch) }
	return map[Reason]func(Facts, string, string) explanation{
		EpochMismatch: func(f Facts, shard, arguments string) explanation {
			if f.Epoch == 0 {
				return says("%s has no owner, so the expected token is stale", shard).next("see why with: weir group explain %s", arguments)
			}
			return says("%s does not have the expected token", shard).because("it runs on %s", owner(f)).next("retry with that token")
		},
		OperatorExists: func(f Facts, shard, _ string) explanation {
			e := says("%s %s already holds %s", f.OperatorKind, f.Operator, shard)
			if f.OperatorKind == OpAdd || f.OperatorKind == OpMove {
				e = says("%s %s%s already holds %s", f.OperatorKind, f.Operator, prefixed(" to ", f.Node.Describe()), shard)
			}
			return e.next("wait for it with: weir operator wait %s", f.Operator)
		},
		AlreadyOwned: func(f Facts, shard, _ string) explanation {
			return says("%s runs on %s", shard, owner(f)).next("move it from that worker")
		},
		NotOwner: func(f Facts, shard, _ string) explanation {
			if f.Node == "" {
				return says("no worker owns %s", shard).next("move it without naming an origin")
			}
			return says("%s is not on the given origin", shard).because("it runs on %s", owner(f)).next("move it from that worker")
		},
		SameNode: func(f Facts, shard, _ string) explanation {
			return says("%s runs on %s already", shard, f.Node.Describe()).next("choose another worker")
		},
		NotRunning: func(_ Facts, shard, arguments string) explanation {
			return says("%s is not running, so it cannot be split", shard).next("see why with: weir group explain %s", arguments)
		},
		DispatcherPinned: func(f Facts, shard, arguments string) explanation {
			if f.OperatorKind == OpMerge {
				return says("%s is pinned to %s, and a shard that it would merge with is not", shard, f.Node.Describe()).
					next("run: weir group unpin %s", arguments)
			}
			return says("%s is pinned to %s", shard, f.Node.Describe()).next("pin it to the new worker, or run: weir group unpin %s", arguments)
		},
	}
}

// EndDrainCommand returns the command that ends the node's drain.
func (n NodeName) EndDrainCommand() string {
	if group, worker, ok := strings.Cut(string(n), "/"); ok {
		return "weir group drain --cancel " + GroupArguments(group, worker)
	}
	return "weir node clear " + quoteArgument(string(n))
}

// DescribeReshard says what a split or a merge of shards replaces, and by what. It does not need those shards to exist any more.
func (o *Operator) DescribeReshard() string {
	old, heirs := "shard "+o.Table, "shard "+decimal(o.Children[0].Number)
	if len(o.Sources) > 1 {
		old += fmt.Sprintf(" and %d more", len(o.Sources)-1)
	}
	if len(o.Children) > 1 {
		heirs = fmt.Sprintf("%d shards", len(o.Children))
	}
	return fmt.Sprintf("%s of group %s into %s with a count of %d", old, o.Changefeed, heirs, o.Count)
}
