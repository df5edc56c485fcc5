package inspector

import (
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/inspection"
	"github.com/weir-project/weir/internal/base/concern"
	"github.com/weir-project/weir/internal/rpc/nodewire"
)

// inspectTask inspects changefeeds that have the same [feeduri.ConnectionOf]. There must be at least one.
func inspectTask(requests []inspection.Request) *weirv1.Task {
	task := &weirv1.Task{Kind: weirv1.TaskKind_TASK_KIND_INSPECT_SOURCE, Source: requests[0].Source}
	for _, r := range requests {
		out := &weirv1.Inspection{
			Source: r.Source, Slot: r.Slot, Running: r.Running, Watermark: nodewire.FromPosition(r.Watermark),
			KnownAnchor: r.KnownAnchor, Idle: r.Idle,
		}
		for _, table := range r.Streaming {
			out.Streaming = append(out.Streaming, &weirv1.TableRef{Schema: table.Schema, Name: table.Name})
		}
		task.Inspections = append(task.Inspections, out)
	}
	return task
}

// decodeReport converts one report in the result of an [inspectTask].
func decodeReport(in *weirv1.SourceStatus) inspection.Report {
	r := inspection.Report{
		Slot: in.GetSlot(), WALStatus: in.GetWalStatus(), Anchor: in.GetConfirmedLsn(), RetainedBytes: in.GetRetainedBytes(),
	}
	if in.SafeWalBytes != nil {
		r.SafeBytes = new(in.GetSafeWalBytes())
	}
	for _, f := range in.GetFindings() {
		r.Findings = append(r.Findings, concern.Concern{
			Reason: f.GetReason(), NeedsAction: f.GetSeverity() == weirv1.Severity_SEVERITY_ACTION_REQUIRED, Detail: f.GetDetail(),
			NextStep: f.GetNextStep(), Command: f.GetCommand(), SinceMS: f.GetSinceUnixMs(),
		})
	}
	return r
}
