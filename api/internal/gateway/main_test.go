package gateway_test

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	statuspb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/weir-project/weir/api/internal/gateway"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/base/identity/grpctls"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	unaryPath  = "/weir.v1.Operators/AdmitBatch"
	streamPath = "/weir.v1.Backups/CreateBackup"
	grace      = 2 * time.Second
)

type backupStream = grpc.ServerStreamingServer[weirv1.CreateBackupResponse]

// fixture is a gateway under fake time, in front of one unary and one streaming method that the test implements.
type fixture struct {
	weirv1.UnimplementedOperatorsServer
	weirv1.UnimplementedBackupsServer

	t        *testing.T
	unary    func(context.Context, *weirv1.AdmitBatchRequest) error
	stream   func(backupStream) error
	listener *bufconn.Listener
	stop     func()
}

func (f *fixture) AdmitBatch(ctx context.Context, req *weirv1.AdmitBatchRequest) (*weirv1.AdmitBatchResponse, error) {
	return &weirv1.AdmitBatchResponse{}, f.unary(ctx, req)
}

func (f *fixture) CreateBackup(_ *weirv1.CreateBackupRequest, stream backupStream) error {
	return f.stream(stream)
}

func withFixture(t *testing.T, run func(*testing.T, *fixture), options ...func(*testing.T, *gateway.Config)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{t: t, listener: bufconn.Listen(4 << 10), unary: func(context.Context, *weirv1.AdmitBatchRequest) error { return nil }}
		config := gateway.Config{
			ServerID: "s1", Credentials: grpctls.New(nil, nil), Logger: hclog.NewNullLogger(),
			Services: []gateway.Service{{Desc: &weirv1.Operators_ServiceDesc, Impl: f}, {Desc: &weirv1.Backups_ServiceDesc, Impl: f}},
			Stream: func(impl any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
				return handler(impl, stream)
			},
			Fallback: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "console") }),
		}
		for _, option := range options {
			option(t, &config)
		}
		g, err := gateway.New(config)
		require.NoError(t, err)
		ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
		done := make(chan struct{})
		go func() {
			defer close(done)
			if err := g.Serve(f.listener, ctx.Done(), withinGrace); err != nil {
				t.Error(err)
			}
		}()
		f.stop = func() {
			cancel()
			<-done
		}
		t.Cleanup(f.stop)
		run(t, f)
	})
}

func (f *fixture) dial() net.Conn {
	conn, err := f.listener.Dial()
	require.NoError(f.t, err)
	f.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// request returns a valid POST, changed by pairs of header names and values.
func request(path string, body io.Reader, headers ...string) *http.Request {
	r, _ := http.NewRequest(http.MethodPost, "http://localhost:7441"+path, body)
	r.Header.Set("Content-Type", "application/json")
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	if host := r.Header.Get("Host"); host != "" {
		r.Host = host
	}
	return r
}

func get(path string, headers ...string) *http.Request {
	r := request(path, nil, headers...)
	r.Method = http.MethodGet
	return r
}

// roundTrip reads the response while it sends the request, as curl does.
func roundTrip(t *testing.T, conn net.Conn, r *http.Request) *http.Response {
	go func() { _ = r.Write(conn) }()
	resp, err := http.ReadResponse(bufio.NewReader(conn), r)
	require.NoError(t, err)
	return resp
}

func (f *fixture) do(r *http.Request) *http.Response { return roundTrip(f.t, f.dial(), r) }

func (f *fixture) post(body string, headers ...string) *http.Response {
	return f.do(request(unaryPath, strings.NewReader(body), headers...))
}

func bodyOf(t *testing.T, resp *http.Response) string {
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	return string(body)
}

func parseStatus(t *testing.T, body string) *status.Status {
	var st statuspb.Status
	require.NoError(t, protojson.Unmarshal([]byte(body), &st), body)
	return status.FromProto(&st)
}

func infoOf(st *status.Status) *errdetails.ErrorInfo {
	if details := st.Details(); len(details) > 0 {
		return details[0].(*errdetails.ErrorInfo)
	}
	return nil
}

// requireError checks an error response, and returns its metadata.
func requireError(t *testing.T, resp *http.Response, code int, reason, text string) map[string]string {
	t.Helper()
	st := parseStatus(t, bodyOf(t, resp))
	require.Equal(t, code, resp.StatusCode, st.Message())
	require.Equal(t, reason, infoOf(st).GetReason())
	require.Equal(t, reason, resp.Header.Get("Weir-Reason"))
	require.Contains(t, st.Message(), text)
	require.Less(t, len(st.Message()), 500)
	require.Equal(t, "s1", infoOf(st).GetMetadata()["server"])
	return infoOf(st).GetMetadata()
}

func withinGrace(done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	case <-time.After(grace):
		return false
	}
}
