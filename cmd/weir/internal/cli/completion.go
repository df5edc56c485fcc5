package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/alecthomas/kong"
	kongcompletion "github.com/jotaen/kong-completion"
	"github.com/posener/complete"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/cmd/weir/internal/terminal"
	"github.com/weir-project/weir/internal/base/shellword"
)

// completeWord is the hidden command that completion scripts call. weir __complete WORD... prints the candidates for the
// last word, one per line.
const completeWord = "__complete"

// completeTimeout bounds the lookup of names, so that the shell does not hang on a tab.
const completeTimeout = time.Second

// maxCompletions limits the number of dispatcher and operator ids offered.
const maxCompletions = 200

type completionCmd struct {
	Shell string `arg:"" enum:"bash,zsh,fish" help:"The shell: bash, zsh or fish."`
}

// Run prints the script.
func (c *completionCmd) Run(x *call.Call) error {
	script := map[string]string{"bash": bashScript, "zsh": zshScript, "fish": fishScript}[c.Shell]
	_, err := io.WriteString(x.Env.Stdout, script)
	return err
}

const bashScript = `# bash completion for weir; load it with: source <(weir completion bash)
_weir() {
	local line
	COMPREPLY=()
	while IFS= read -r line; do
		COMPREPLY+=("$line")
	done < <(weir __complete "${COMP_WORDS[@]:1:COMP_CWORD}" 2>/dev/null)
}
complete -o default -F _weir weir
`

const zshScript = `#compdef weir
# zsh completion for weir; load it with: source <(weir completion zsh)
_weir() {
	local -a found
	found=("${(@f)$(weir __complete "${(@)words[2,CURRENT]}" 2>/dev/null)}")
	if [[ -n "${found[*]}" ]]; then
		compadd -a found
	else
		_files
	fi
}
# Installed in $fpath, this file runs as the function itself.
if [[ "${funcstack[1]}" = _weir ]]; then _weir "$@"; else compdef _weir weir; fi
`

const fishScript = `# fish completion for weir; load it with: weir completion fish | source
function __weir_complete
	set -l words (commandline -opc) (commandline -ct)
	weir __complete $words[2..-1] 2>/dev/null
end
complete -c weir -a '(__weir_complete)'
`

// completion is one request for candidates.
type completion struct {
	env call.Env
	// values has the flags and arguments that precede the word, by name.
	values map[string]any
}

// printCompletions prints the candidates for the last word. If there are none, the shell falls back to file names.
func printCompletions(ctx context.Context, env call.Env, words []string) int {
	if len(words) == 0 {
		return 1
	}
	current := strings.TrimPrefix(words[len(words)-1], "=")
	earlier := canonicalArgs(rejoin(words[:len(words)-1]))
	if len(earlier) > 0 && earlier[0] == "help" {
		earlier = earlier[1:]
	}
	parser, err := newParser(&call.Call{Env: env}, earlier)
	if err != nil {
		return 1
	}
	grammar, err := kongcompletion.Command(parser)
	if err != nil {
		return 1
	}
	completion{env: env, values: valuesOf(parser, earlier)}.addNames(ctx, parser.Model.Node, grammar)
	args := complete.Args{All: append(slices.Clone(earlier), current), Completed: earlier, Last: current}
	if len(earlier) > 0 {
		args.LastCompleted = earlier[len(earlier)-1]
	}
	for _, candidate := range slices.Sorted(slices.Values(grammar.Predict(args))) {
		// The shell lists candidates verbatim, and an escaped one would name something else.
		if strings.HasPrefix(candidate, current) && terminal.Escape(candidate) == candidate {
			_, _ = fmt.Fprintln(env.Stdout, candidate)
		}
	}
	return 0
}

// rejoin undoes bash's word breaks, which turn --servers=h:1 into five words. A flag and its value stay separate.
func rejoin(words []string) (joined []string) {
	afterBreak := false
	for _, w := range words {
		isBreak := w != "" && strings.Trim(w, ":=@") == ""
		switch last := len(joined) - 1; {
		case last < 0 || !isBreak && !afterBreak:
			joined = append(joined, w)
		case w == "=" && strings.HasPrefix(joined[last], "-"):
		default:
			joined[last] += w
			afterBreak = isBreak
		}
	}
	return joined
}

// valuesOf returns the flags and arguments of a command line, up to its first mistake.
func valuesOf(parser *kong.Kong, words []string) map[string]any {
	line, err := kong.Trace(parser, words)
	if err != nil {
		return nil
	}
	values := call.FlagsGiven(line)
	for _, step := range line.Path {
		if step.Positional != nil {
			values[step.Positional.Name] = line.Value(step).Interface()
		}
	}
	return values
}

// clusterObjects are the names of the flags and arguments whose values the cluster knows.
var clusterObjects = []string{"changefeed", "group", "shard", "node", "to", "from", "dispatcher", "operator"}

// addNames makes a command and its subcommands offer the names of the cluster's objects.
func (c completion) addNames(ctx context.Context, node *kong.Node, command complete.Command) {
	lookUp := func(kind string) complete.PredictFunc {
		return func(args complete.Args) []string { return c.names(ctx, kind, args.Last) }
	}
	for _, f := range node.Flags {
		if f.Enum == "" && slices.Contains(clusterObjects, f.Name) {
			command.GlobalFlags["--"+f.Name] = lookUp(f.Name)
		}
	}
	for i, p := range node.Positional {
		kind := p.Name
		if kind == "name" && node.Name != "create" {
			kind = node.Parent.Name // the name in "changefeed get NAME" is a changefeed's
		}
		if slices.Contains(clusterObjects, kind) {
			command.Args.(*kongcompletion.PositionalPredictor).Predictors[i] = lookUp(kind)
		}
	}
	for _, child := range node.Children {
		if subcommand, visible := command.Sub[child.Name]; visible {
			c.addNames(ctx, child, subcommand)
		}
	}
}

// names fetches the candidate values of an argument from the cluster.
func (c completion) names(ctx context.Context, kind, current string) []string {
	if strings.HasPrefix(current, "-") {
		return nil
	}
	value := func(name, variable string) string {
		text, _ := c.values[name].(string)
		return cmp.Or(text, c.env.Getenv(variable))
	}
	flags := &call.Connection{Dir: value("dir", "WEIR_DIR"), Timeout: completeTimeout}
	flags.TLSFlags = call.TLSFlags{TLSCA: value("tls-ca", "WEIR_TLS_CA"), TLSCert: value("tls-cert", "WEIR_TLS_CERT"), TLSKey: value("tls-key", "WEIR_TLS_KEY")}
	flags.Servers, _ = c.values["servers"].([]string)
	if servers := c.env.Getenv("WEIR_SERVERS"); flags.Servers == nil && servers != "" {
		flags.Servers = strings.Split(servers, ",")
	}
	x := &call.Call{Context: ctx, Env: c.env, Flags: flags}
	var found []string
	err := x.WithClient(func(ctx context.Context, api *client.Client) (err error) {
		switch group, _, qualified := strings.Cut(current, "/"); {
		case kind == "shard":
			found, err = shardNames(ctx, api, fmt.Sprint(c.values["group"]), "")
		case kind == "dispatcher" && qualified:
			found, err = shardNames(ctx, api, group, group+"/")
		default:
			found, err = namesOf(ctx, api, kind)
		}
		return err
	})
	if x.API != nil {
		x.API.Close()
	}
	if err != nil {
		return nil
	}
	return found
}

func namesOf(ctx context.Context, api *client.Client, kind string) (names []string, err error) {
	read := &weirv1.ReadOptions{Consistency: weirv1.Consistency_CONSISTENCY_STALE}
	switch kind {
	case "changefeed":
		all, err := api.Changefeeds(ctx, read)
		return show.Rows(all, (*weirv1.Changefeed).GetName), err
	case "group":
		all, err := api.Groups(ctx, read)
		return show.Rows(all, (*weirv1.Group).GetName), err
	case "dispatcher":
		all, _, err := call.Collect(api.Dispatchers(ctx, &weirv1.ListDispatchersRequest{Read: read}), maxCompletions)
		return show.Rows(all, func(d *weirv1.Dispatcher) string { return call.Number(d.GetId()) }), err
	case "operator":
		running := &weirv1.ListOperatorsRequest{Read: read, State: weirv1.OperatorState_OPERATOR_STATE_RUNNING}
		all, _, err := call.Collect(api.Operators(ctx, running), maxCompletions)
		return show.Rows(all, func(o *weirv1.Operator) string { return show.Token(o.GetId()) }), err
	default:
		all, err := api.ListNodes(ctx, &weirv1.ListNodesRequest{Read: read, IncludeGroups: true})
		for _, n := range all {
			if n.GetGroup() == "" || shellword.Quote(n.GetName()) == n.GetName() { // see shardNames
				names = append(names, n.GetName())
			}
		}
		return names, err
	}
}

// shardNames offers the first shards of a group. Bash inserts a candidate unquoted, so names that need quoting are left out.
func shardNames(ctx context.Context, api *client.Client, group, prefix string) (names []string, err error) {
	read := &weirv1.ReadOptions{Consistency: weirv1.Consistency_CONSISTENCY_STALE}
	all, _, err := call.Collect(api.Shards(ctx, &weirv1.ListShardsRequest{Read: read, Group: group}), maxCompletions)
	for _, s := range all {
		if shellword.Quote(s.GetName()) == s.GetName() {
			names = append(names, prefix+s.GetName())
		}
	}
	return names, err
}
