package show

import (
	"slices"
	"strings"
	"time"

	"github.com/weir-project/weir/api/weirv1"
)

func (c *Changefeed) setHealth(h *weirv1.ChangefeedHealth) {
	if h == nil {
		c.LagMS = -1
		return
	}
	c.Health, c.HealthReason, c.HealthDetail = Word(h.GetState().String(), "HEALTH_STATE_"), h.GetReason(), h.GetDetail()
	c.HealthSince, c.LagMS = time.UnixMilli(h.GetSinceUnixMs()).UTC().Format(time.RFC3339), h.GetLagMs()
}

// HealthText describes the changefeed's health in one line.
func (c *Changefeed) HealthText() string {
	if c.Health == "" {
		return "not reported by this server"
	}
	parts := []string{c.Health + ", since " + c.HealthSince, c.HealthReason, c.HealthDetail}
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), ": ")
}
