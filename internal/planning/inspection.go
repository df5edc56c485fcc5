package planning

import (
	"strings"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/inspection"
	"github.com/weir-project/weir/internal/position"
)

// ConnectionOf removes the options from a PostgreSQL source URI that only Weir interprets. Changefeeds with the same result
// reach the same database as the same user, so one connection can inspect them all.
func ConnectionOf(uri string) string {
	options := optionsOf(uri)
	for _, name := range []string{"ddl", "plugin", "timeline", optionNewTables, optionExclude} {
		options.Del(name)
	}
	database, _, _ := strings.Cut(uri, "?")
	return strings.TrimSuffix(database+"?"+options.Encode(), "?")
}

// InspectTask inspects changefeeds that have the same [ConnectionOf]. There must be at least one.
func InspectTask(requests []inspection.Request) *weirv1.Task {
	task := &weirv1.Task{Kind: weirv1.TaskKind_TASK_KIND_INSPECT_SOURCE, Source: requests[0].Source}
	for _, r := range requests {
		out := &weirv1.Inspection{
			Source: r.Source, Slot: r.Slot, Running: r.Running, Watermark: position.Encode(r.Watermark), KnownAnchor: r.KnownAnchor, Idle: r.Idle,
		}
		for _, table := range r.Streaming {
			out.Streaming = append(out.Streaming, &weirv1.TableRef{Schema: table.Schema, Name: table.Name})
		}
		task.Inspections = append(task.Inspections, out)
	}
	return task
}

// InspectionsOf returns the requests of an [InspectTask].
func InspectionsOf(task *weirv1.Task) ([]inspection.Request, error) {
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

// EncodeReport converts a report for a task's result or for the API.
func EncodeReport(r *inspection.Report) *weirv1.SourceStatus {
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

// DecodeReport is the inverse of [EncodeReport].
func DecodeReport(in *weirv1.SourceStatus) inspection.Report {
	r := inspection.Report{Slot: in.GetSlot(), WALStatus: in.GetWalStatus(), Anchor: in.GetConfirmedLsn(), RetainedBytes: in.GetRetainedBytes()}
	if in.SafeWalBytes != nil {
		r.SafeBytes = new(in.GetSafeWalBytes())
	}
	for _, f := range in.GetFindings() {
		r.Findings = append(r.Findings, inspection.Finding{
			Reason: f.GetReason(), NeedsAction: f.GetSeverity() == weirv1.Severity_SEVERITY_ACTION_REQUIRED, Detail: f.GetDetail(),
			NextStep: f.GetNextStep(), Command: f.GetCommand(), SinceMS: f.GetSinceUnixMs(),
		})
	}
	return r
}
