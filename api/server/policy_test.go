package server_test

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/internal/apitest"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

func setLevel(t *testing.T, c *apitest.Cluster, level uint32) {
	for s := range c.Log.View().Servers() {
		c.Log.MustApply(t, &fsm.AnnounceServer{Server: s.ID, Address: s.Address, HighestLevel: level})
	}
	c.Log.MustApply(t, &fsm.SetFeatureLevel{Level: level})
}

func atEachLevel(t *testing.T, test func(t *testing.T, c *apitest.Cluster, cl *client.Client)) {
	for level := uint32(fsm.Level1); level <= fsm.HighestLevel; level++ {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, cl := seeded(t)
				setLevel(t, c, level)
				test(t, c, cl)
			})
		})
	}
}

func TestConcurrentPolicyUpdatesAllTakeEffect(t *testing.T) {
	atEachLevel(t, func(t *testing.T, _ *apitest.Cluster, cl *client.Client) {
		ctx, want := within(t, soonEnough), &weirv1.Policy{}
		fields := want.ProtoReflect().Descriptor().Fields()
		var callers sync.WaitGroup
		for i := range fields.Len() {
			f, one := fields.Get(i), &weirv1.Policy{}
			if f.HasPresence() { // the span policy, which needs level 3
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
	atEachLevel(t, func(t *testing.T, c *apitest.Cluster, cl *client.Client) {
		set := func(id string, value uint32, fields ...string) (*weirv1.ResponseHeader, error) {
			return cl.SetPolicy(within(t, soonEnough), &weirv1.SetPolicyRequest{
				Header: &weirv1.RequestHeader{RequestId: id}, Policy: &weirv1.Policy{MaxNodes: value, MaxOperators: value}, UpdateFields: fields,
			})
		}
		first, err := set("a", 5, "max_nodes")
		require.NoError(t, err)
		_, err = set("b", 6, "max_nodes", "max_operators")
		require.NoError(t, err)
		for range 2 { // before and after an upgrade
			again, err := set("a", 5, "max_nodes")
			require.NoError(t, err)
			require.True(t, again.GetReplayed())
			require.Equal(t, first.GetIndex(), again.GetIndex())
			_, err = set("a", 7, "max_nodes")
			require.Equal(t, "REQUEST_ID_REUSED", asError(t, err).Reason)
			setLevel(t, c, fsm.HighestLevel)
		}
		require.Equal(t, uint32(6), c.Log.View().Meta().Policy.MaxNodes)
		_, err = set("c", 1, "nope")
		require.Equal(t, "MALFORMED", asError(t, err).Reason)
	})
}

func TestSpanPolicyIsNotProposedBelowLevel3(t *testing.T) {
	atEachLevel(t, func(t *testing.T, c *apitest.Cluster, cl *client.Client) {
		ctx := within(t, soonEnough)
		policy, err := cl.Policy(ctx, nil)
		require.NoError(t, err)
		names := []string{"split_rows_per_second", "merge_rows_per_second", "load_window_ms"}
		for _, fields := range [][]string{names, nil} {
			*policy.SplitRowsPerSecond, *policy.MergeRowsPerSecond, *policy.LoadWindowMs = 0, 0, 0
			_, err = cl.SetPolicy(ctx, &weirv1.SetPolicyRequest{Policy: policy, UpdateFields: fields})
			require.NoError(t, err, "zero is valid at every level")

			before := c.Log.View().Meta()
			*policy.SplitRowsPerSecond, *policy.MergeRowsPerSecond, *policy.LoadWindowMs = 400, 100, 20_000
			_, err = cl.SetPolicy(ctx, &weirv1.SetPolicyRequest{Policy: policy, UpdateFields: fields})
			if before.Level < fsm.Level3 {
				require.Equal(t, "FEATURE_LEVEL", asError(t, err).Reason)
				require.Equal(t, before.Index, c.Log.View().Meta().Index)
				continue
			}
			require.NoError(t, err)
			require.Equal(t, fsm.SpanPolicy{SplitRate: 400, MergeRate: 100, WindowMS: 20_000}, c.Log.View().Meta().Policy.Spans)
			got, err := cl.Policy(ctx, nil)
			require.NoError(t, err)
			require.Equal(t, policy.String(), got.String())
		}
	})
}
