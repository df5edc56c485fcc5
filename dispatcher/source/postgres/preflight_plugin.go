package postgres

import (
	"context"
	"fmt"

	"github.com/weir-project/weir/internal/replication/preflight"
)

// checkPlugin checks what the changefeed's output plug-in needs.
func (c *checker) checkPlugin(ctx context.Context) error {
	found := &c.found.Server
	switch {
	case c.facts.standby:
		return nil
	case c.plugin == "" && c.needs.Exists:
		return collect(found, c.loc.slotLost(c.needs.Slot, "does not exist"))
	case c.plugin == "":
		return c.predictPlugin(ctx)
	case c.anchor.Status == slotLost:
		return collect(found, c.loc.slotLost(c.needs.Slot, invalidation(ctx, c.conn, c.needs.Slot)))
	case c.plugin == pgoutput:
		_, err := c.loc.checkPublication(ctx, c.conn, c.needs.Slot)
		if err := collect(found, err); err != nil {
			return err
		}
	}
	return collect(found, c.loc.checkTrigger(ctx, c.conn, c.plugin))
}

// predictPlugin reports the problems of the plug-in that choosePlugin would pick for a new anchor. It must make the same
// decision, but without creating a publication.
func (c *checker) predictPlugin(ctx context.Context) error {
	found := &c.found.Server
	ofWal2json := c.indexKeys
	if err := collect(&ofWal2json, c.loc.checkTrigger(ctx, c.conn, wal2json)); err != nil {
		return err
	}
	if !c.needs.Pgoutput || c.loc.plugin == wal2json {
		*found = append(*found, ofWal2json...)
		return collect(found, c.loc.checkWal2jsonEncoding(c.conn))
	}
	obstacles, err := c.pgoutputObstacles(ctx)
	switch {
	case err != nil || len(obstacles) == 0:
		return err
	case c.loc.needsPgoutput() || len(ofWal2json) > 0: // there is no fallback
		*found = append(*found, obstacles...)
		return nil
	case c.needs.Replaces:
		c.report(ReasonNeedsPgoutput, "--existing-rows replace needs pgoutput, but "+obstacles[0].Detail, obstacles[0].Remedy)
		return nil
	default:
		*found = append(*found, Wal2jsonFallback(obstacles[0].Detail, obstacles[0].Remedy))
		return collect(found, c.loc.checkWal2jsonEncoding(c.conn))
	}
}

// pgoutputObstacles returns why a new changefeed cannot read pgoutput, in the order in which setUpPublication meets them.
func (c *checker) pgoutputObstacles(ctx context.Context) (obstacles []preflight.Problem, err error) {
	if version := serverVersion(c.conn); version < 14 {
		obstacles = append(obstacles, preflight.Problem{
			Reason: ReasonNeedsPgoutput, Detail: fmt.Sprintf("the server at %s runs PostgreSQL %d", c.loc.Hosts, version),
			Remedy: "upgrade it to PostgreSQL 14 or later",
		})
	}
	if err := collect(&obstacles, c.loc.checkTrigger(ctx, c.conn, pgoutput)); err != nil {
		return nil, err
	}
	if !c.facts.publishesForOthers && !c.facts.createsInDatabase && c.loc.ddl != ddlTriggers {
		obstacles = append(obstacles, preflight.Problem{
			Reason: ReasonNoRight, Detail: fmt.Sprintf("user %s may not create a publication in %s", c.facts.user, c.loc.describe()),
			Remedy: fmt.Sprintf("run weir source install as an administrator, or GRANT CREATE ON DATABASE %s TO %s",
				quote(c.loc.Name), quote(c.facts.user)),
		})
	}
	return append(obstacles, c.obstacles...), nil
}

// Wal2jsonFallback is the warning for a changefeed that cannot read pgoutput for the given cause.
func Wal2jsonFallback(cause, remedy string) preflight.Problem {
	return preflight.Problem{
		Reason: ReasonWal2jsonFallback, Warning: true,
		Detail: "the changefeed reads wal2json instead of pgoutput, because " + cause + ". With wal2json, NaN and infinite numbers " +
			"arrive as NULL, an interrupted copy starts over, many schema changes must be applied by hand, " +
			"and one failing table stops all others",
		Remedy: remedy + "; an existing changefeed then needs weir changefeed pause, migrate and resume",
	}
}
