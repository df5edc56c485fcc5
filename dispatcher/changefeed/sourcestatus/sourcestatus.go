// Package sourcestatus converts the inspection of a source to weir.v1, for the agent that reports it and the server that shows it.
// It is apart from package inspection so that the sources and the leader's loops link no gRPC.
package sourcestatus

import (
	"strings"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/inspection"
)

// Encode returns the API's form of a report.
func Encode(r *inspection.Report) *weirv1.SourceStatus {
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
