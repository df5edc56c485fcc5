package server_test

import (
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

func TestARegistrationDeclaresLabelsAndAWeight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, cl := seeded(t)
		ctx := within(t, soonEnough)
		_, err := cl.NodeDialer().Register(ctx, session.Registration{
			Node: "n9", LeaseMS: 2000, ClockClass: 1, Protocol: 1, Labels: "disk=ssd,zone=a", Weight: 300,
		})
		require.NoError(t, err)
		node, err := cl.Node(ctx, "n9", nil)
		require.NoError(t, err)
		require.Equal(t, map[string]string{"disk": "ssd", "zone": "a"}, node.GetLabels())
		require.EqualValues(t, 300, node.GetWeight())

		// A separator in a value must not become a second label.
		_, err = weirv1.NewSchedulingClient(cl).ConfigureNode(ctx, &weirv1.ConfigureNodeRequest{
			Name: "n9", SetLabels: map[string]string{"a": "b,c=d"},
		})
		require.Equal(t, "MALFORMED", client.Reason(err))
	})
}

func TestReplacingThePolicyKeepsTheSchedulingSettingsThatItOmits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, cl := seeded(t)
		ctx := within(t, soonEnough)
		policy, err := cl.Policy(ctx, nil)
		require.NoError(t, err)
		replace := func(balanceOff *bool, moves *uint32) fsm.SchedulingPolicy {
			policy.BalanceOff, policy.MovesPerMinute, policy.SpreadChangefeeds, policy.PackRowsPerSecond = balanceOff, moves, nil, nil
			policy.MaxNodes++
			_, err := cl.SetPolicy(ctx, &weirv1.SetPolicyRequest{Policy: policy})
			require.NoError(t, err)
			require.Equal(t, policy.GetMaxNodes(), c.Log.View().Meta().Policy.MaxNodes)
			return c.Log.View().Meta().Policy.Scheduling
		}
		both := fsm.SchedulingPolicy{BalanceOff: true, MovesPerMinute: 9}
		require.Equal(t, both, replace(new(true), new(uint32(9))))
		require.Equal(t, both, replace(nil, nil), "an older client")
		require.Equal(t, fsm.SchedulingPolicy{BalanceOff: true}, replace(nil, new(uint32(0))))
		require.Zero(t, replace(new(false), nil))
	})
}

func TestAPinIsAChangeOfItsDispatcher(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, cl := seeded(t)
		for _, node := range []fsm.NodeName{"n2", ""} {
			c.Log.MustApply(t, &fsm.PinDispatcher{Dispatcher: 3, Node: node})
			resp, err := weirv1.NewChangesClient(cl).ListEntries(within(t, soonEnough), &weirv1.ListEntriesRequest{Descending: true, PageSize: 1})
			require.NoError(t, err)
			changes := resp.GetEntries()[0].GetChanges()
			require.Len(t, changes, 1)
			require.Equal(t, weirv1.ChangeType_CHANGE_TYPE_UPDATED, changes[0].GetType())
			require.EqualValues(t, 3, changes[0].GetDispatcher().GetId())
			require.EqualValues(t, node, changes[0].GetDispatcher().GetPinnedNode())
		}
	})
}

func TestTheLeaderExplainsPlacementAndShowsItsPlan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := seeded(t)
		c.Log.Run(t, 2, "n1")
		c.Log.MustApply(t, &fsm.PinDispatcher{Dispatcher: 2, Node: "n3"})
		ctx, follower, before := within(t, soonEnough), c.Conn("s2"), c.Log.View().Meta().Index

		plan, err := weirv1.NewSchedulingClient(follower).GetPlan(ctx, &weirv1.GetPlanRequest{})
		require.NoError(t, err)
		require.Len(t, plan.GetSteps(), int(plan.GetStepCount()))
		i := slices.IndexFunc(plan.GetSteps(), func(s *weirv1.PlannedStep) bool { return s.GetDispatchers()[0] == 2 })
		require.NotEqual(t, -1, i, "%v", plan)
		step := plan.GetSteps()[i]
		require.Equal(t, []string{"move", "feed", "t", "n1", "n3"},
			[]string{step.GetAction(), step.GetChangefeed(), step.GetTable(), step.GetFrom(), step.GetTo()})
		require.Contains(t, step.GetWhy(), "pin")
		require.Equal(t, before, c.Log.View().Meta().Index)

		explained, err := weirv1.NewExplainClient(follower).ExplainDispatcher(ctx, &weirv1.ExplainDispatcherRequest{Dispatcher: 2})
		require.NoError(t, err)
		require.Len(t, explained.GetPlacement().GetNodes(), 2)
		require.Contains(t, explained.GetPlacement().GetNodes()[0].GetText(), "pinned")

		stale := &weirv1.ReadOptions{Consistency: weirv1.Consistency_CONSISTENCY_STALE}
		explained, err = weirv1.NewExplainClient(follower).ExplainDispatcher(ctx, &weirv1.ExplainDispatcherRequest{Read: stale, Dispatcher: 2})
		require.NoError(t, err)
		require.Nil(t, explained.GetPlacement())
	})
}

func TestConcurrentUpdatesOfDifferentPlacementRulesBothApply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, cl := seeded(t)
		ctx, name := within(t, soonEnough), slices.Collect(c.Log.View().Changefeeds())[0].Name
		update := func(id, value, field string) error {
			_, err := weirv1.NewSchedulingClient(cl).SetPlacementRules(ctx, &weirv1.SetPlacementRulesRequest{
				Header: &weirv1.RequestHeader{RequestId: id}, Changefeed: name, UpdateFields: []string{field},
				Rules: &weirv1.PlacementRules{Require: map[string]string{"zone": value}, SpreadBy: value},
			})
			return err
		}
		for i := range 200 {
			a, b := "a"+strconv.Itoa(i), "b"+strconv.Itoa(i)
			var both sync.WaitGroup
			both.Go(func() { assert.NoError(t, update(a, a, "require")) })
			both.Go(func() { assert.NoError(t, update(b, b, "spread_by")) })
			both.Wait()
			feed, _ := c.Log.View().Changefeed(name)
			require.Equal(t, fsm.PlacementRules{Require: fsm.Labels("zone=" + a), SpreadBy: b}, feed.Placement)
		}
		require.NoError(t, update("a0", "a0", "require"), "a retry, although the other rule has changed since")
		require.Equal(t, "MALFORMED", client.Reason(update("c", "c", "spread")))
	})
}
