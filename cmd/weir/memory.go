package main

import (
	"context"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// withinMemoryLimit makes a long-running command collect garbage more often as it nears its container's memory limit. Go would otherwise
// let the heap double, and the kernel would kill a process whose live data fits. GOMEMLIMIT takes precedence.
func withinMemoryLimit[Config any](run func(context.Context, Config) error) func(context.Context, Config) error {
	return func(ctx context.Context, config Config) error {
		// The rest is for the program's code and the mapped log. An error means that there are no control groups, and so no limit.
		_, _ = memlimit.Set(memlimit.WithRatio(0.8))
		return run(ctx, config)
	}
}
