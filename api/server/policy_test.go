package server_test

import (
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

func TestConcurrentPolicyUpdatesAllTakeEffect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, cl := seeded(t)
		ctx, want := within(t, soonEnough), &weirv1.Policy{}
		fields := want.ProtoReflect().Descriptor().Fields()
		var callers sync.WaitGroup
		for i := range fields.Len() {
			f, one := fields.Get(i), &weirv1.Policy{}
			if f.HasPresence() { // its values depend on each other
				want.ProtoReflect().Set(f, f.Default())
				continue
			}
			value := protoreflect.ValueOf(map[protoreflect.Kind]any{
				protoreflect.BoolKind: true, protoreflect.Uint32Kind: uint32(2000 + i), protoreflect.Uint64Kind: uint64(2000 + i),
			}[f.Kind()])
			want.ProtoReflect().Set(f, value)
			one.ProtoReflect().Set(f, value)
			callers.Go(func() {
				_, err := cl.SetPolicy(ctx, &weirv1.SetPolicyRequest{Policy: one, UpdateFields: []string{string(f.Name())}})
				assert.NoError(t, err)
			})
		}
		callers.Wait()
		got, err := cl.Policy(ctx, nil)
		require.NoError(t, err)
		require.Equal(t, want.String(), got.String())
	})
}

func TestARepeatedPolicyUpdateReturnsItsFirstResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, cl := seeded(t)
		set := func(id string, value uint32, fields ...string) (*weirv1.ResponseHeader, error) {
			return cl.SetPolicy(within(t, soonEnough), &weirv1.SetPolicyRequest{
				Header: &weirv1.RequestHeader{RequestId: id}, Policy: &weirv1.Policy{MaxNodes: value, MaxOperators: value}, UpdateFields: fields,
			})
		}
		first, err := set("a", 5, "max_nodes")
		require.NoError(t, err)
		_, err = set("b", 6, "max_nodes", "max_operators")
		require.NoError(t, err)
		again, err := set("a", 5, "max_nodes")
		require.NoError(t, err)
		require.True(t, again.GetReplayed())
		require.Equal(t, first.GetIndex(), again.GetIndex())
		_, err = set("a", 7, "max_nodes")
		require.Equal(t, "REQUEST_ID_REUSED", asError(t, err).Reason)
		require.Equal(t, uint32(6), c.Log.View().Meta().Policy.MaxNodes)
		_, err = set("c", 1, "nope")
		require.Equal(t, "MALFORMED", asError(t, err).Reason)
	})
}

func TestTheSpanPolicyIsSetWithOrWithoutUpdateFields(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, cl := seeded(t)
		ctx := within(t, soonEnough)
		policy, err := cl.Policy(ctx, nil)
		require.NoError(t, err)
		names := []string{"split_rows_per_second", "merge_rows_per_second", "load_window_ms"}
		for _, fields := range [][]string{names, nil} {
			*policy.SplitRowsPerSecond, *policy.MergeRowsPerSecond, *policy.LoadWindowMs = 0, 0, 0
			_, err = cl.SetPolicy(ctx, &weirv1.SetPolicyRequest{Policy: policy, UpdateFields: fields})
			require.NoError(t, err)

			*policy.SplitRowsPerSecond, *policy.MergeRowsPerSecond, *policy.LoadWindowMs = 400, 100, 20_000
			_, err = cl.SetPolicy(ctx, &weirv1.SetPolicyRequest{Policy: policy, UpdateFields: fields})
			require.NoError(t, err)
			require.Equal(t, fsm.SpanPolicy{SplitRate: 400, MergeRate: 100, WindowMS: 20_000}, c.Log.View().Meta().Policy.Spans)
			got, err := cl.Policy(ctx, nil)
			require.NoError(t, err)
			require.Equal(t, policy.String(), got.String())
		}
	})
}
