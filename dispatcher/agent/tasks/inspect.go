package tasks

import (
	"context"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/inspection"
	"github.com/weir-project/weir/dispatcher/changefeed/sourcestatus"
	"github.com/weir-project/weir/dispatcher/source/postgres"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/position"
)

func inspectSource(ctx context.Context, task *weirv1.Task, confirm postgres.Confirm) ([]*weirv1.SourceStatus, error) {
	requests, err := inspectionsOf(task)
	if err != nil {
		return nil, err
	}
	reports, err := postgres.Inspect(ctx, task.GetSource(), requests, confirm)
	sources := make([]*weirv1.SourceStatus, len(reports))
	for i := range reports {
		sources[i] = sourcestatus.Encode(&reports[i])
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
