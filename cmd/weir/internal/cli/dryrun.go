package cli

import (
	"context"
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/internal/planning"
)

// sendFunc sends a mutation over conn and prints the response. For a repeated command, conn is a [replay].
type sendFunc func(ctx context.Context, conn grpc.ClientConnInterface) error

// mutate sends a request through do or, with --dry-run, prints the verdict that it would get.
func (x *call) mutate(m Mutation, req proto.Message, do sendFunc) error {
	return x.withClient(func(ctx context.Context, api *client.Client) error {
		if planning.Needed(req) {
			return x.mutatePlanned(ctx, api, m, req, do)
		}
		return x.mutateWith(ctx, api, m, req, do)
	})
}

func (x *call) mutateWith(ctx context.Context, api *client.Client, m Mutation, req proto.Message, do sendFunc) error {
	if !m.DryRun {
		return x.sent.send(ctx, api, do)
	}
	dry, err := dryRun(req)
	if err != nil {
		return err
	}
	dry.Read, dry.AtIndex = x.read(), m.At
	r, err := weirv1.NewExplainClient(x.sent.via(api)).DryRun(ctx, dry)
	if err != nil {
		return err
	}
	return x.printDryRun(r)
}

// dryRun wraps req in the matching oneof field of a DryRunRequest.
func dryRun(req proto.Message) (*weirv1.DryRunRequest, error) {
	dry := &weirv1.DryRunRequest{}
	m := dry.ProtoReflect()
	fields := m.Descriptor().Oneofs().ByName("request").Fields()
	for i := range fields.Len() {
		if f := fields.Get(i); f.Message().FullName() == req.ProtoReflect().Descriptor().FullName() {
			m.Set(f, protoreflect.ValueOfMessage(req.ProtoReflect()))
			return dry, nil
		}
	}
	return nil, failed("%T does not support --dry-run", req)
}

// printDryRun prints a dry run's verdict. A rejection has the same exit code as the real request.
func (x *call) printDryRun(r *weirv1.DryRunResponse) error {
	v := show.VerdictRow(r.GetVerdict(), factValue)
	if !v.Accepted {
		return &client.Error{
			Class: verdictClass(r.GetVerdict()), Reason: v.Reason, Facts: r.GetVerdict().GetFacts(),
			Message: fmt.Sprintf("on the state at entry %d this would be rejected: %s", r.GetAtIndex(), v.Message),
		}
	}
	if x.asJSON() {
		return x.json(map[string]any{"dry_run": true, "at_index": r.GetAtIndex(), "verdict": v})
	}
	if err := x.printLine("on the state at entry %d this would be accepted; nothing was changed", r.GetAtIndex()); err != nil {
		return err
	}
	if facts := formatFacts(r.GetVerdict().GetFacts()); facts != "" {
		if err := x.printLine("  %s", facts); err != nil {
			return err
		}
	}
	for i, item := range v.Items {
		if err := x.printLine("  operator %d: %s: %s", i+1, item.Reason, item.Message); err != nil {
			return err
		}
	}
	return nil
}
