package cli

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/terminal"
	"github.com/weir-project/weir/fsm/scenario"
)

type scenarioGroup struct {
	Run scenarioRun `cmd:"" help:"Run scripts against a local state machine, without a cluster."`
}

type scenarioRun struct {
	Files []string `arg:"" name:"file" help:"Scripts; - is standard input. The format is described in docs/reference/scenarios.md."`
	Quiet bool     `short:"q" help:"Print differences only."`
}

// Run runs every script. The first error determines the exit code.
func (c *scenarioRun) Run(x *call.Call) error {
	var mismatched []string
	var first error
	for _, name := range c.Files {
		result, err := c.one(x, name)
		if !c.Quiet && result.Script != "" {
			if err := x.PrintLine("%s", terminal.Lines(strings.TrimRight(result.Script, "\n"))); err != nil {
				return err
			}
		}
		for _, m := range result.Mismatches {
			x.Note("%s", terminal.Lines(strings.TrimRight(m.String(), "\n")))
		}
		switch {
		case err != nil && first == nil:
			first = err
		case err != nil:
			x.Note("weir: %v", err)
		case len(result.Mismatches) > 0:
			mismatched = append(mismatched, fmt.Sprintf("%s: %s", name, call.Count(len(result.Mismatches), "block")))
		}
	}
	if first != nil {
		return first
	}
	if len(mismatched) > 0 {
		return &client.Error{Class: client.Fault, Reason: "SCENARIO_DIFFERS", Message: "unexpected output: " + strings.Join(mismatched, ", ")}
	}
	return nil
}

func (c *scenarioRun) one(x *call.Call, name string) (scenario.Result, error) {
	in := x.Env.Stdin
	if name != "-" {
		f, err := os.Open(name)
		if errors.Is(err, os.ErrNotExist) {
			return scenario.Result{}, call.Usage("script %s does not exist", name).Next("check the path")
		}
		if err != nil {
			return scenario.Result{}, call.Usage("script %s cannot be read", name).Because("%v", err)
		}
		defer func() { _ = f.Close() }() // read-only
		in = f
	}
	result, err := scenario.Run(in, name, scenario.Options{})
	if err != nil {
		return result, call.Failed("%v", err)
	}
	return result, nil
}
