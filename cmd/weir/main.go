// Weir assigns shards of replication work to workers. This binary contains the server, the agent, the client commands and a
// local development cluster.
package main

import (
	"context"
	"os"
	"os/signal"
	"os/user"
	"syscall"

	"github.com/mattn/go-isatty"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/cmd/weir/internal/cli"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/dev"
	"github.com/weir-project/weir/cmd/weir/internal/serve"
	"github.com/weir-project/weir/fence"
)

func main() {
	os.Exit(run())
}

// acceptFault is the environment variable that a build with a seeded bug requires, so that it cannot run by accident.
const acceptFault = "WEIR_ACCEPT_PLANTED_FAULT"

func run() int {
	if fence.PlantedFault != "" && os.Getenv(acceptFault) == "" {
		_, _ = os.Stderr.WriteString("weir: this build is broken on purpose, to test the tests: " + fence.PlantedFault + "; use another one\n")
		return 2
	}
	// The handler stays installed until exit, so that a duplicate signal cannot kill a process that has stopped cleanly.
	ctx, _ := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	return cli.Run(ctx, call.Env{
		Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr, Terminal: terminal(), User: userName(), Getenv: os.Getenv,
		Interactive: interactive(), Certificates: call.PackagedCertificates,
		Connect: client.New, Server: withinMemoryLimit(serve.ServerWaitingForSpace), Agent: withinMemoryLimit(serve.Agent),
		Supervise: serve.Supervise, Dev: dev.Run,
	}, os.Args[1:])
}

// terminal reports whether standard output is a terminal that supports cursor movement.
func terminal() bool {
	return isatty.IsTerminal(os.Stdout.Fd()) && os.Getenv("TERM") != "dumb"
}

// userName returns the requester's name, for display.
func userName() string {
	u, err := user.Current()
	if err != nil {
		return "cli"
	}
	return u.Username
}
