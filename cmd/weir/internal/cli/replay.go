package cli

import (
	"cmp"
	"context"
	"maps"
	"strconv"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/fsm"
)

// replay answers a repeated command from its stored verdict and ignores the request's content. It overrides the requests
// that have derived content; the others are identical on every attempt, so the state machine replays them.
type replay struct {
	grpc.ClientConnInterface

	first *weirv1.ExplainRequestResponse
}

// number returns a numeric fact. The server omits facts that are zero.
func (r replay) number(fact string) uint64 {
	n, _ := strconv.ParseUint(r.first.GetVerdict().GetFacts()[fact], 10, 64)
	return n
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

// Invoke implements grpc.ClientConnInterface.
func (r replay) Invoke(ctx context.Context, method string, req, reply any, opts ...grpc.CallOption) error {
	v := r.first.GetVerdict()
	header := &weirv1.ResponseHeader{Index: v.GetIndex(), Replayed: true}
	switch resp := reply.(type) {
	case *weirv1.CreateChangefeedResponse:
		resp.Header, resp.ChangefeedId = header, r.number("changefeed_id")
	case *weirv1.UpdateChangefeedResponse:
		resp.Header = header
	case *weirv1.ResumeChangefeedResponse:
		resp.Header, resp.Run = header, r.number("run")
	case *weirv1.AddTablesResponse:
		start, err := fsm.ParsePosition(cmp.Or(v.GetFacts()["at"], "0"))
		resp.Header, resp.Start = header, show.FromPosition(start)
		return cmp.Or(r.err(), err)
	case *weirv1.AdmitOperatorResponse:
		resp.Admission = &weirv1.Admission{
			OpId: r.number("operator"), Dispatcher: r.number("dispatcher"), Epoch: r.number("epoch"), Index: v.GetIndex(), Replayed: true,
		}
	case *weirv1.DecideBarrierResponse:
		resp.Header = header
	case *weirv1.SetPolicyResponse:
		resp.Header = header
	case *weirv1.SetPlacementRulesResponse:
		resp.Header = header
	case *weirv1.DryRunResponse:
		resp.AtIndex, resp.Verdict = r.first.GetHeader().GetIndex(), proto.CloneOf(v)
		resp.Verdict.Replayed = true
		return nil
	default:
		return r.ClientConnInterface.Invoke(ctx, method, req, reply, opts...)
	}
	return r.err()
}
