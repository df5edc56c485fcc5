package server_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/weir-project/weir/api/internal/apitest"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

// uriField is a source or sink in the request of a method.
type uriField struct {
	method protoreflect.MethodDescriptor
	path   []protoreflect.FieldDescriptor
}

// uriFields finds the URIs of all unary methods, so that a new method is tested too.
func uriFields() (found []uriField) {
	var search func(protoreflect.MessageDescriptor, uriField)
	search = func(message protoreflect.MessageDescriptor, parent uriField) {
		for i := range message.Fields().Len() {
			field := message.Fields().Get(i)
			child := uriField{parent.method, append(slices.Clip(parent.path), field)}
			switch {
			case field.Message() != nil && !field.IsMap():
				search(field.Message(), child)
			case field.Kind() == protoreflect.StringKind && (field.Name() == "source" || field.Name() == "sink"):
				found = append(found, child)
			}
		}
	}
	for file := range func(yield func(protoreflect.FileDescriptor) bool) {
		protoregistry.GlobalFiles.RangeFilesByPackage("weir.v1", yield)
	} {
		for i := range file.Services().Len() {
			methods := file.Services().Get(i).Methods()
			for j := range methods.Len() {
				if method := methods.Get(j); !method.IsStreamingClient() {
					search(method.Input(), uriField{method: method})
				}
			}
		}
	}
	return found
}

func (f uriField) request(uri string) *dynamicpb.Message {
	request := dynamicpb.NewMessage(f.method.Input())
	parent := request.ProtoReflect()
	last := len(f.path) - 1
	for _, field := range f.path[:last] {
		parent = parent.Mutable(field).Message()
	}
	parent.Set(f.path[last], protoreflect.ValueOfString(uri))
	return request
}

func TestEveryMethodRejectsAPasswordBeforeProposing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := apitest.New(t, 2)
		follower := c.Conn("s2")
		before := c.Log.View().Meta().Index
		fields := uriFields()
		require.GreaterOrEqual(t, len(fields), 12)
		for _, f := range fields {
			name := fmt.Sprintf("/%s/%s", f.method.Parent().FullName(), f.method.Name())
			for uri, want := range map[string]string{
				"postgres://u:se?secret@h/d":     "contains a password",
				"host=h password=secret":         "contains a password",
				"app:secret@tcp(h:3306)/d":       "contains a password",
				"mysql -h db -u app -psecret db": "is not a URI",
			} {
				err := follower.Invoke(within(t, 20*time.Second), name, f.request(uri), dynamicpb.NewMessage(f.method.Output()))
				require.Equal(t, codes.InvalidArgument, status.Code(err), "%s: %v", name, err)
				require.ErrorContains(t, err, want, name)
				require.NotContains(t, status.Convert(err).Proto().String(), "secret", name)
			}
		}
		require.Equal(t, before, c.Log.View().Meta().Index)
	})
}

func TestURIsAreStoredInOneSpelling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := apitest.New(t, 1)
		for i, sink := range [][2]string{
			{"postgresql:///d?host=replica", "postgres://replica/d?sslmode=verify-full"},
			{"mysql://u@replica/d", "mysql://u@replica/d?tls=true"},
			{"mysql://u@other/d?tls=false", "mysql://u@other/d?tls=false"},
			{"kafka://b:9092/t?host=x&owner=ops@example.com", "kafka://b:9092/t?host=x&owner=ops@example.com"},
			{"memory", "memory"},
		} {
			name := fmt.Sprint("feed", i)
			_, err := c.Client().CreateChangefeed(within(t, 20*time.Second), &weirv1.CreateChangefeedRequest{
				Name: name, Source: "custom:log", Sink: sink[0], SinkFenced: true, Start: &weirv1.Position{Ts: 1},
				Tables: []*weirv1.TableSpec{{Name: "t"}},
			})
			require.NoError(t, err)
			feed, _ := c.Log.View().Changefeed(name)
			require.Equal(t, sink[1], feed.Sink)
		}
	})
}

// Commands pass a changefeed's URIs back to the cluster, also those that an earlier release has stored without a TLS mode.
func TestOnlyANewURIGetsATLSMode(t *testing.T) {
	withSlotFixture(t, func(t *testing.T, w *slotFixture) {
		const source, sink = "postgres://u@old/d", "mysql://u@old/d"
		w.Log.MustApply(t, &fsm.CreateChangefeed{Name: "old", Source: source, Sink: sink, SinkFenced: true})
		var used []string
		w.observe = func(task *weirv1.Task, _ *weirv1.TaskResult) {
			if kind := task.GetKind(); kind == weirv1.TaskKind_TASK_KIND_LIST_TABLES || kind == weirv1.TaskKind_TASK_KIND_LIST_LEFTOVERS {
				used = append(used, task.GetSource()+task.GetSink())
			}
		}
		w.agent("n1", nil)
		for _, uri := range []string{source, "postgres://u@new/d"} {
			_, err := weirv1.NewSourcesClient(w.api).ListSourceTables(t.Context(), &weirv1.ListSourceTablesRequest{Source: uri})
			require.NoError(t, err)
		}
		_, err := weirv1.NewSinksClient(w.api).ListLeftovers(t.Context(), &weirv1.ListLeftoversRequest{Changefeed: "removed", Sink: sink})
		require.NoError(t, err)
		require.Equal(t, []string{source, "postgres://u@new/d?sslmode=verify-full", sink}, used)
	})
}
