package tasks

import (
	"context"
	"fmt"
	"slices"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/preflight"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/position"
	"github.com/weir-project/weir/internal/base/shellword"
)

// ReasonNotReplica rejects a new sink that lacks what the changefeed has written to its current one.
const ReasonNotReplica = "SINK_NOT_REPLICA"

// checkReplica checks that the changefeed's dispatchers can continue in a new sink. Each dispatcher resumes at the position
// that the cluster has stored for it. A sink that is behind that position would never get the changes in between.
func (c *check) checkReplica(ctx context.Context, sink builtInSink, unreachable bool) {
	task := c.task
	want, copying := c.writtenSpans()
	if unreachable && len(want.Spans) == 0 {
		return
	}
	recreate := fmt.Sprintf("run weir changefeed remove %s and create the changefeed again with the new sink",
		shellword.Quote(task.GetChangefeed()))
	unverified := preflight.Problem{
		Reason: ReasonNotReplica, Detail: "the changefeed has written to its current sink, and the new one cannot be read to compare them",
		Remedy: "repeat the command once the agents can read the new sink",
	}
	if unreachable {
		c.problems = append(c.problems, unverified)
		return
	}
	progress, err := sink.Progress(ctx, task.GetSink(), want, copying)
	switch {
	case err != nil && len(want.Spans) > 0:
		unverified.Detail += " (" + oneLine(err.Error()) + ")"
		c.problems = append(c.problems, unverified)
	case len(progress.Behind) > 0:
		c.problems = append(c.problems, preflight.Problem{
			Reason: ReasonNotReplica,
			Detail: "the new sink lacks changes that the changefeed has written to its current sink, in " + describeSpans(progress.Behind),
			Remedy: "use a copy of the current sink that was taken after the changefeed stopped and includes the weir_ tables; " +
				"to copy all tables from the source instead, " + recreate,
		})
	}
	// As at creation, a sink that cannot be queried has been reported, and the first claim repeats the check.
	filled, _ := foreignTables(ctx, task, "", without(copying, progress.Claimed))
	if len(filled) > 0 {
		c.problems = append(c.problems, preflight.Problem{
			Reason: dispatcher.ReasonSinkHasRows, Detail: "the copy would mix with rows that the new sink already has in " + listOf(filled),
			Remedy: "empty these tables at the new sink, or " + recreate + " and --existing-rows",
		})
	}
}

// writtenSpans divides the changefeed's dispatchers into two groups. want has those that are streaming, whose positions the
// new sink must have reached. copying has the tables whose copy has not ended, which can start over in a sink that lacks
// them.
func (c *check) writtenSpans() (want *preflight.Replica, copying []dispatcher.TableName) {
	task := c.task
	want = &preflight.Replica{Cluster: task.GetCluster(), Changefeed: task.GetChangefeed(), Run: task.GetPreflight().GetRun()}
	var trigger []preflight.Span
	for _, w := range task.GetPreflight().GetWritten() {
		at, _ := position.Decode(w.GetPosition()) // the leader has encoded it
		span := preflight.Span{Span: fsm.Span{Start: string(w.GetSpan().GetStart()), End: string(w.GetSpan().GetEnd())}, Position: at}
		if w.GetTable() != nil {
			span.Table = dispatcher.TableName(nameOf(w.GetTable()).Ref())
		}
		switch startsWithCopy := at.Stage == fsm.StageNone && fsm.HasSlot(task.GetSource()); {
		case w.GetTable() == nil && !startsWithCopy:
			trigger = append(trigger, span)
		case w.GetTable() == nil:
		case startsWithCopy:
			copying = append(copying, span.Table)
		default:
			want.Spans = append(want.Spans, span)
		}
	}
	if len(want.Spans) > 0 { // the trigger's schema changes matter only to rows that stay
		want.Spans = append(want.Spans, trigger...)
	}
	return want, slices.Compact(copying)
}

func describeSpans(spans []preflight.Span) string {
	var tables []dispatcher.TableName
	for _, s := range spans {
		if s.Table != (dispatcher.TableName{}) {
			tables = append(tables, s.Table)
		}
	}
	if len(tables) == 0 {
		return "its record of schema changes"
	}
	return listOf(slices.Compact(tables))
}
