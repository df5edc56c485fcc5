package group

import (
	"context"
	"io"

	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/dev"
)

// DemoWorkerCmd is a child process of `weir dev --demo shards`.
type DemoWorkerCmd struct {
	Dir     string   `arg:"" help:"Directory of the demo."`
	Name    string   `arg:"" help:"Name of the worker."`
	Servers []string `arg:"" help:"Addresses of the servers."`
}

// Run works until a signal, or until EOF of standard input shows that the parent has exited.
func (c *DemoWorkerCmd) Run(x *call.Call) error {
	ctx, stop := context.WithCancel(x.Context)
	defer stop()
	go func() {
		_, _ = io.Copy(io.Discard, x.Env.Stdin) // a read error counts as EOF
		stop()
	}()
	return dev.RunWorker(ctx, c.Dir, c.Name, c.Servers)
}
