package cli

import (
	"cmp"
	"context"
	"maps"
	"strconv"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/plane"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/fsm"
)

// replay answers a repeated command from its stored verdict and ignores the request's content. It overrides the requests
// that have derived content; the others are identical on every attempt, so the state machine replays them.
type replay struct {
	plane.Plane

	first *weirv1.ExplainRequestResponse
}

func (r replay) header() *weirv1.ResponseHeader {
	return &weirv1.ResponseHeader{Index: r.first.GetVerdict().GetIndex(), Replayed: true}
}

// number returns a numeric fact. The server omits facts that are zero.
func (r replay) number(fact string) uint64 {
	n, _ := strconv.ParseUint(r.first.GetVerdict().GetFacts()[fact], 10, 64)
	return n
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

// err is the stored rejection, as the server would report it.
func (r replay) err() error {
	v, h := r.first.GetVerdict(), r.first.GetHeader()
	if v.GetAccepted() {
		return nil
	}
	class := verdictClass(v)
	facts := map[string]string{"class": class.String(), "replayed": "true", "server": h.GetServer(), "log_time_ms": number(h.GetLogTimeMs())}
	maps.Copy(facts, v.GetFacts())
	return &client.Error{Class: class, Reason: v.GetReason(), Message: v.GetMessage(), Facts: facts, RequestTimeMS: r.first.GetRequestTimeMs()}
}

func (r replay) CreateChangefeed(context.Context, *weirv1.CreateChangefeedRequest) (*weirv1.CreateChangefeedResponse, error) {
	return &weirv1.CreateChangefeedResponse{Header: r.header(), ChangefeedId: r.number("changefeed_id")}, r.err()
}

func (r replay) UpdateChangefeed(context.Context, *weirv1.UpdateChangefeedRequest) (*weirv1.ResponseHeader, error) {
	return r.header(), r.err()
}

func (r replay) ResumeFrom(context.Context, *weirv1.ResumeChangefeedRequest) (*weirv1.ResumeChangefeedResponse, error) {
	return &weirv1.ResumeChangefeedResponse{Header: r.header(), Run: r.number("run")}, r.err()
}

func (r replay) AddTables(context.Context, *weirv1.AddTablesRequest) (*weirv1.AddTablesResponse, error) {
	start, err := fsm.ParsePosition(cmp.Or(r.first.GetVerdict().GetFacts()["at"], "0"))
	return &weirv1.AddTablesResponse{Header: r.header(), Start: show.FromPosition(start)}, cmp.Or(r.err(), err)
}

func (r replay) Admit(context.Context, *weirv1.AdmitOperatorRequest) (*weirv1.Admission, error) {
	return &weirv1.Admission{
		OpId: r.number("operator"), Dispatcher: r.number("dispatcher"), Epoch: r.number("epoch"), Index: r.header().GetIndex(), Replayed: true,
	}, r.err()
}

func (r replay) DecideBarrier(context.Context, *weirv1.DecideBarrierRequest) (*weirv1.ResponseHeader, error) {
	return r.header(), r.err()
}

func (r replay) SetPolicy(context.Context, *weirv1.SetPolicyRequest) (*weirv1.ResponseHeader, error) {
	return r.header(), r.err()
}

func (r replay) DryRun(context.Context, *weirv1.DryRunRequest) (*weirv1.DryRunResponse, error) {
	v := proto.CloneOf(r.first.GetVerdict())
	v.Replayed = true
	return &weirv1.DryRunResponse{AtIndex: r.first.GetHeader().GetIndex(), Verdict: v}, nil
}
