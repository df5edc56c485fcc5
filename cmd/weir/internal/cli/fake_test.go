package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"strings"
	"sync"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/cluster"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/unresolved"
)

// fakeServer serves preset rows to the real client, and records its requests.
type fakeServer struct {
	feeds       []*weirv1.Changefeed
	tables      []*weirv1.Table
	dispatchers []*weirv1.Dispatcher
	operators   []*weirv1.Operator
	nodes       []*weirv1.Node
	history     *weirv1.GetHistoryResponse
	events      []*weirv1.HistoryEvent
	status      *weirv1.GetStatusResponse
	barriers    []*weirv1.Barrier
	policy      *weirv1.Policy
	explained   *weirv1.Explanation
	verdict     *weirv1.Verdict
	verdicts    []*weirv1.AdmitVerdict
	state       *weirv1.StateSummary
	drains      []*weirv1.Node // successive responses of GetNode, used before nodes
	admission   *weirv1.Admission
	waits       []waitResponse // one for each waitPoll; the last one stays
	backup      []byte
	concerns    []*weirv1.Concern
	leaderless  bool  // only stale reads succeed
	err         error // a *client.Error is the response to the command's request; any other error fails Connect

	mu        sync.Mutex
	connected time.Time
	addresses []string
	request   proto.Message         // the last request
	header    *weirv1.RequestHeader // of the last mutation
}

type waitResponse struct {
	operator *weirv1.Operator
	err      error
}

// start serves until stop is called.
func (f *fakeServer) start() (connect func(client.Config) (*client.Client, error), stop func()) {
	listener, server := bufconn.Listen(1<<12), grpc.NewServer(grpc.UnknownServiceHandler(f.handle), grpc.WaitForHandlers(true))
	go func() { _ = server.Serve(listener) }()
	return func(config client.Config) (*client.Client, error) {
		if f.err != nil && client.Reason(f.err) == "" {
			return nil, f.err
		}
		f.addresses, f.connected = config.Addresses, time.Now()
		config.Dial = func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }
		return client.New(config)
	}, server.Stop
}

func (f *fakeServer) handle(_ any, stream grpc.ServerStream) error {
	method, _ := grpc.MethodFromServerStream(stream)
	name := "weir.v1." + method[strings.LastIndex(method, "/")+1:] + "Request"
	kind, err := protoregistry.GlobalTypes.FindMessageByName(protoreflect.FullName(name))
	if err != nil {
		return err
	}
	req := kind.New().Interface()
	if err := stream.RecvMsg(req); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	resp, err := f.respond(req)
	if e, ok := errors.AsType[*client.Error](err); ok {
		facts := map[string]string{"class": e.Class.String()}
		maps.Copy(facts, e.Facts)
		st, _ := status.New(codes.Unknown, e.Message).WithDetails(&errdetails.ErrorInfo{Domain: "weir", Reason: e.Reason, Metadata: facts})
		return st.Err()
	}
	if err != nil {
		return err
	}
	return stream.SendMsg(resp)
}

func (f *fakeServer) respond(req proto.Message) (proto.Message, error) {
	if r, ok := req.(interface{ GetRead() *weirv1.ReadOptions }); ok && f.leaderless {
		if r.GetRead().GetConsistency() != weirv1.Consistency_CONSISTENCY_STALE {
			return nil, notReached()
		}
	}
	switch r := req.(type) { // the calls that precede a mutation are neither recorded nor failed
	case *weirv1.GetStatusRequest:
		return cmp.Or(f.status, &weirv1.GetStatusResponse{Level: fsm.MinLevel}), nil
	case *weirv1.ExplainRequestRequest:
		if r.GetRead() == nil {
			return nil, rejection("UNKNOWN_REQUEST", "no response is stored", nil)
		}
	}
	if needsAgent(req) {
		return nil, rejection("NO_CAPABLE_NODE", "no live agent can run tasks at a source or sink", nil)
	}
	f.request = req
	if f.err != nil {
		return nil, f.err
	}
	if m, ok := req.(interface{ GetHeader() *weirv1.RequestHeader }); ok {
		f.header = m.GetHeader()
		return f.mutate(req), nil
	}
	if r, ok := req.(*weirv1.ListEventsRequest); ok {
		return f.listEvents(r), nil
	}
	return f.read(req)
}

// needsAgent reports whether a request, or its dry run, has to be planned. The fake cluster has no agent, so the command does that itself.
func needsAgent(req proto.Message) bool {
	if dry, ok := req.(*weirv1.DryRunRequest); ok {
		m := dry.ProtoReflect()
		req = m.Get(m.WhichOneof(m.Descriptor().Oneofs().ByName("request"))).Message().Interface()
	}
	switch req.(type) {
	case *weirv1.InstallEventTriggerRequest, *weirv1.UninstallEventTriggerRequest, *weirv1.DropSlotRequest, *weirv1.ListSlotsRequest, *weirv1.CleanSinkRequest:
		return true
	default:
		return unresolved.Is(req)
	}
}

const fakeIndex = 42

func (f *fakeServer) mutate(req proto.Message) proto.Message {
	h := &weirv1.ResponseHeader{Index: fakeIndex, Term: 3}
	switch r := req.(type) {
	case *weirv1.CreateChangefeedRequest:
		return &weirv1.CreateChangefeedResponse{Header: h, ChangefeedId: 7}
	case *weirv1.ResumeChangefeedRequest:
		return &weirv1.ResumeChangefeedResponse{Header: h, Run: 2}
	case *weirv1.AddTablesRequest:
		return &weirv1.AddTablesResponse{Header: h, Start: &weirv1.Position{Ts: 130}}
	case *weirv1.DropTablesRequest:
		return &weirv1.DropTablesResponse{Header: h, Watermark: &weirv1.Position{Ts: 120}}
	case *weirv1.AdmitOperatorRequest:
		return &weirv1.AdmitOperatorResponse{Header: h, Admission: f.admission}
	case *weirv1.AdmitManyRequest:
		return &weirv1.AdmitManyResponse{Header: h, Verdicts: f.verdicts}
	case *weirv1.FenceNodeRequest:
		return &weirv1.FenceNodeResponse{Header: h, Incarnation: r.GetIncarnation()}
	case *weirv1.UpgradeClusterRequest:
		return &weirv1.UpgradeClusterResponse{Header: h, Level: fsm.MinLevel}
	default:
		return &weirv1.PauseChangefeedResponse{Header: h} // all responses with only a header are equal on the wire
	}
}

func (f *fakeServer) read(req proto.Message) (proto.Message, error) {
	switch r := req.(type) {
	case *weirv1.ListChangefeedsRequest:
		return &weirv1.ListChangefeedsResponse{Changefeeds: f.feeds}, nil
	case *weirv1.ListConcernsRequest:
		return &weirv1.ListConcernsResponse{Concerns: f.concerns, Total: uint32(len(f.concerns))}, nil
	case *weirv1.ListGroupsRequest:
		return &weirv1.ListGroupsResponse{}, nil
	case *weirv1.ListTablesRequest:
		return &weirv1.ListTablesResponse{Tables: f.tables}, nil
	case *weirv1.ListDispatchersRequest:
		return &weirv1.ListDispatchersResponse{Dispatchers: f.dispatchers}, nil
	case *weirv1.ListOperatorsRequest:
		return &weirv1.ListOperatorsResponse{Operators: f.operators}, nil
	case *weirv1.ListNodesRequest:
		return &weirv1.ListNodesResponse{Nodes: f.nodes}, nil
	case *weirv1.ListBarriersRequest:
		return &weirv1.ListBarriersResponse{Barriers: f.barriers}, nil
	case *weirv1.GetChangefeedRequest:
		row, err := find(f.feeds, (*weirv1.Changefeed).GetName, r.GetName(), "UNKNOWN_CHANGEFEED")
		return &weirv1.GetChangefeedResponse{Changefeed: row}, err
	case *weirv1.GetDispatcherRequest:
		row, err := find(f.dispatchers, (*weirv1.Dispatcher).GetId, r.GetDispatcher(), "UNKNOWN_DISPATCHER")
		return &weirv1.GetDispatcherResponse{Dispatcher: row}, err
	case *weirv1.GetOperatorRequest:
		row, err := find(f.operators, (*weirv1.Operator).GetId, r.GetOpId(), "NO_SUCH_OPERATOR")
		return &weirv1.GetOperatorResponse{Operator: row}, err
	case *weirv1.GetBarrierRequest:
		row, err := find(f.barriers, func(b *weirv1.Barrier) uint64 { return b.GetAt().GetTs() }, r.GetAt().GetTs(), "UNKNOWN_BARRIER")
		return &weirv1.GetBarrierResponse{Barrier: row}, err
	case *weirv1.GetNodeRequest:
		row, err := find(f.nodes, (*weirv1.Node).GetName, r.GetName(), "UNKNOWN_NODE")
		if len(f.drains) > 0 {
			row, f.drains = f.drains[0], f.drains[1:]
		}
		return &weirv1.GetNodeResponse{Node: row}, err
	case *weirv1.WaitOperatorRequest:
		w := f.waits[min(int(time.Since(f.connected)/cluster.WaitPoll), len(f.waits)-1)]
		return &weirv1.WaitOperatorResponse{Operator: w.operator, Ended: w.operator.GetEnded() != 0}, w.err
	case *weirv1.GetHistoryRequest:
		return f.history, nil
	case *weirv1.GetPolicyRequest:
		return &weirv1.GetPolicyResponse{Policy: f.policy}, nil
	case *weirv1.GetPlanRequest:
		return &weirv1.GetPlanResponse{StepCount: 3, BalanceOff: true, Steps: []*weirv1.PlannedStep{
			{Action: "move", Dispatchers: []uint64{1}, Changefeed: "shop", Schema: "public", Table: "accounts", From: "n1", To: "n2", Why: "load"},
			{Action: "add", Dispatchers: []uint64{4}, Changefeed: "shop", To: "n1", Why: "absent"},
		}, Checks: []*weirv1.PlannedCheck{{Node: "n3", Changefeed: "shop"}}}, nil
	case *weirv1.ExplainDispatcherRequest:
		return &weirv1.ExplainDispatcherResponse{Explanation: f.explained, Placement: &weirv1.PlacementExplanation{
			Code: "pinned", Text: "it is pinned to n1",
			Nodes: []*weirv1.NodeExplanation{{Node: "n2", Code: "pinned", Text: "it is pinned elsewhere"}},
		}}, nil
	case *weirv1.ExplainOperatorRequest, *weirv1.ExplainBarrierRequest:
		return &weirv1.ExplainDispatcherResponse{Explanation: f.explained}, nil
	case *weirv1.ExplainRequestRequest:
		return &weirv1.ExplainRequestResponse{Verdict: f.verdict, RequestTimeMs: 900, AnsweredMs: 1000}, nil
	case *weirv1.DryRunRequest:
		return &weirv1.DryRunResponse{AtIndex: fakeIndex, Verdict: f.verdict}, nil
	case *weirv1.GetStateAtRequest:
		return &weirv1.GetStateAtResponse{State: f.state}, nil
	case *weirv1.CreateBackupRequest:
		return &weirv1.CreateBackupResponse{Data: f.backup}, nil
	default:
		return nil, status.Errorf(codes.Unimplemented, "%T", req)
	}
}

func find[Row any, Key comparable](rows []*Row, key func(*Row) Key, want Key, reason string) (*Row, error) {
	for _, row := range rows {
		if key(row) == want {
			return row, nil
		}
	}
	return nil, rejection(reason, fmt.Sprint(want, " does not exist"), nil)
}

// rejection builds the error of a rejected request.
func rejection(reason, text string, facts map[string]string) error {
	return &client.Error{Class: client.Rejected, Reason: reason, Message: text, Facts: facts}
}

// tok is a token of generation 29 with a sequence.
func tok(sequence uint64) uint64 { return 29<<36 + sequence }
