package server

import (
	"fmt"
	"time"

	"github.com/weir-project/weir/api/internal/wallclocks"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fence/clock"
)

const (
	reasonClockSkew = "SERVER_CLOCK_SKEW"

	// harmfulSkew approaches the hour by which certificates are backdated.
	harmfulSkew = 10 * time.Minute
)

// checkClocks compares each clock with the median, so that a leader whose own clock is wrong does not blame its followers.
func (c *concernList) checkClocks() {
	readings := c.server.clocks.Readings(clock.Wall())
	median := readings[len(readings)/2]
	for _, r := range readings {
		skew, direction := r.Offset-median.Offset, "ahead of"
		if skew < 0 {
			skew, direction = -skew, "behind"
		}
		if skew < wallclocks.Tolerance {
			continue
		}
		x := &weirv1.Concern{
			Severity: warning, Reason: reasonClockSkew, Subject: "server " + r.Server, Server: r.Server,
			Summary:  fmt.Sprintf("The clock of server %s is %v %s that of server %s.", r.Server, skew.Round(time.Second), direction, median.Server),
			Cause:    "Leases are not affected, but a server with a wrong clock misdates its log lines, and may reject valid certificates.",
			NextStep: "Check the time synchronization (NTP) of both machines.",
		}
		if skew >= harmfulSkew {
			x.Severity = actionRequired
		}
		c.add(x)
	}
}
