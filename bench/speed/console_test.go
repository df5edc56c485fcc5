package main

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"testing"

	"github.com/weir-project/weir/bench/internal/results"
	"github.com/weir-project/weir/internal/testing/process"
)

// BenchmarkConsole starts a cluster with 100,000 running dispatchers, and has the console's benchmark script measure it in
// Chromium. `make bench ONLY=console` runs it.
func BenchmarkConsole(b *testing.B) {
	const dispatchers, nodeCount, leaseMS = 100_000, 20, 5000
	weir, err := process.Build(b.Context(), b.TempDir())
	if err != nil {
		b.Fatal(err)
	}
	settings := &bench{weir: weir, dir: b.TempDir(), report: results.New("console", "")}
	ctx, cancel := context.WithCancel(b.Context())
	defer cancel()
	err = settings.withWeir(ctx, nil, func(w *weirCluster) error {
		w.kill() // to give each server its own HTTP address
		for i := range w.commands {
			w.commands[i] = append(w.commands[i], "--http", w.address(i, 2))
		}
		if err := errors.Join(w.start(ctx), retry(ctx, "find the leader", w.findLeader)); err != nil {
			return err
		}
		nodes, err := w.startNodes(ctx, nodeCount, leaseMS)
		if err != nil {
			return err
		}
		if err := w.addChangefeed(ctx, "large", dispatchers, false); err != nil {
			return err
		}
		if err := awaitPlaced(ctx, nodes, dispatchers); err != nil {
			return err
		}
		follower := (w.leader + 1) % servers
		script := exec.CommandContext(ctx, "node", "../../api/console/test/bench.js", "http://"+w.address(follower, 2))
		script.Stdout, script.Stderr = os.Stdout, os.Stderr
		return script.Run()
	})
	if err != nil {
		b.Fatal(err)
	}
}
