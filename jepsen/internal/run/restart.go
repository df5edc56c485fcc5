package run

import (
	"context"
	"errors"

	"github.com/weir-project/weir/jepsen/internal/fault"
)

// restartServers restarts each server in turn, since damage to a data directory shows only at the next start. It runs
// after the workload has settled: an earlier leader change could hide a leader that was stuck.
func (c *composed) restartServers(ctx context.Context) error {
	if c.faultEnv.Release != "" {
		if err := c.faultEnv.FinishUpgrade(ctx); err != nil {
			return errors.Join(c.recordRecovery(err), ctx.Err())
		}
		c.summary.note("all servers were upgraded and the feature level was raised after the last fault")
	}
	for _, server := range c.cluster.Servers {
		if err := c.faultEnv.Restart(ctx, server); err != nil {
			return errors.Join(c.recordRecovery(err), ctx.Err())
		}
		c.Observer.compareHashes(ctx)
	}
	c.summary.note("%d servers restarted and caught up after the last fault", len(c.cluster.Servers))
	return nil
}

// recordRecovery records the cluster's failure to recover as a violation, and returns any other error.
func (c *composed) recordRecovery(err error) error {
	switch {
	case errors.Is(err, fault.ErrRestartFailed), errors.Is(err, fault.ErrViolation):
		c.summary.violate("%v", err)
	case errors.Is(err, fault.ErrUnavailable):
		c.summary.recordTimeout(err)
	default:
		return err
	}
	return nil
}
