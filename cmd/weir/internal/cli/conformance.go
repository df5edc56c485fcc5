package cli

import (
	"errors"
	"os"
	"strings"

	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/cli/cluster"
	"github.com/weir-project/weir/shards/conformance"
)

type conformanceCmd struct {
	cluster.Offline

	Command  []string `arg:"" help:"The worker and its arguments, after --."`
	Features []string `placeholder:"FEATURE" help:"Also check these features: protocol, timing, servers, tls, fleet, exits, handlers, lag, settings, probes, warm-up, failsafe, barriers, transactions, router, or all."`
	Only     []string `placeholder:"CHECK" help:"Run only these checks; repeat it, or separate with commas."`
	Parallel int      `default:"6" placeholder:"N" help:"How many checks run at once, each with its own copy of the worker. Default: 6."`
}

// Help describes the worker that the test needs.
func (*conformanceCmd) Help() string {
	return `Each check starts the command, and plays the cluster at the address in WEIR_SERVERS. The worker must join the group ` +
		conformance.Group + `, preferably with a lease of 2 s. Its handler prints "start SHARD TOKEN" once. Then it checks the lease and ` +
		`prints "write SHARD TOKEN" about every 20 ms, without buffering. The manual's page "Conformance test" says what each feature adds.`
}

// Run fails unless the worker passes every check.
func (c *conformanceCmd) Run(x *call.Call) (err error) {
	x.Flags = &call.Connection{Output: c.Output}
	config := conformance.Config{Command: c.Command, Env: os.Environ(), Features: c.Features, Only: c.Only, Parallel: c.Parallel}
	if err := config.Validate(); err != nil {
		return call.Usage("%v", err)
	}
	var results []conformance.Result
	failed := 0
	conformance.Run(x, config, func(r conformance.Result) {
		results = append(results, r)
		if r.Problem != "" {
			failed++
		}
		if !x.AsJSON() {
			err = errors.Join(err, printCheck(x, &r))
		}
	})
	if x.AsJSON() {
		err = x.JSON(map[string]any{"checks": results})
	} else {
		err = errors.Join(err, x.PrintLine("%d of %d checks passed", len(results)-failed, len(results)))
	}
	if err == nil && failed > 0 {
		return call.ExitedError{Code: 1}
	}
	return err
}

func printCheck(x *call.Call, r *conformance.Result) error {
	if r.Problem == "" {
		return x.PrintLine("ok    %-16s %s", r.Name, r.Rule)
	}
	err := x.PrintLine("FAIL  %-16s %s\n      %s", r.Name, r.Rule, r.Problem)
	for line := range strings.Lines(r.Output) {
		err = errors.Join(err, x.PrintLine("      | %s", strings.TrimRight(line, "\n")))
	}
	return err
}
