package server_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

func TestAFingerprintIdentifiesARequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, cl := seeded(t)
		ctx := within(t, soonEnough)
		drain := func(id, fingerprint, node string) (replayed bool, reason string) {
			resp, err := weirv1.NewNodesClient(cl).StartDrain(ctx, &weirv1.StartDrainRequest{
				Header: &weirv1.RequestHeader{RequestId: id, Fingerprint: fingerprint}, Name: node,
			})
			return resp.GetHeader().GetReplayed(), client.Reason(err)
		}
		expect := func(wantReplayed bool, wantReason, id, fingerprint, node string) {
			t.Helper()
			replayed, reason := drain(id, fingerprint, node)
			require.Equal(t, wantReason, reason)
			require.Equal(t, wantReplayed, replayed)
		}
		matches := func(id, fingerprint string) bool {
			resp, err := weirv1.NewExplainClient(cl).ExplainRequest(ctx, &weirv1.ExplainRequestRequest{RequestId: id, Fingerprint: fingerprint})
			require.NoError(t, err)
			return resp.GetFingerprintMatches()
		}

		expect(false, "", "before", "", "n1")
		expect(false, "REQUEST_ID_REUSED", "before", "f", "n2")
		expect(true, "", "before", "f", "n1")
		require.False(t, matches("before", "f"))
		c.Log.MustApply(t, &fsm.ClearDrain{Node: "n1"})

		expect(false, "", "after", "f", "n1")
		expect(true, "", "after", "f", "n2")
		expect(false, "REQUEST_ID_REUSED", "after", "g", "n1")
		expect(false, "REQUEST_ID_REUSED", "after", "", "n1")
		require.True(t, matches("after", "f"))
		require.False(t, matches("after", "g"))
		expect(false, "MALFORMED", "long", strings.Repeat("f", 65), "n1")
	})
}

func TestARejectedStartIsStoredUnderAFingerprint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, cl := seeded(t)
		c.Log.MustApply(t, &fsm.CreateChangefeed{
			Name: "ahead", Source: "wal2json:a", Sink: "sqlite:b", SinkFenced: true, Start: fsm.At(100), Tables: []fsm.TableSpec{{Name: "t"}},
		})
		_, err := weirv1.NewTablesClient(cl).AddTables(within(t, soonEnough), &weirv1.AddTablesRequest{
			Header: &weirv1.RequestHeader{RequestId: "r", Fingerprint: "f"}, Changefeed: "ahead",
			Tables: []*weirv1.TableSpec{{Schema: "public", Name: "late"}}, Start: &weirv1.Position{Ts: 1, Stage: weirv1.Stage_STAGE_ROWS},
		})
		require.Equal(t, "START_TOO_OLD", client.Reason(err))
		stored, _ := c.Log.View().Request("r")
		require.Equal(t, fsm.StartTooOld, stored.Verdict.Reason)
	})
}

func TestANodeCannotSendAFingerprint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, cl := seeded(t)
		err := cl.Invoke(within(t, soonEnough), weirv1.NodeSession_Register_FullMethodName, &weirv1.RegisterRequest{
			Header: &weirv1.RequestHeader{RequestId: "r", Fingerprint: "f"},
		}, &weirv1.RegisterResponse{})
		require.ErrorContains(t, err, "header.fingerprint")
	})
}
