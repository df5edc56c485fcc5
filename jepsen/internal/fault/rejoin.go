package fault

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"regexp"
	"strconv"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// The API does not report how a server caught up, so the fault looks for these lines, which hashicorp/raft logs.
var (
	compactedLine = regexp.MustCompile(`compacting logs:.* to=(\d+)`)
	installedLine = regexp.MustCompile(`Installed remote snapshot`)
)

// SnapshotRejoin names the fault that makes a server catch up by InstallSnapshot.
const SnapshotRejoin = "snapshot-rejoin"

func snapshotRejoin() *Kind {
	return &Kind{
		Name: SnapshotRejoin, Family: Processes, Takes: ItsTargets, Aim: server, Begin: rejoin,
		Does: "keeps a server down until the others have compacted their logs, lets it rejoin, and restarts it twice",
		How:  "SIGKILL, and rejected requests fill the log; the server must install a snapshot, then catch up after SIGKILL and after SIGTERM",
		// Log compaction decides how long the fault lasts.
		Least: time.Millisecond, Most: time.Millisecond,
		Missing: func(env *Environment) string {
			if env.KeepsLog {
				return "this workload's checkers replay the whole Raft log, so its servers never compact it"
			}
			return ""
		},
	}
}

// rejoin kills a server and makes it catch up by InstallSnapshot. The fault's verification fills and compacts the others' logs,
// starts the server, and looks for the installation in its output. Its healing restarts the server twice, because a snapshot
// that was installed wrongly often shows only at the next start.
func rejoin(ctx context.Context, env *Environment, targets []*cluster.Process, r *rand.Rand) (Injection, error) {
	p := targets[0]
	output := map[*cluster.Process]*logTail{}
	for _, server := range env.Cluster.Servers {
		var err error
		output[server], err = tailLog(server.LogFile)
		if err != nil {
			return Injection{}, err
		}
	}
	p.ForbidStart() // otherwise the rolling workload could start the server too early
	if _, err := kill(ctx, env, targets, r); err != nil {
		p.AllowStart()
		return Injection{}, errors.Join(errIneligible, err)
	}
	var rejoinErr error
	return Injection{
		Detail: p.Name + " is down until the log is compacted, rejoins and restarts twice",
		Proof: func(ctx context.Context) error {
			ctx = context.WithoutCancel(ctx) // if the end of the run interrupted this, the fault would be a plain kill
			compactErr := env.compactWithout(ctx, p, output)
			_, skipErr := output[p].next() // a snapshot installed before the kill does not count
			p.AllowStart()
			rejoinErr = env.startAndCatchUp(ctx, p)
			return errors.Join(compactErr, skipErr, awaitInstalled(ctx, output[p]))
		},
		Mend: func(ctx context.Context) error {
			if rejoinErr != nil {
				return rejoinErr
			}
			_, _ = p.Kill() // fails only if the server is already down
			if err := env.startAndCatchUp(ctx, p); err != nil {
				return err
			}
			return env.Restart(ctx, p)
		},
	}, nil
}

// compactWithout appends entries until every other server has discarded entries that the stopped server lacks.
func (env *Environment) compactWithout(ctx context.Context, down *cluster.Process, output map[*cluster.Process]*logTail) error {
	// Compact well beyond the commit index. The stopped server may hold uncommitted entries after it, and the leader may still
	// retry a batch of entries that it read before the compaction.
	const margin = 128
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	committed, err := commitIndex(ctx, env.Admin)
	if err != nil {
		return err
	}
	others := without(env.Cluster.Servers, down)
	for ; len(others) > 0; sleep.For(ctx, time.Millisecond) {
		if ctx.Err() != nil {
			return fmt.Errorf("%s did not compact its log past entry %d within %v", others[0].Name, committed+margin, recoveryTimeout)
		}
		// No such operator exists: the request takes a log entry and changes no placement.
		_, _ = withTimeout(ctx, func(ctx context.Context) (any, error) { return env.Admin.CancelOperator(ctx, math.MaxInt64) })
		lines, err := output[others[0]].next()
		if err != nil {
			return err
		}
		if compactedTo(lines) > committed+margin {
			others = others[1:]
		}
	}
	return nil
}

// compactedTo returns the highest index that the lines report as discarded, or 0.
func compactedTo(lines []byte) (index uint64) {
	for _, match := range compactedLine.FindAllSubmatch(lines, -1) {
		if to, err := strconv.ParseUint(string(match[1]), 10, 64); err == nil {
			index = max(index, to)
		}
	}
	return index
}

// awaitInstalled waits briefly, because Raft logs the installation only after the state is restored.
func awaitInstalled(ctx context.Context, output *logTail) error {
	for range 100 {
		if lines, err := output.next(); err != nil || installedLine.Match(lines) {
			return err
		}
		sleep.For(ctx, 20*time.Millisecond)
	}
	return errors.New("the server did not install a snapshot")
}
