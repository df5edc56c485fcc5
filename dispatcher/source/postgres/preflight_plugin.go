package postgres

import (
	"context"
	"fmt"
)

// checkPlugin checks what the changefeed's output plug-in needs.
func (c *checker) checkPlugin(ctx context.Context) error {
	found := &c.found.Server
	switch {
	case c.facts.standby:
		return nil
	case c.anchor.Name == "" && c.needs.Exists:
		return collect(found, c.loc.slotLost(c.needs.Slot, "does not exist"))
	case c.anchor.Name == "":
		return c.checkNewAnchor(ctx)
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

// checkNewAnchor reports the problems of the plug-in that choosePlugin would pick, in the order in which it meets them.
func (c *checker) checkNewAnchor(ctx context.Context) error {
	found := &c.found.Server
	if c.plugin == pgoutput && serverVersion(c.conn) < 14 {
		c.report(ReasonNeedsPgoutput, fmt.Sprintf("the server at %s runs PostgreSQL %d", c.loc.Hosts, serverVersion(c.conn)),
			"upgrade it to PostgreSQL 14 or later")
	}
	if c.facts.outdatedTriggers {
		c.report(ReasonInstallOutdated, c.loc.describe()+" has the event triggers of release 0.2.0 or earlier, whose schema changes Weir cannot check",
			"run weir source install as an administrator")
	} else if err := collect(found, c.loc.checkTrigger(ctx, c.conn, c.plugin)); err != nil {
		return err
	}
	if c.plugin == wal2json {
		return collect(found, c.loc.checkWal2jsonEncoding(c.conn))
	}
	if !c.facts.publishesForOthers && !c.facts.createsInDatabase && c.loc.ddl != ddlTriggers {
		c.report(ReasonNoRight, fmt.Sprintf("user %s may not create a publication in %s", c.facts.user, c.loc.describe()),
			fmt.Sprintf("run weir source install as an administrator, or GRANT CREATE ON DATABASE %s TO %s", quote(c.loc.Name), quote(c.facts.user)))
	}
	return nil
}
