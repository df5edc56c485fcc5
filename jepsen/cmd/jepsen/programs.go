package main

import (
	"cmp"
	"context"
	"math"
	"os"
	"time"

	"github.com/weir-project/weir/jepsen/internal/programrun"
)

// shortSeeds is the number of programs of a short run.
const shortSeeds = 4

type programsCommand struct {
	Time     time.Duration `default:"1h" help:"Start no further program once the runs add up to this."`
	Seeds    int           `help:"Run at most this many programs. Default: no limit, or 4 with --short."`
	Parallel int           `default:"2" help:"Programs that run at once. Each needs up to a processor, but one with many shards in Python runs alone."`
	All      bool          `help:"Include the combinations that are known to fail."`
	Shrink   bool          `default:"true" negatable:"" help:"Shrink each failing program, except with --short."`
	Program  []string      `sep:"none" placeholder:"WORD,..." help:"Run this program instead of generated ones. Repeatable."`
}

func (c *programsCommand) run(ctx context.Context, f *flags) error {
	seeds := math.MaxInt
	if f.Short {
		seeds = shortSeeds
	}
	search := &programrun.Search{
		Programs: c.Program, Seed: f.Seed, Seeds: cmp.Or(c.Seeds, seeds), Time: c.Time, Parallel: max(1, c.Parallel), All: c.All,
		Shrink: c.Shrink && !f.Short, Keep: f.Keep, Binary: f.Binary, Dir: f.Dir, Out: os.Stdout,
	}
	return search.Run(ctx)
}
