package cli

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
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
func (c *completionCmd) Run(x *call) error {
	script := map[string]string{"bash": bashScript, "zsh": zshScript, "fish": fishScript}[c.Shell]
	_, err := io.WriteString(x.env.Stdout, script)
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

// cursor is the parser state of a partial command line.
type cursor struct {
	node       *kong.Node
	positional int
	flag       *kong.Flag // the flag that awaits a value, if any
	values     map[string]string
}

// complete prints completion candidates. If there are none, the shell falls back to file names.
func complete(ctx context.Context, env Env, words []string) int {
	if len(words) == 0 {
		return 1
	}
	earlier := canonicalArgs(rejoin(words[:len(words)-1]))
	if len(earlier) > 0 && earlier[0] == "help" {
		earlier = earlier[1:]
	}
	parser, err := newParser(&call{env: env}, earlier)
	if err != nil {
		return 1
	}
	current := strings.TrimPrefix(words[len(words)-1], "=")
	at := cursor{node: parser.Model.Node, values: map[string]string{}}
	for _, w := range earlier {
		at.take(w)
	}
	for _, candidate := range at.candidates(ctx, env, current) {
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

func (c *cursor) take(word string) {
	if c.flag != nil {
		c.values[c.flag.Name], c.flag = word, nil
		return
	}
	if name, value, given := strings.Cut(word, "="); strings.HasPrefix(word, "-") {
		if f := c.find(name); f != nil && !f.IsBool() {
			if given {
				c.values[f.Name] = value
			} else {
				c.flag = f
			}
		}
		return
	}
	for _, child := range c.node.Children {
		if child.Name == word {
			c.node, c.positional = child, 0
			return
		}
	}
	if c.positional < len(c.node.Positional) {
		p := c.node.Positional[c.positional]
		c.values[p.Name] = word
		if p.IsCumulative() {
			return
		}
	}
	c.positional++
}

func (c *cursor) find(word string) *kong.Flag {
	for _, group := range c.node.AllFlags(true) {
		for _, f := range group {
			if "--"+f.Name == word || (f.Short != 0 && "-"+string(f.Short) == word) {
				return f
			}
		}
	}
	return nil
}

func (c *cursor) candidates(ctx context.Context, env Env, current string) []string {
	if c.flag != nil {
		if c.flag.Enum != "" {
			return c.flag.EnumSlice()
		}
		return c.names(ctx, env, c.flag.Name, current)
	}
	var all []string
	if strings.HasPrefix(current, "-") {
		for _, group := range c.node.AllFlags(true) {
			for _, f := range group {
				all = append(all, "--"+f.Name)
			}
		}
		return all
	}
	for _, child := range c.node.Children {
		if !child.Hidden {
			all = append(all, child.Name)
		}
	}
	if c.positional < len(c.node.Positional) {
		p := c.node.Positional[c.positional]
		if p.Enum != "" {
			return p.EnumSlice()
		}
		name := p.Name
		if name == "name" && c.node.Parent != nil && c.node.Name != "create" {
			name = c.node.Parent.Name // the name in "changefeed get NAME" is a changefeed's
		}
		return append(all, c.names(ctx, env, name, current)...)
	}
	return all
}

// names fetches the candidate values of an argument from the cluster.
func (c *cursor) names(ctx context.Context, env Env, kind, current string) []string {
	switch kind {
	case "changefeed", "group", "shard", "node", "to", "from", "dispatcher", "operator":
	default:
		return nil
	}
	flags := &Connection{Dir: orElse(c.values["dir"], env.Getenv("WEIR_DIR")), Timeout: completeTimeout}
	if servers := orElse(c.values["servers"], env.Getenv("WEIR_SERVERS")); servers != "" {
		flags.Servers = strings.Split(servers, ",")
	}
	flags.TLSFlags = TLSFlags{
		TLSCA:   orElse(c.values["tls-ca"], env.Getenv("WEIR_TLS_CA")),
		TLSCert: orElse(c.values["tls-cert"], env.Getenv("WEIR_TLS_CERT")),
		TLSKey:  orElse(c.values["tls-key"], env.Getenv("WEIR_TLS_KEY")),
	}
	x := &call{Context: ctx, env: env, flags: flags}
	var found []string
	err := x.withClient(func(ctx context.Context, api *client.Client) (err error) {
		switch group, _, qualified := strings.Cut(current, "/"); {
		case kind == "shard":
			found, err = shardNames(ctx, api, c.values["group"], "")
		case kind == "dispatcher" && qualified:
			found, err = shardNames(ctx, api, group, group+"/")
		default:
			found, err = namesOf(ctx, api, kind)
		}
		return err
	})
	if x.api != nil {
		x.api.Close()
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
		for _, f := range all {
			names = append(names, f.GetName())
		}
		return names, err
	case "group":
		all, err := api.Groups(ctx, read)
		for _, g := range all {
			names = append(names, g.GetName())
		}
		return names, err
	case "dispatcher":
		all, _, err := collect(api.Dispatchers(ctx, &weirv1.ListDispatchersRequest{Read: read}), maxCompletions)
		for _, d := range all {
			names = append(names, number(d.GetId()))
		}
		return names, err
	case "operator":
		running := &weirv1.ListOperatorsRequest{Read: read, State: weirv1.OperatorState_OPERATOR_STATE_RUNNING}
		all, _, err := collect(api.Operators(ctx, running), maxCompletions)
		for _, o := range all {
			names = append(names, show.Token(o.GetId()))
		}
		return names, err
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
	all, _, err := collect(api.Shards(ctx, &weirv1.ListShardsRequest{Read: read, Group: group}), maxCompletions)
	for _, s := range all {
		if shellword.Quote(s.GetName()) == s.GetName() {
			names = append(names, prefix+s.GetName())
		}
	}
	return names, err
}
