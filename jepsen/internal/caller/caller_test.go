package caller_test

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/caller"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// operators is a fake service that returns scripted responses and repeats the last one.
type operators struct {
	weirv1.UnimplementedOperatorsServer
	mu        sync.Mutex
	responses []func() (*weirv1.AdmitOperatorResponse, error)
	requests  []*weirv1.AdmitOperatorRequest
}

func (o *operators) AdmitOperator(_ context.Context, req *weirv1.AdmitOperatorRequest) (*weirv1.AdmitOperatorResponse, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.requests = append(o.requests, req)
	response := o.responses[0]
	if len(o.responses) > 1 {
		o.responses = o.responses[1:]
	}
	return response()
}

func admitted() (*weirv1.AdmitOperatorResponse, error) {
	return &weirv1.AdmitOperatorResponse{
		Header:    &weirv1.ResponseHeader{Index: 9, LogTimeMs: 77, Server: "s1"},
		Admission: &weirv1.Admission{OpId: 5, Dispatcher: 1, Epoch: 6, Index: 8},
	}, nil
}

func rejection(class, reason string, more ...string) func() (*weirv1.AdmitOperatorResponse, error) {
	facts := map[string]string{"class": class, "server": "s1"}
	for i := 0; i < len(more); i += 2 {
		facts[more[i]] = more[i+1]
	}
	return func() (*weirv1.AdmitOperatorResponse, error) {
		st, err := status.New(codes.Unavailable, "sentence").WithDetails(&errdetails.ErrorInfo{Domain: "weir", Reason: reason, Metadata: facts})
		if err != nil {
			return nil, err
		}
		return nil, st.Err()
	}
}

func broken() (*weirv1.AdmitOperatorResponse, error) {
	return nil, status.Error(codes.Unavailable, "connection reset")
}

// withServer runs a test under fake time, with a caller that is connected to an in-memory server.
func withServer(t *testing.T, service weirv1.OperatorsServer, test func(*testing.T, *caller.Caller, *bufconn.Listener)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		listener, server := bufconn.Listen(1<<16), grpc.NewServer()
		weirv1.RegisterOperatorsServer(server, service)
		go func() { _ = server.Serve(listener) }()
		defer server.Stop()
		links, err := caller.Dial([]caller.Server{{ID: "s1", Address: "s1"}}, nil, func(ctx context.Context, _, _ string) (net.Conn, error) {
			return listener.DialContext(ctx)
		})
		require.NoError(t, err)
		defer func() { require.NoError(t, links.Close()) }()
		recorder, err := history.NewRecorder(filepath.Join(t.TempDir(), "h.jsonl"))
		require.NoError(t, err)
		test(t, &caller.Caller{Name: "c", Links: links, Recorder: recorder, Try: 300 * time.Millisecond, Total: 600 * time.Millisecond}, listener)
		_, err = recorder.Close()
		require.NoError(t, err)
	})
}

var (
	request = caller.Request{ID: "r", TimeMS: 3}
	add     = history.Spec{Kind: history.Add, Dispatcher: 1, To: "n1"}
)

// do runs an operation against scripted responses and returns its record.
func do(t *testing.T, responses ...func() (*weirv1.AdmitOperatorResponse, error)) (op *history.Operation, fake *operators) {
	t.Helper()
	fake = &operators{responses: responses}
	withServer(t, fake, func(t *testing.T, c *caller.Caller, _ *bufconn.Listener) {
		op = c.Do(t.Context(), request, add)
		require.Equal(t, 1, c.Recorder.Count())
	})
	return op, fake
}

func TestAnAdmissionIsOK(t *testing.T) {
	op, fake := do(t, admitted)
	require.Equal(t, history.Response{Outcome: history.OK, Index: 8, Operator: 5, Dispatcher: 1, Epoch: 6, Server: "s1"}, op.Answer)
	require.Equal(t, "r", fake.requests[0].GetHeader().GetRequestId())
	require.Equal(t, uint64(3), fake.requests[0].GetHeader().GetRequestTimeMs())
}

func TestARejectionKeepsItsFacts(t *testing.T) {
	op, _ := do(t, rejection("rejected", "OPERATOR_EXISTS", "index", "12", "operator", "5", "log_time_ms", "99"))
	require.Equal(t, history.Rejected, op.Answer.Outcome)
	require.Equal(t, uint64(12), op.Answer.Index)
	require.Equal(t, map[string]string{"operator": "5"}, op.Answer.Facts)
}

func TestRetriesKeepTheRequestID(t *testing.T) {
	op, fake := do(t, rejection("not_proposed", "NO_LEADER"), broken, admitted)
	require.Equal(t, history.OK, op.Answer.Outcome)
	require.True(t, op.MayLinger)
	require.Len(t, op.Tries, 3)
	for _, req := range fake.requests {
		require.Equal(t, "r", req.GetHeader().GetRequestId())
	}
}

func TestAnAmbiguousAttemptLeavesTheOutcomeUnknown(t *testing.T) {
	op, _ := do(t, broken)
	require.Equal(t, history.Unknown, op.Answer.Outcome)
	op, _ = do(t, broken, rejection("not_proposed", "NO_LEADER"))
	require.Equal(t, history.Unknown, op.Answer.Outcome, "the first attempt may still have been applied")
	op, _ = do(t, broken, rejection("rejected", "REQUEST_TOO_OLD"))
	require.Equal(t, history.Unknown, op.Answer.Outcome, "the first attempt's verdict may have been evicted")
	op, _ = do(t, rejection("a future class", "NEW"))
	require.Equal(t, history.Unknown, op.Answer.Outcome)
	op, _ = do(t, rejection("fault", "INTERNAL"))
	require.Equal(t, history.Unknown, op.Answer.Outcome)
	op, _ = do(t, rejection("not_proposed", "NO_LEADER"))
	require.Equal(t, history.NotProposed, op.Answer.Outcome)
}

func TestARequestToAnUnreachableServerIsNotProposed(t *testing.T) {
	withServer(t, &operators{}, func(t *testing.T, c *caller.Caller, listener *bufconn.Listener) {
		require.NoError(t, listener.Close())
		op := c.Do(t.Context(), request, add)
		require.Equal(t, history.NotProposed, op.Answer.Outcome)
		require.False(t, op.MayLinger)
	})
}

func TestOutcomesOfTheGoClientAreRecorded(t *testing.T) {
	fake := &operators{responses: []func() (*weirv1.AdmitOperatorResponse, error){
		rejection("rejected", "OPERATOR_EXISTS", "index", "12", "operator", "5"), broken,
	}}
	withServer(t, fake, func(t *testing.T, c *caller.Caller, listener *bufconn.Listener) {
		dial := func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }
		api, err := client.New(client.Config{Addresses: []string{"127.0.0.1:1"}, Try: c.Try, Dial: dial})
		require.NoError(t, err)
		defer api.Close()
		s := &caller.GoClient{Name: "go", Client: api, Recorder: c.Recorder, Total: c.Total}
		first := s.Do(t.Context(), request, add).Answer
		require.Equal(t, history.Rejected, first.Outcome)
		require.Equal(t, uint64(5), first.Operator)
		require.Equal(t, history.Unknown, s.Do(t.Context(), caller.Request{ID: "b", TimeMS: 3}, add).Answer.Outcome)
	})
}

// batches is a fake service that fails one RPC and then responds to every item of a batch.
type batches struct {
	weirv1.UnimplementedOperatorsServer
	calls int
	many  []string // the calls of AdmitMany
}

func (b *batches) AdmitBatch(context.Context, *weirv1.AdmitBatchRequest) (*weirv1.AdmitBatchResponse, error) {
	b.calls++
	if b.calls == 1 {
		return nil, status.Error(codes.Unavailable, "connection reset")
	}
	return &weirv1.AdmitBatchResponse{Header: &weirv1.ResponseHeader{Index: 9, Server: "s1"}, Verdicts: []*weirv1.AdmitVerdict{
		{Verdict: &weirv1.AdmitVerdict_Admission{Admission: &weirv1.Admission{OpId: 5, Dispatcher: 1, Epoch: 6, Index: 8}}},
		{Verdict: &weirv1.AdmitVerdict_Refusal{Refusal: &weirv1.Refusal{
			Reason: "OPERATOR_EXISTS", Facts: map[string]string{"class": "rejected", "index": "8", "operator": "5"},
		}}},
	}}, nil
}

func (b *batches) AdmitMany(ctx context.Context, req *weirv1.AdmitManyRequest) (*weirv1.AdmitManyResponse, error) {
	b.many = append(b.many, fmt.Sprintf("%s with %d operators", req.GetHeader().GetRequestId(), len(req.GetOperators())))
	resp, err := b.AdmitBatch(ctx, nil)
	return &weirv1.AdmitManyResponse{Header: resp.GetHeader(), Verdicts: resp.GetVerdicts()}, err
}

func TestAnItemOfAdmitManyIsResentWithItsWholeCall(t *testing.T) {
	server := &batches{calls: 1}
	withServer(t, server, func(t *testing.T, c *caller.Caller, _ *bufconn.Listener) {
		c.BatchRPC = history.AdmitMany
		op := c.DoBatch(t.Context(), request, []history.Spec{add, {Kind: history.Move, Dispatcher: 1, To: "n2"}})[1]
		require.Equal(t, "r#0/1", op.Request)
		again := c.Do(t.Context(), caller.RequestOf(op), op.Spec)
		require.Equal(t, op.Request, again.Request)
		require.Equal(t, "OPERATOR_EXISTS", again.Answer.Reason)
		require.Equal(t, []string{"r with 2 operators", "r with 2 operators"}, server.many)
	})
}

func TestEachItemOfABatchIsAnOperation(t *testing.T) {
	withServer(t, &batches{}, func(t *testing.T, c *caller.Caller, _ *bufconn.Listener) {
		ops := c.DoBatch(t.Context(), request, []history.Spec{add, {Kind: history.Move, Dispatcher: 1, To: "n2"}})
		require.Len(t, ops, 2)
		require.Equal(t, "r#1", ops[1].Request)
		require.Equal(t, history.OK, ops[0].Answer.Outcome)
		require.Equal(t, history.Rejected, ops[1].Answer.Outcome)
		require.Equal(t, uint64(5), ops[1].Answer.Operator)
		require.True(t, ops[0].MayLinger && ops[1].MayLinger)
	})
}

func TestLowDiskSpaceIsNoVerdict(t *testing.T) {
	op, _ := do(t, broken, rejection("rejected", "DISK_SPACE_LOW"), admitted)
	require.Equal(t, history.OK, op.Answer.Outcome)
}
