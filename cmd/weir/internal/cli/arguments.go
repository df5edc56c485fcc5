package cli

import (
	"slices"
	"strings"
)

// globalFlags are the flags of [Connection], with the number of arguments that each occupies.
var globalFlags = map[string]int{
	"--servers": 2, "--dir": 2, "--timeout": 2, "--output": 2, "-o": 2, "--stale": 1, "--tls-ca": 2, "--tls-cert": 2, "--tls-key": 2,
}

// commandDepth is the greatest number of words in a command's name.
const commandDepth = 2

// canonicalArgs moves global flags behind the command's name, and resolves the alias delete.
//
// The grammar can do neither. The flags cannot belong to its root, because weir dev gives --servers and --dir other meanings. An
// alias would become part of the command's path, and so change the fingerprints of requests.
func canonicalArgs(args []string) []string {
	var words, globals []string
	for len(args) > 0 && len(words) < commandDepth {
		if !strings.HasPrefix(args[0], "-") {
			words = append(words, args[0])
			args = args[1:]
			continue
		}
		n := globalFlagLength(args[0])
		if n == 0 || n > len(args) {
			break
		}
		globals = append(globals, args[:n]...)
		args = args[n:]
	}
	if len(words) == commandDepth && words[1] == "delete" && slices.Contains([]string{"changefeed", "group", "node"}, words[0]) {
		words[1] = "remove"
	}
	if len(words) > 0 && words[0] == "help" { // a shell alias may add them to every command
		globals = nil
	}
	return slices.Concat(words, globals, args)
}

// globalFlagLength returns the number of arguments of the global flag that begins with arg, or 0 for any other flag.
func globalFlagLength(arg string) int {
	name, _, hasValue := strings.Cut(arg, "=")
	if hasValue && globalFlags[name] > 0 || strings.HasPrefix(arg, "-o") && arg != "-o" {
		return 1
	}
	return globalFlags[name]
}
