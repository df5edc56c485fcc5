package tasks

import (
	"context"
	"strings"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/source/postgres"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/replication/inspection"
	"github.com/weir-project/weir/internal/replication/tasks/position"
)

func inspectSource(ctx context.Context, task *weirv1.Task, confirm postgres.Confirm) ([]*weirv1.SourceStatus, error) {
	requests, err := inspectionsOf(task)
	if err != nil {
		return nil, err
	}
	reports, err := postgres.Inspect(ctx, task.GetSource(), requests, confirm)
	sources := make([]*weirv1.SourceStatus, len(reports))
	for i := range reports {
		sources[i] = encodeReport(&reports[i])
	}
	return sources, err
}

// inspectionsOf returns what the leader wants to know about each changefeed of a source.
func inspectionsOf(task *weirv1.Task) ([]inspection.Request, error) {
	requests := make([]inspection.Request, len(task.GetInspections()))
	for i, in := range task.GetInspections() {
		watermark, err := position.Decode(in.GetWatermark())
		if err != nil {
			return nil, err
		}
		requests[i] = inspection.Request{
			Source: in.GetSource(), Slot: in.GetSlot(), Running: in.GetRunning(), Watermark: watermark, KnownAnchor: in.GetKnownAnchor(),
			Idle: in.GetIdle(),
		}
		for _, table := range in.GetStreaming() {
			requests[i].Streaming = append(requests[i].Streaming, fsm.TableRef{Schema: table.GetSchema(), Name: table.GetName()})
		}
	}
	return requests, nil
}

// encodeReport converts a report for the task's result.
func encodeReport(r *inspection.Report) *weirv1.SourceStatus {
	out := &weirv1.SourceStatus{
		Slot: r.Slot, WalStatus: r.WALStatus, ConfirmedLsn: r.Anchor, RetainedBytes: r.RetainedBytes, SafeWalBytes: r.SafeBytes,
	}
	for _, f := range r.Findings {
		severity := weirv1.Severity_SEVERITY_WARNING
		if f.NeedsAction {
			severity = weirv1.Severity_SEVERITY_ACTION_REQUIRED
		}
		out.Findings = append(out.Findings, &weirv1.SourceFinding{
			// The text can hold names from a database that is not UTF-8, which protobuf would reject.
			Severity: severity, Reason: f.Reason, Detail: strings.ToValidUTF8(f.Detail, "?"), NextStep: strings.ToValidUTF8(f.NextStep, "?"),
			Command: strings.ToValidUTF8(f.Command, "?"), SinceUnixMs: f.SinceMS,
		})
	}
	return out
}
