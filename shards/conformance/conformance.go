// Package conformance checks that a worker in any language follows the rules of docs/reference/protocol.md and
// docs/shards/workers.md. It starts the worker's command once for each check, and plays the cluster.
//
// A check decides what the cluster sends, and what the worker's functions do (application.go).
// The rules about writes hold in all of them, and are in ledger.go.
package conformance

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
)

// Group is the group that the worker must join.
const Group = "conformance"

// Config describes one run.
type Config struct {
	// Command starts the worker.
	Command []string
	// Env is its environment, to which the cluster's address is added.
	Env []string
	// Features adds the checks of these features, or of "all", to the basic ones.
	Features []string
	// Only selects checks by name instead, from any feature.
	Only []string
	// Parallel is the number of checks that run at once.
	Parallel int
}

// Result is the outcome of one check.
type Result struct {
	Name string `json:"name"`
	Rule string `json:"rule"`
	// Problem is empty if the worker has passed.
	Problem string `json:"problem"`
	// Output is the end of the worker's standard error, if it has failed.
	Output string `json:"output"`
}

const allFeatures = "all"

// feature is a set of checks that a worker opts in to.
type feature struct {
	name   string
	checks []check
}

func features() []feature {
	return []feature{
		{"protocol", protocolChecks()},
		{"timing", timingChecks()},
		{"servers", serverChecks()},
		{"tls", tlsChecks()},
		{"fleet", fleetChecks()},
		{"exits", exitChecks()},
		{"handlers", handlerChecks()},
		{"lag", lagChecks()},
		{"settings", settingsChecks()},
		{"probes", probeChecks()},
		{"warm-up", warmUpChecks()},
		{"failsafe", failsafeChecks()},
		{"barriers", barrierChecks()},
		{"transactions", transactionChecks()},
		{"router", routerChecks()},
	}
}

// checks returns the basic checks, and those of the named features.
func checks(names ...string) []check {
	selected := basicChecks()
	for _, f := range features() {
		if slices.Contains(names, f.name) || slices.Contains(names, allFeatures) {
			selected = append(selected, f.checks...)
		}
	}
	return selected
}

func (c *Config) selected() []check {
	if len(c.Only) == 0 {
		return checks(c.Features...)
	}
	return slices.DeleteFunc(checks(allFeatures), func(k check) bool { return !slices.Contains(c.Only, k.name) })
}

// Validate rejects an unknown feature or check.
func (c *Config) Validate() error {
	known := []string{allFeatures}
	for _, f := range features() {
		known = append(known, f.name)
	}
	for _, name := range c.Features {
		if !slices.Contains(known, name) {
			return fmt.Errorf("there is no feature %q; choose from %s", name, strings.Join(known, ", "))
		}
	}
	var names []string
	for _, k := range checks(allFeatures) {
		names = append(names, k.name)
	}
	for _, name := range c.Only {
		if !slices.Contains(names, name) {
			return fmt.Errorf("there is no check %q; choose from %s", name, strings.Join(names, ", "))
		}
	}
	return nil
}

// Run calls report for each check, in their order.
func Run(ctx context.Context, config Config, report func(Result)) {
	selected := config.selected()
	results := make([]chan Result, len(selected))
	pending := make(chan int, len(selected))
	for i := range selected {
		results[i] = make(chan Result, 1)
		pending <- i
	}
	close(pending)
	var running sync.WaitGroup
	for range max(config.Parallel, 1) {
		running.Go(func() {
			for i := range pending {
				results[i] <- runCheck(ctx, &config, selected[i])
			}
		})
	}
	for _, result := range results {
		report(<-result)
	}
	running.Wait()
}
