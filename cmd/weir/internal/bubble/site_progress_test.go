package bubble

import "github.com/weir-project/weir/shards"

// This file has all that the worlds use of package shards and that release 0.3.0 lacks. With another version of it, they run on
// that release.

// watchProgress sets the progress deadline, and makes a hung handler end the simulated process instead of the test's.
func (p *process) watchProgress(config *shards.Config) {
	config.ProgressDeadline = p.app.progressDeadline
	config.Process = &shards.Process{Exit: func(error) { p.kill("a handler hangs", true) }}
}

func noteProgress(shard *shards.Shard) { shard.Progress() }
