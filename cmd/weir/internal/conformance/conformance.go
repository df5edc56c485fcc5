// Package conformance checks that a worker in any language follows the rules of docs/reference/protocol.md. It starts the worker's
// command once for each check, and plays the cluster.
//
// A check (checks.go) only decides what the cluster sends. The rules about writes hold in all of them, and are in ledger.go.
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
	// Only selects checks by name. If it is empty, all run.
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

// Validate rejects an unknown check.
func (c *Config) Validate() error {
	var names []string
	for _, k := range checks() {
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
	selected := slices.DeleteFunc(checks(), func(k check) bool { return len(config.Only) > 0 && !slices.Contains(config.Only, k.name) })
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
