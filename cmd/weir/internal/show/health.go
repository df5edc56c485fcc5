package show

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weir-project/weir/api/weirv1"
)

// SkippedTable is a table whose changes are discarded.
type SkippedTable struct {
	Table  string `json:"table"`
	Reason string `json:"reason"`
	Detail string `json:"detail"`
}

// SuspectNode is a node that cannot run a changefeed although others can.
type SuspectNode struct {
	Node     string `json:"node"`
	Reason   string `json:"reason"`
	Detail   string `json:"detail"`
	NextStep string `json:"next_step"`
}

// Copy is the progress of a copy. Total and ETAMS are estimates, and 0 if unknown.
type Copy struct {
	Table string `json:"table"`
	Rows  uint64 `json:"rows"`
	Total uint64 `json:"total"`
	ETAMS int64  `json:"eta_ms"`
	// StaleSince is set if readers see the old rows until the copy is complete.
	StaleSince string `json:"stale_since,omitempty"`
}

// Summary describes the copy's progress. It never says 100%, because the total is only an estimate.
func (c Copy) Summary() string {
	text := fmt.Sprintf("%d rows so far", c.Rows)
	if c.Total > 0 {
		text = fmt.Sprintf("%d of about %d rows (%d%%)", c.Rows, c.Total, min(99, 100*c.Rows/c.Total))
	}
	if c.ETAMS > 0 {
		text += ", ETA " + max(time.Second, (time.Duration(c.ETAMS)*time.Millisecond).Round(time.Second)).String()
	}
	if c.StaleSince != "" {
		text += "; stale since " + c.StaleSince
	}
	return text
}

func (c *Changefeed) setHealth(h *weirv1.ChangefeedHealth) {
	if h == nil {
		c.LagMS = -1
		return
	}
	c.Health = Word(h.GetState().String(), "HEALTH_STATE_")
	c.HealthReason = h.GetReason()
	c.HealthDetail = h.GetDetail()
	c.HealthSince = time.UnixMilli(h.GetSinceUnixMs()).UTC().Format(time.RFC3339)
	c.LagMS, c.Lagging = h.GetLagMs(), h.GetLagging()
	c.Concerns, c.RowsPerSecond = Rows(h.GetConcerns(), ConcernRow), h.RowsPerSecond
	c.SourceStatus = sourceStatus(h.GetSource())
	c.SkippedCount, c.CopyCount = h.GetSkippedCount(), h.GetCopyCount()
	for _, t := range h.GetSkippedTables() {
		c.SkippedTables = append(c.SkippedTables, SkippedTable{
			Table: refName(t.GetTable()), Reason: t.GetReason(), Detail: t.GetDetail(),
		})
	}
	for _, n := range h.GetSuspectNodes() {
		c.SuspectNodes = append(c.SuspectNodes, SuspectNode{
			Node: n.GetNode(), Reason: n.GetReason(), Detail: n.GetDetail(), NextStep: n.GetNextStep(),
		})
	}
	for _, t := range h.GetCopies() {
		c.Copies = append(c.Copies, Copy{
			Table: refName(t.GetTable()), Rows: t.GetRows(), Total: t.GetTotal(), ETAMS: t.GetEtaMs(),
			StaleSince: timestamp(t.GetStaleSinceUnixMs()),
		})
	}
}

// HealthText describes the changefeed's health in one line. It omits the detail if concerns or copies give it.
func (c *Changefeed) HealthText() string {
	if c.Health == "" {
		return "not reported by this server"
	}
	explained := len(c.Concerns) > 0 || c.Health == "copying" && len(c.Copies) > 0
	parts := []string{c.Health + ", since " + c.HealthSince, c.HealthReason, textIf(!explained, c.HealthDetail)}
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), ": ")
}

// LagText is the lag with its threshold.
func (c *Changefeed) LagText() string {
	return Ago(c.LagMS) + textIf(c.LagThresholdMS != 0, " (threshold "+Ago(int64(c.LagThresholdMS))+")")
}

// ChangefeedGrid is the text table of changefeeds.
func ChangefeedGrid(rows []Changefeed) *Grid {
	g := NewGrid("NAME", "STATUS", "HEALTH", "SINCE", "REASON", "LAG", "ROWS/S")
	for i := range rows {
		c := &rows[i]
		g.Add(c.Name, c.Status, c.Health, c.HealthSince, cmp.Or(c.HealthReason, c.Reason), Ago(c.LagMS), Rate(c.RowsPerSecond))
	}
	return g
}
