package health

import (
	"fmt"
	"slices"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/concern"
)

// One cause, such as a sink that is down, stalls many dispatchers in different ways. All those findings therefore share one
// concern, which describes the most severe of them.

// stallKind says what a reason code means for a changefeed that is running.
type stallKind struct {
	// predicate follows the changefeed's name in the summary.
	predicate string
	// permanent means that retrying cannot help until somebody changes something.
	permanent bool
}

func stallKindOf(reason string) stallKind {
	kind, known := map[string]stallKind{
		"SINK_UNREACHABLE":       {"cannot reach its sink", false},
		"SINK_DENIED":            {"is denied access to its sink", true},
		"SINK_BUSY":              {"is blocked at its sink", false},
		"SINK_STALLED":           {"gets no response from its sink", false},
		"SINK_SLOW":              {"is slowed down by its sink", false},
		"SINK_ERROR":             {"cannot write to its sink", false},
		"SINK_IO_ERROR":          {"cannot write to its sink", true},
		"SINK_UNWRITABLE":        {"cannot write to its sink", true},
		"SINK_FULL":              {"has run out of space at its sink", true},
		"SINK_WENT_BACK":         {"is rewriting changes that its sink has lost", false},
		"SINK_REPLACED":          {"does not recognize its sink", true},
		"SINK_CLAIMED_BY_OTHER":  {"shares its sink with another changefeed", true},
		"SCHEMA_MISMATCH":        {"has a table that is defined differently at its sink", true},
		"SOURCE_ERROR":           {"cannot read its source", false},
		"SOURCE_STALLED":         {"gets no response from its source", false},
		"SOURCE_ACCESS_DENIED":   {"is denied access to its source", true},
		"REPLICATION_SLOTS_FULL": {"finds no free replication slot at its source", true},
		"WAL_SENDERS_FULL":       {"finds no free WAL sender at its source", true},
		"STANDBY_BEHIND":         {"is waiting for a standby of its source", false},
		ReasonBarrierStalled:     {"is waiting at a schema change or sync point", false},
		ReasonNodeUnreachable:    {"is waiting for a failover", false},
		ReasonNotRunning:         {"is not running in full", false},
		ReasonRestoreHold:        {"has not started since the restore", false},
		fsm.FailedByCrashLoop:    {"may be crashing its agents", true},
	}[reason]
	if !known {
		kind.predicate = "is stalled"
	}
	return kind
}

// stallSeverity ranks the stalls that only say that something takes long below those that say why.
func stallSeverity(reason string) severity {
	if slices.Contains([]string{"SINK_STALLED", "SINK_SLOW", "SOURCE_STALLED", ReasonBarrierStalled}, reason) {
		return slow
	}
	return failing
}

// listStall lists the concern about the changefeed's stalled dispatchers, and reports whether there is one. sinceMS is when the
// changefeed's state began.
func (e *evaluation) listStall(sinceMS int64) bool {
	f := e.worst
	if !f.severity.stalls() || e.feed.Status != fsm.ChangefeedRunning {
		return false
	}
	// Every new table and every failover leaves a dispatcher unplaced for a moment.
	if f.reason == ReasonNotRunning && e.lastedMS(f.sinceMS) < handoverMS {
		return false
	}
	kind := stallKindOf(f.reason)
	if f.severity == unschedulable {
		kind = stallKind{"has no agent to run on", true}
	}
	c := concern.Concern{
		Reason: f.reason, SinceMS: sinceMS, Dispatcher: f.dispatcher,
		Summary: e.summary(kind.predicate + e.stalledTablesText()),
	}
	c.Explain(f.message(), "Read the log of the agent that the command below names. The changefeed retries meanwhile.")
	c.NeedsAction = kind.permanent || e.lastedMS(sinceMS) >= patienceMS || f.barrier.StuckAt != 0
	e.adviseOnStall(&c, f)
	e.list(c)
	return true
}

// adviseOnStall completes the concern for the findings that the leader makes itself, and adds the command.
func (e *evaluation) adviseOnStall(c *concern.Concern, f finding) {
	row, _ := e.View.Dispatcher(f.dispatcher)
	switch {
	case f.severity == unschedulable:
		c.Command = "weir node list"
	case f.severity == blocked:
		c.Barrier, c.Index = f.barrier.Key.At, f.barrier.StuckAt
		c.NextStep = "List the dispatchers that it waits for with the command below, and read the logs of their agents."
		c.Command = e.command("barrier explain") + " " + f.barrier.Key.At.String()
	case f.reason == ReasonRestoreHold:
		c.NeedsAction = false
		c.NextStep = "Wait: the changefeed then starts by itself."
	case f.reason == ReasonNodeUnreachable:
		c.NextStep = "Wait: other agents take over when that node's lease has expired."
	case f.reason == ReasonNotRunning:
		c.Cause = fmt.Sprintf("Dispatcher %d is %s.", row.ID, row.Phase)
		c.NextStep = "Find out what it waits for with the command below."
		c.Command = fmt.Sprintf("weir dispatcher explain %d", row.ID)
	case slices.Contains([]string{"SINK_UNREACHABLE", "SINK_DENIED", "SOURCE_ACCESS_DENIED"}, f.reason):
		c.Then("The command below tests the connection.")
		c.Command = e.command("changefeed check")
	case c.Statement == "":
		c.Command = fmt.Sprintf("weir dispatcher explain %d", row.ID)
	}
}

// stalledTablesText names the affected tables for a summary.
func (e *evaluation) stalledTablesText() string {
	switch e.stalledTables {
	case 0:
		return ""
	case 1:
		return " (table " + e.stalledTable.String() + ")"
	default:
		return fmt.Sprintf(" (%d tables)", e.stalledTables)
	}
}
