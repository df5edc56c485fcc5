package fault

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// ErrRestartFailed reports a server that exits instead of starting from its own data directory.
var ErrRestartFailed = errors.New("a server cannot restart")

// recoveryTimeout is generous because other faults may overlap the recovery.
const recoveryTimeout = time.Minute

// Restart shuts a server down gracefully, starts it, and waits until it has caught up. The error wraps [ErrRestartFailed]
// if the server exits, and [ErrUnavailable] on a timeout.
func (env *Environment) Restart(ctx context.Context, server *cluster.Process) error {
	const stopTimeout = 20 * time.Second
	var late error
	if !server.Stop(stopTimeout) {
		late = fmt.Errorf("%w: %s did not stop within %v of SIGTERM", ErrUnavailable, server.Name, stopTimeout)
	}
	return errors.Join(late, env.startAndCatchUp(ctx, server))
}

// startAndCatchUp starts a server and waits until it has applied everything that was committed before.
func (env *Environment) startAndCatchUp(ctx context.Context, server *cluster.Process) error {
	if err := server.Start(); err != nil && !errors.Is(err, cluster.ErrRunning) {
		return err
	}
	return CatchUp(ctx, env.Admin, env.Cluster, server)
}

// CatchUp waits until a server that has been started is in contact with the leader and has applied everything that was
// committed before the call. Its errors are those of [Environment.Restart].
func CatchUp(ctx context.Context, admin *client.Client, c *cluster.Cluster, server *cluster.Process) error {
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	earlier := len(server.Incarnations()) - 1
	committed, err := commitIndex(ctx, admin)
	for ; ; sleep.For(ctx, 20*time.Millisecond) {
		for _, incarnation := range server.Incarnations()[earlier:] {
			if incarnation.Gone != 0 && incarnation.Signalled == 0 && !cluster.FailStop(incarnation.Status) {
				return fmt.Errorf("%w: %s ended with %s; see %s", ErrRestartFailed, server.Name, incarnation.Status, server.LogFile)
			}
		}
		if ctx.Err() != nil {
			return errors.Join(fmt.Errorf("%w: %s did not catch up within %v of its start", ErrUnavailable, server.Name, recoveryTimeout), err)
		}
		var status *weirv1.GetServerStatusResponse
		status, err = withTimeout(ctx, func(ctx context.Context) (*weirv1.GetServerStatusResponse, error) {
			return admin.ServerStatus(ctx, c.Address(server))
		})
		if status.GetInContact() && status.GetAppliedIndex() >= committed {
			return nil
		}
	}
}

// commitIndex returns the index of a linearizable read. It retries until the context ends.
func commitIndex(ctx context.Context, admin *client.Client) (uint64, error) {
	for ; ; sleep.For(ctx, 20*time.Millisecond) {
		status, err := withTimeout(ctx, func(ctx context.Context) (*weirv1.GetStatusResponse, error) { return admin.Status(ctx, false, nil) })
		if err == nil || ctx.Err() != nil {
			return status.GetHeader().GetIndex(), err
		}
	}
}
