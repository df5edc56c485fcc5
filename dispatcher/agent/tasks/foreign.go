package tasks

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/changefeed/slotname"
	"github.com/weir-project/weir/dispatcher/internal/preflight"
	"github.com/weir-project/weir/dispatcher/source/postgres"
	"github.com/weir-project/weir/internal/base/shellword"
)

// checkForeignReverse looks for a changefeed of another cluster that runs in the opposite direction. The leader does not know
// it, but the databases do: it has a slot in the sink, and fence rows in the source.
func (c *check) checkForeignReverse(ctx context.Context, own *link, live databases) error {
	slots, err := live.slots(ctx, own.sink)
	known := []string{c.task.GetPreflight().GetSlot()}
	for _, o := range c.task.GetPreflight().GetOthers() {
		known = append(known, o.GetSlot())
	}
	slots = slices.DeleteFunc(slots, func(slot string) bool {
		return !strings.HasPrefix(slot, slotname.Prefix) || slices.Contains(known, slot) || slices.Contains(known, slotname.Original(slot))
	})
	if err != nil || len(slots) == 0 || c.sourceFailed {
		return err
	}
	ctx, cancel := checkContext(ctx)
	defer cancel()
	writers, err := postgres.Writers(ctx, own.source)
	for _, w := range writers {
		if slot := slotname.Of(w.Cluster, w.Changefeed); slices.Contains(slots, slot) {
			c.problems = append(c.problems, foreignReverseProblem(own, &w, slot))
		}
	}
	return err
}

// foreignReverseProblem is only a warning if the tables differ, because the other changefeed may ignore new tables.
func foreignReverseProblem(own *link, reverse *postgres.Writer, slot string) preflight.Problem {
	shared := slices.DeleteFunc(slices.Compact(reverse.Tables), func(t dispatcher.TableName) bool { return !own.has[t] })
	p := preflight.Problem{
		Reason: ReasonCycle,
		Detail: fmt.Sprintf("the sink is replicated back to the source by changefeed %s of cluster %s", reverse.Changefeed, reverse.Cluster),
		Remedy: fmt.Sprintf("remove that changefeed first or, if its cluster is gone, run weir source slots %s --drop %s",
			shellword.Quote(own.sink), slot),
	}
	if len(shared) > 0 {
		p.Detail += ", so changes would circulate forever in " + listOf(shared)
		return p
	}
	p.Warning = true
	p.Remedy = "make sure that both changefeeds ignore new tables, or " + p.Remedy
	return p
}
