package cli

import (
	"fmt"
	"os"
	"time"

	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/dev"
)

type devCmd struct {
	Dir     string        `type:"path" placeholder:"DIR" help:"Directory for all files. Default: a temporary one, removed on exit unless --keep."`
	Keep    bool          `help:"Keep the temporary directory."`
	Servers int           `default:"3" help:"Number of servers: 1, 3 or 5."`
	Agents  int           `default:"3" help:"Number of agents, or of workers with --demo shards."`
	Port    int           `default:"${dev_port}" help:"First of the servers' ports. Random free ports are used if it is 0 or any port is taken."`
	Demo    string        `enum:",shop,shards" default:"" help:"Run a demo under faults: shop replicates a change log, shards runs a shard group."`
	Exit    bool          `help:"With --demo: exit afterwards, with status 0 only if every check passed."`
	Pace    time.Duration `default:"30s" help:"With --demo: time over which shop replays its log. shards waits a tenth of it before each fault."`
	Seed    int64         `help:"With --demo: seed for the targets and timing of faults. Default: random, and printed."`
	Profile string        `enum:"normal,fast" default:"normal" help:"Timing of servers and agents: normal or fast."`
}

// Run runs a local cluster.
func (c *devCmd) Run(x *call.Call) error {
	switch {
	case c.Servers != 1 && c.Servers != 3 && c.Servers != 5:
		return call.Usage("--servers %d is invalid", c.Servers).Next("use 1, 3 or 5")
	case c.Agents < 0 || c.Agents > 32:
		return call.Usage("--agents %d is invalid", c.Agents).Next("use 0 to 32")
	case c.Port < 0 || c.Port > 65000:
		return call.Usage("--port %d is invalid", c.Port).Next("use 0 to 65000")
	case c.Demo == "" && c.Exit:
		return call.Usage("--exit requires a demo").Next("add one, for example --demo shop")
	case c.Demo != "" && (c.Servers < 3 || c.Agents < 2):
		return call.Usage("--demo %s kills a server and an agent", c.Demo).Next("use at least 3 servers and 2 agents")
	case c.Demo != "" && (c.Pace < time.Second || c.Pace > time.Hour):
		return call.Usage("--pace %s is invalid", c.Pace).Next("use 1s to 1h")
	}
	if err := clearConfiguration(x); err != nil {
		return err
	}
	seed := c.Seed
	if seed == 0 {
		seed = time.Now().UnixNano() % 1_000_000_000
	}
	err := x.Env.Dev(x.Context, dev.Config{
		Dir: c.Dir, Keep: c.Keep, Servers: c.Servers, Agents: c.Agents, FirstPort: c.Port, Demo: c.Demo, Exit: c.Exit,
		Pace: c.Pace, Seed: seed, Profile: c.Profile, Stdout: x.Env.Stdout, Terminal: x.Env.Terminal,
	})
	if err != nil {
		return fmt.Errorf("dev: %w", err)
	}
	return nil
}

// clearConfiguration removes the variables that would configure the child processes of weir dev for another cluster.
func clearConfiguration(x *call.Call) error {
	flags, err := processFlags(x)
	for _, f := range flags {
		_ = os.Unsetenv(call.VariableOf(f)) // cannot fail on Unix
	}
	return err
}
