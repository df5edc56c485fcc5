package server

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

const (
	reasonClockSkew = "SERVER_CLOCK_SKEW"

	// A skew of toleratedSkew misorders events. From harmfulSkew on, it approaches the hour by which certificates are backdated.
	toleratedSkew = 5 * time.Second
	harmfulSkew   = 10 * time.Minute
)

// clockOffsets holds how far each peer's wall clock is ahead of this server's, as of the latest probe.
type clockOffsets struct {
	byServer sync.Map // fsm.ServerID to time.Duration
}

// observe records the smallest offset that explains a probe, so that a slow response is not taken for skew.
func (c *clockOffsets) observe(id fsm.ServerID, sentMS, peerMS, receivedMS int64) {
	if peerMS == 0 {
		c.byServer.Delete(id)
		return
	}
	c.byServer.Store(id, time.Duration(peerMS-min(max(peerMS, sentMS), receivedMS))*time.Millisecond)
}

// checkClocks compares each clock with the median, so that a leader whose own clock is wrong does not blame its followers.
func (c *concernList) checkClocks(members []*weirv1.Member) {
	type reading struct {
		server string
		offset time.Duration
	}
	readings := []reading{{server: string(c.server.config.ID)}}
	for _, m := range members {
		if offset, known := c.server.clocks.byServer.Load(fsm.ServerID(m.GetId())); known && m.GetReachable() {
			readings = append(readings, reading{m.GetId(), offset.(time.Duration)})
		}
	}
	slices.SortStableFunc(readings, func(a, b reading) int { return cmp.Compare(a.offset, b.offset) })
	median := readings[len(readings)/2]
	for _, r := range readings {
		skew, direction := r.offset-median.offset, "ahead of"
		if skew < 0 {
			skew, direction = -skew, "behind"
		}
		if skew < toleratedSkew {
			continue
		}
		x := &weirv1.Concern{
			Severity: warning, Reason: reasonClockSkew, Subject: "server " + r.server, Server: r.server,
			Summary:  fmt.Sprintf("The clock of server %s is %v %s that of server %s.", r.server, skew.Round(time.Second), direction, median.server),
			Cause:    "Leases are not affected, but a server with a wrong clock misdates events and concerns, and may reject valid certificates.",
			NextStep: "Check the time synchronization (NTP) of both machines.",
		}
		if skew >= harmfulSkew {
			x.Severity = actionRequired
		}
		c.add(x)
	}
}
