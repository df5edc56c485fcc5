package client_test

import (
	"context"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/internal/apitest"
	"github.com/weir-project/weir/api/server"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

func registrationOf(node fsm.NodeName) session.Registration {
	return session.Registration{Node: node, LeaseMS: 2000, ClockClass: fsm.ClockBootRaw, Protocol: session.Protocol, BootID: "boot"}
}

// shortWindow is a seeded cluster that caches responses for one second.
func shortWindow(t *testing.T, keep uint32) *apitest.Cluster {
	t.Helper()
	c := apitest.New(t, 2)
	c.Log.Seed(t)
	policy := fsm.DefaultPolicy()
	policy.KeepRequestsMS, policy.KeepRequests = 1000, keep
	c.Log.MustApply(t, &fsm.SetPolicy{Policy: policy})
	return c
}

// loseResponse applies the next proposal, runs then, and reports an unknown outcome.
func loseResponse(c *apitest.Cluster, then func()) {
	c.Server("s1").SetHooks(apitest.Hooks{After: func(context.Context, []fsm.Proposal) error {
		c.Server("s1").SetHooks(apitest.Hooks{})
		then()
		return &server.Error{Kind: server.UnknownOutcome}
	}})
}

func TestEveryCallWorksAfterTheWindowHasMoved(t *testing.T) {
	one := []*weirv1.OperatorSpec{add(1, "n1")}
	admitted := func(verdicts []*weirv1.AdmitVerdict, err error) error {
		if err == nil && verdicts[0].GetAdmission() == nil {
			return &client.Error{Reason: verdicts[0].GetRefusal().GetReason()}
		}
		return err
	}
	calls := map[string]func(context.Context, *client.Client, fsm.Incarnation) error{
		"register": func(ctx context.Context, cl *client.Client, _ fsm.Incarnation) error {
			_, err := cl.NodeDialer().Register(ctx, registrationOf("other"))
			return err
		},
		"goodbye": func(ctx context.Context, cl *client.Client, inc fsm.Incarnation) error {
			return cl.NodeDialer().Goodbye(ctx, fsm.Goodbye{Node: "old", Incarnation: inc})
		},
		"report exit": func(ctx context.Context, cl *client.Client, inc fsm.Incarnation) error {
			return cl.NodeDialer().ReportExit(ctx, "old", inc, "boot")
		},
		"new request": func(ctx context.Context, cl *client.Client, _ fsm.Incarnation) error {
			h, err := cl.NewRequest(ctx)
			if err == nil {
				_, err = cl.Admit(ctx, request(h, 1))
			}
			return err
		},
		"id only": func(ctx context.Context, cl *client.Client, _ fsm.Incarnation) error {
			_, err := cl.Admit(ctx, request(&weirv1.RequestHeader{RequestId: "mine"}, 1))
			return err
		},
		"admit many": func(ctx context.Context, cl *client.Client, _ fsm.Incarnation) error {
			return admitted(cl.AdmitMany(ctx, &weirv1.AdmitManyRequest{Operators: one}))
		},
		"admit batch": func(ctx context.Context, cl *client.Client, _ fsm.Incarnation) error {
			resp, err := cl.AdmitBatch(ctx, &weirv1.AdmitBatchRequest{Operators: one})
			return admitted(resp.GetVerdicts(), err)
		},
	}
	for name, call := range calls {
		for when, idle := range map[string]bool{"cached time": false, "idle and a response is lost": true} {
			t.Run(name+"/"+when, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := shortWindow(t, 100)
					c.Log.Pass(t, 1000)
					cl := c.Client()
					old, err := cl.NodeDialer().Register(t.Context(), registrationOf("old"))
					require.NoError(t, err)
					evictRequests(t, c)
					if idle {
						time.Sleep(time.Minute)
						loseResponse(c, func() {})
					}
					require.NoError(t, call(t.Context(), cl, old.Incarnation))
				})
			})
		}
	}
}

func TestABatchThatMayHaveBeenAppliedIsNeitherRestampedNorCalledRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := shortWindow(t, 100)
		loseResponse(c, func() { evictRequests(t, c) })
		_, err := c.Client().AdmitMany(t.Context(), &weirv1.AdmitManyRequest{Operators: []*weirv1.OperatorSpec{add(1, "n1")}})
		require.Equal(t, "REQUEST_TOO_OLD", client.Reason(err))
		require.Equal(t, client.Unknown, asError(t, err).Class)
		require.Equal(t, 1, c.Log.View().OperatorCount())
	})
}

func TestARequestOfLogTimeZeroIsNotAppliedTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := shortWindow(t, 100)
		require.Zero(t, c.Log.View().RequestTimeMS())
		h, err := c.Client().NewRequest(t.Context())
		require.NoError(t, err)
		_, err = c.Client().Admit(t.Context(), request(h, 1))
		require.NoError(t, err)
		evictRequests(t, c)
		_, err = c.Client().Admit(t.Context(), request(h, 1))
		require.Equal(t, "REQUEST_TOO_OLD", client.Reason(err))
	})
}

func TestAnUnknownRegistrationKeepsItsIDWhileNoServerLeads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := shortWindow(t, 100)
		dialer := c.Client().NodeDialer()
		loseResponse(c, c.NoLeader)
		for _, want := range []client.Class{client.Unknown, client.NotProposed} {
			_, err := dialer.Register(within(t, time.Second), registrationOf("new"))
			require.Equal(t, want, asError(t, err).Class)
		}
		c.Lead("s1")
		got, err := dialer.Register(t.Context(), registrationOf("new"))
		require.NoError(t, err)
		node, _ := c.Log.View().Node("new")
		require.Equal(t, node.Incarnation, got.Incarnation)
	})
}

func TestAPlainCallerNeedsOnlyARequestID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := shortWindow(t, 100)
		follower := weirv1.NewOperatorsClient(c.Conn("s2"))
		for i, id := range []string{"new cluster", "old cluster"} {
			for _, replayed := range []bool{false, true} {
				resp, err := follower.AdmitOperator(t.Context(), request(&weirv1.RequestHeader{RequestId: id}, uint64(i+1)))
				require.NoError(t, err, id)
				require.Equal(t, replayed, resp.GetHeader().GetReplayed(), id)
			}
			evictRequests(t, c)
		}
	})
}

// More than keep_requests requests within one tick move the window past the current log time.
func TestNewRequestsWaitOutABurst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := shortWindow(t, 2)
		ticking := make(chan struct{})
		defer func() { <-ticking }()
		go func() {
			defer close(ticking)
			for range 100 {
				time.Sleep(100 * time.Millisecond)
				c.Log.Commit(fsm.Proposal{Command: &fsm.Tick{ElapsedMS: 100}})
			}
		}()
		cl, batch := c.Client(), &weirv1.AdmitBatchRequest{Header: &weirv1.RequestHeader{RequestId: "batch"}}
		for range 10 {
			_, err := cl.AdmitOperator(t.Context(), add(1, "nowhere"))
			require.Equal(t, "UNKNOWN_NODE", client.Reason(err))
			batch.Operators = append(batch.Operators, add(1, "nowhere"))
		}
		resp, err := weirv1.NewOperatorsClient(c.Conn("s1")).AdmitBatch(t.Context(), batch)
		require.NoError(t, err)
		require.Len(t, resp.GetVerdicts(), 10)
		for _, v := range resp.GetVerdicts() {
			require.Equal(t, "UNKNOWN_NODE", v.GetRefusal().GetReason())
		}
	})
}

func TestALongRequesterNameIsTruncatedBetweenCharacters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cl := shortWindow(t, 100).Client()
		a, err := cl.Admit(t.Context(), request(&weirv1.RequestHeader{By: strings.Repeat("€", 30)}, 1))
		require.NoError(t, err)
		op, err := cl.Operator(t.Context(), a.GetOpId(), nil)
		require.NoError(t, err)
		require.Equal(t, strings.Repeat("€", 21), op.GetBy())
	})
}

func TestAGoodbyeOfAnySizeIsAccepted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := shortWindow(t, 100)
		node, _ := c.Log.View().Node("n1")
		g := fsm.Goodbye{Node: "n1", Incarnation: node.Incarnation}
		for i := range 300_000 {
			g.Stopped = append(g.Stopped, fsm.PlacementPosition{
				Dispatcher: fsm.DispatcherID(1<<32 + i), Epoch: math.MaxInt64, HasPosition: true,
				Position: fsm.Position{TS: math.MaxInt64, Stage: fsm.StageRows},
			})
		}
		require.NoError(t, c.Client().NodeDialer().Goodbye(t.Context(), g))
		node, _ = c.Log.View().Node("n1")
		require.Equal(t, fsm.NodeStatusGone, node.Status)
	})
}
