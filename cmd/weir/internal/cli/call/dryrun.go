package call

import (
	"cmp"
	"context"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
)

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
	return nil, Failed("%T does not support --dry-run", req)
}

// Check returns the rejection that a request would get now, if any.
func (x *Call) Check(ctx context.Context, api *client.Client, req proto.Message) error {
	dry, err := dryRun(req)
	if err != nil {
		return err
	}
	r, err := api.DryRun(ctx, dry)
	if err != nil || r.GetVerdict().GetReason() == fsm.Accepted.String() {
		return err
	}
	return verdictError(r.GetVerdict())
}

// printDryRun prints a dry run's verdict. A rejection has the same exit code as the real request.
func (x *Call) printDryRun(r *weirv1.DryRunResponse) error {
	v := show.VerdictRow(r.GetVerdict(), FactValue)
	if !v.Accepted {
		x.Remark("weir: on the state at entry %d this would be rejected; nothing was changed", r.GetAtIndex())
		return verdictError(r.GetVerdict())
	}
	if x.AsJSON() {
		return x.JSON(map[string]any{"dry_run": true, "at_index": r.GetAtIndex(), "verdict": v})
	}
	if err := x.PrintLine("on the state at entry %d this would be accepted; nothing was changed", r.GetAtIndex()); err != nil {
		return err
	}
	if facts := FormatFacts(r.GetVerdict().GetFacts()); facts != "" {
		if err := x.PrintLine("  %s", facts); err != nil {
			return err
		}
	}
	for i, item := range v.Items {
		if err := x.PrintLine("  operator %d: %s: %s", i+1, item.Reason, item.Message); err != nil {
			return err
		}
	}
	return nil
}

// verdictClass is the class of a rejection. Failures at a source or sink carry theirs as a fact.
func verdictClass(v *weirv1.Verdict) client.Class {
	switch class := v.GetFacts()["class"]; {
	case v.GetReason() == fsm.Malformed.String() || class == client.Invalid.String():
		return client.Invalid
	case class == client.Fault.String():
		return client.Fault
	default:
		return client.Rejected
	}
}

// verdictError returns the error that a request with this verdict would have.
func verdictError(v *weirv1.Verdict) error {
	return &client.Error{Class: verdictClass(v), Reason: v.GetReason(), Facts: v.GetFacts(), Message: v.GetMessage(), Explanation: verdictParts(v)}
}

func verdictParts(v *weirv1.Verdict) advice.Message {
	facts := v.GetFacts()
	m := advice.Message{Summary: facts["summary"], Cause: facts["cause"], NextStep: facts["next_step"]}
	return cmp.Or(m, advice.Parse(v.GetMessage()))
}
