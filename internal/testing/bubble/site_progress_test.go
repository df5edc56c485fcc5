package bubble

import (
	"context"
	"time"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/shards"
)

// This file has all that the worlds use of package shards and that release 0.3.0 lacks. With another version of it, they run on
// that release.

// watchProgress sets the progress deadline, and makes a hung handler end the simulated process instead of the test's.
func (p *process) watchProgress(config *shards.Config) {
	config.ProgressDeadline = p.app.progressDeadline
	config.Process = &shards.Process{Exit: func(error) { p.kill("a handler hangs", true) }}
}

func noteProgress(shard *shards.Shard) { shard.Progress() }

// reportExit plays the witness of a process that has ended: another worker, or the restarted one.
func (p *process) reportExit() {
	a, s := p.app, p.app.site
	leader := s.Leader()
	if leader == nil {
		return
	}
	n, known := leader.View().Node(fsm.WorkerName(a.name, p.record.Name))
	if !known || n.Status != fsm.NodeStatusLive {
		return
	}
	s.goroutines.Go(func() {
		time.Sleep(a.provesExit)
		ctx, cancel := context.WithTimeout(context.Background(), a.lease)
		defer cancel()
		s.notef(a.name, "the exit of %s is reported: %v", p.id, s.admin.NodeDialer().ReportExit(ctx, n.Name, n.Incarnation, n.BootID))
	})
}
