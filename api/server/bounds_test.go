package server_test

import (
	"bytes"
	"context"
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/weir-project/weir/api/internal/apitest"
	"github.com/weir-project/weir/api/internal/bounds"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/logcodec"
)

// fieldPath leads from a request to one of its strings, lists or maps.
type fieldPath []protoreflect.FieldDescriptor

func (p fieldPath) last() protoreflect.FieldDescriptor { return p[len(p)-1] }

func sizedFields(m protoreflect.MessageDescriptor, parent fieldPath) (paths []fieldPath) {
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		path := append(slices.Clip(parent), f)
		if bounds.NeedsLimit(f) {
			paths = append(paths, path)
		}
		if f.Message() != nil && !f.IsMap() {
			paths = append(paths, sizedFields(f.Message(), path)...)
		}
	}
	return paths
}

func appendField(to []byte, number protowire.Number, content []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(to, number, protowire.BytesType), content)
}

// encode returns a request whose field has count values of the given size. The request's other names are the given ones, so that it
// passes authorization and reaches the log.
func (p fieldPath) encode(id string, count, size int, names map[protoreflect.Name]string) []byte {
	f := p.last()
	var value []byte
	switch {
	case f.IsMap():
		value = appendField(nil, 1, bytes.Repeat([]byte("x"), max(0, size-3)))
	case f.Kind() == protoreflect.StringKind || f.Kind() == protoreflect.BytesKind:
		value = bytes.Repeat([]byte("x"), size)
		copy(value, names[f.Name()])
	case f.Message() == nil:
		value = []byte{1}
	}
	data := bytes.Repeat(appendField(nil, f.Number(), value), count)
	for i, step := range slices.Backward(p) {
		m := step.ContainingMessage()
		for name, text := range names {
			if other := m.Fields().ByName(name); other != nil && other != step && other.Kind() == protoreflect.StringKind {
				data = appendField(data, other.Number(), []byte(text))
			}
		}
		for name, value := range map[protoreflect.Name]uint64{"lease_ms": 2000, "clock_class": 1, "protocol": 1, "highest_level": 1} {
			if number := m.Fields().ByName(name); number != nil {
				data = protowire.AppendVarint(protowire.AppendTag(data, number.Number(), protowire.VarintType), value)
			}
		}
		if m.Name() == "RequestHeader" && step.Name() != "request_id" {
			data = appendField(data, 1, []byte(id))
		}
		if h := m.Fields().ByName("header"); h != nil && h != step {
			data = appendField(data, h.Number(), appendField(nil, 1, []byte(id)))
		}
		if i > 0 {
			data = appendField(nil, p[i-1].Number(), data)
		}
	}
	return data
}

// sendRaw returns the first response to an encoded request.
func sendRaw(ctx context.Context, cc *grpc.ClientConn, m protoreflect.MethodDescriptor, data []byte) (size int, err error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	stream, err := cc.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, fmt.Sprintf("/%s/%s", m.Parent().FullName(), m.Name()))
	if err != nil {
		return 0, err
	}
	request, response := &emptypb.Empty{}, &emptypb.Empty{}
	request.ProtoReflect().SetUnknown(data)
	_ = stream.SendMsg(request) // RecvMsg returns the error
	err = stream.RecvMsg(response)
	return proto.Size(response) + proto.Size(status.Convert(err).Proto()), err
}

func stateSize(t *testing.T, view *fsm.View) int {
	var snapshot bytes.Buffer
	require.NoError(t, logcodec.WriteSnapshot(&snapshot, view))
	return snapshot.Len()
}

func allocated() uint64 {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.TotalAlloc
}

// Each string, list and map of each method is sent at its limit, just beyond it, and as large as a message can be.
func TestEveryFieldOfEveryRequestIsBounded(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(512 << 20))
	for _, caller := range []string{"g.worker", "n.agent", "ann.operator", "s3.server"} {
		bubble(t, caller, func(t *testing.T) {
			c, _ := newRevocationCluster(t)
			all := registeredMethods(t, c.connAs(t, "ann.operator", "s1"))
			var requests []protoreflect.MessageDescriptor
			all = slices.DeleteFunc(all, func(m protoreflect.MethodDescriptor) bool { return m.ParentFile().Package() != "weir.v1" })
			for _, m := range all {
				requests = append(requests, m.Input())
			}
			checker, err := bounds.New(requests...)
			require.NoError(t, err)
			own, _, _ := strings.Cut(caller, ".")
			b := &boundsTrial{T: t, cluster: c, cc: c.connAs(t, caller, "s1"), checker: checker, worker: own == "g", flooded: map[string]bool{}}
			b.names = map[protoreflect.Name]string{"node": own, "server": own}
			if b.worker {
				b.names = map[protoreflect.Name]string{"node": "g/w", "group": "g", "name": "g"}
			}
			for _, m := range all {
				if isCallerOf(caller, m) {
					for _, path := range sizedFields(m.Input(), nil) {
						b.try(m, path)
					}
				}
			}
			require.Greater(t, b.requests, 10)
			t.Logf("%d requests; at most %+v", b.requests, b.most)
		})
	}
}

// cost is what one request has caused, in bytes.
type cost struct{ State, Entries, Response, Allocated int }

type boundsTrial struct {
	*testing.T

	cluster  tlsCluster
	cc       *grpc.ClientConn
	checker  *bounds.Checker
	worker   bool
	names    map[protoreflect.Name]string
	requests int
	flooded  map[string]bool
	most     cost
}

// isCallerOf divides the methods among the roles.
func isCallerOf(caller string, m protoreflect.MethodDescriptor) bool {
	service, name := m.Parent().Name(), m.Name()
	ofNodes, ofServers := service == "NodeSession" || service == "NodeTasks", name == "Join" || name == "AnnounceServer" || name == "PullHistory"
	switch caller {
	case "g.worker":
		return service == "NodeSession" || service == "Groups"
	case "n.agent":
		return ofNodes
	case "s3.server":
		return ofServers
	default:
		return !ofNodes && !ofServers
	}
}

func (b *boundsTrial) try(m protoreflect.MethodDescriptor, path fieldPath) {
	f := path.last()
	limit := b.checker.LimitOf(f, b.worker)
	isText := f.IsMap() || f.Kind() == protoreflect.StringKind || f.Kind() == protoreflect.BytesKind
	if isText {
		b.send(m, path, 1, min(limit.Bytes, bounds.MaxBytes-1024), false)
		if limit.Bytes < bounds.MaxBytes {
			b.send(m, path, 1, limit.Bytes+4, !limit.Text)
		}
	}
	if f.IsList() || f.IsMap() {
		b.send(m, path, limit.Count, 0, false)
		b.send(m, path, limit.Count+1, 0, true)
	}
	// The largest message takes long to encrypt, so each method gets it once as a string and once as a list.
	if key := fmt.Sprint(m.FullName(), f.IsList()); !b.flooded[key] && !f.IsMap() && limit.Bytes < bounds.MaxBytes {
		b.flooded[key] = true
		if f.IsList() {
			b.send(m, path, (bounds.MaxBytes-1024)/4, 0, true)
		} else {
			b.send(m, path, 1, bounds.MaxBytes-1024, !limit.Text)
		}
	}
}

// awaitThrottle lets a worker's connection pay for its earlier requests. Time would otherwise pass during the next one, and the
// allocations of the servers' periodic work would count as its own.
func (b *boundsTrial) awaitThrottle() {
	if !b.worker {
		return
	}
	for range 2 { // the connection pays before the read that follows the first
		_, err := healthpb.NewHealthClient(b.cc).Check(b.Context(), &healthpb.HealthCheckRequest{})
		require.NoError(b, err)
	}
	synctest.Sleep(50 * time.Millisecond)
}

func (b *boundsTrial) send(m protoreflect.MethodDescriptor, path fieldPath, count, size int, beyond bool) {
	b.requests++
	what := fmt.Sprintf("%s with %d of %s, of %d bytes", m.Name(), count, path.last().FullName(), size)
	data, log := path.encode(fmt.Sprint("r", b.requests), count, size, b.names), b.cluster.Log
	b.awaitThrottle()
	before := log.View()
	var have cost
	allocatedBefore := allocated()
	response, err := sendRaw(b.Context(), b.cc, m, data)
	have.Allocated, have.Response = int(allocated()-allocatedBefore), response
	if after := log.View(); after.Meta().Index != before.Meta().Index {
		have.State = stateSize(b.T, after) - stateSize(b.T, before)
		for _, entry := range log.Entries() {
			if entry.Index <= before.Meta().Index {
				continue
			}
			encoded, _ := logcodec.AppendEntry(nil, entry.Proposals)
			have.Entries += len(encoded)
		}
	}
	limit := cost{State: 16 << 10, Entries: 512 << 10, Response: 2 << 20, Allocated: 2 * bounds.MaxMemory}
	switch {
	case beyond:
		require.Equal(b, codes.InvalidArgument, status.Code(err), "%s: %.300v", what, err)
		limit = cost{Response: 2 << 10, Allocated: 1<<20 + 8*len(data)}
	case b.worker:
		limit = cost{State: 4 << 10, Entries: 256 << 10, Response: 16 << 10, Allocated: 32<<20 + 8*len(data)}
	case m.Name() == "Goodbye":
		limit.Entries = 8 << 20
	}
	require.True(b, have.State <= limit.State && have.Entries <= limit.Entries && have.Response <= limit.Response && have.Allocated <= limit.Allocated,
		"%s has cost %+v; the bound is %+v", what, have, limit)
	b.most = cost{
		max(b.most.State, have.State), max(b.most.Entries, have.Entries), max(b.most.Response, have.Response), max(b.most.Allocated, have.Allocated),
	}
}

func TestAFieldWithoutALimitIsFound(t *testing.T) {
	_, err := bounds.New((&weirv1.Concern{}).ProtoReflect().Descriptor())
	require.ErrorContains(t, err, "field Concern.summary has no limit")
}

func TestAListCannotBeSpreadOverSeveralOccurrencesOfItsMessage(t *testing.T) {
	desc := (&weirv1.SessionRequest{}).ProtoReflect().Descriptor()
	checker, err := bounds.New(desc)
	require.NoError(t, err)
	data, err := proto.Marshal(&weirv1.SessionRequest{Message: &weirv1.SessionRequest_Heartbeat{Heartbeat: &weirv1.Heartbeat{Crews: []*weirv1.Crew{{}}}}})
	require.NoError(t, err)
	_, err = checker.Check(data, desc, true)
	require.NoError(t, err)
	_, err = checker.Check(bytes.Repeat(data, 2), desc, true)
	require.Error(t, err)
}

func TestAReportIsBoundedAndLosesItsTextBeforeItIsStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		received := make(chan fsm.PlacementReport, 1)
		c := apitest.New(t, 1)
		c.Server("s1").SetHooks(reportsTo(received))
		stream, err := weirv1.NewNodeSessionClient(c.Conn("s1")).Session(t.Context())
		require.NoError(t, err)
		require.NoError(t, stream.Send(&weirv1.SessionRequest{Message: &weirv1.SessionRequest_Hello{Hello: &weirv1.Hello{Node: "n"}}}))
		require.NoError(t, stream.Send(&weirv1.SessionRequest{Message: &weirv1.SessionRequest_Report{Report: &weirv1.Report{
			Reports: []*weirv1.PlacementReport{{
				What: weirv1.ReportKind_REPORT_KIND_STOPPED, Reason: strings.Repeat("R", 1000), Detail: "postgres://app:hunter2@db/app: refused",
			}},
		}}}))
		report := <-received
		require.Equal(t, "[see the log of agent n, failure 0.0]", report.Detail)
		require.Len(t, report.Reason, 128)
	})
}
