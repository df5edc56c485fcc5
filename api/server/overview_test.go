package server_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/internal/apitest"
	"github.com/weir-project/weir/api/server"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

func TestOwnershipPagesDescribeOneState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, cl := seeded(t)
		before := newest(c)
		list := func(req *weirv1.ListOwnershipRequest, betweenPages func()) (rows []string) {
			for page, err := range cl.Ownership(t.Context(), req) {
				require.NoError(t, err)
				i := 0
				for _, table := range page.GetTables() {
					for range table.GetRows() {
						owner := "-"
						if n := page.GetOwners()[i]; n != 0 {
							owner = page.GetNodes()[n-1].GetName()
						}
						rows = append(rows, fmt.Sprintf("%s[%s %d %s", table.GetName(), page.GetStartKeys()[i], page.GetIds()[i], owner))
						i++
					}
				}
				require.Len(t, page.GetIds(), i)
				betweenPages()
			}
			return rows
		}
		want := []string{"t[ 1 n1", "t[b 2 -", "t[c 3 -", "t[d 4 -", "u[ 5 -", "[ 6 n1"}
		id := fsm.DispatcherID(6)
		require.Equal(t, want, list(&weirv1.ListOwnershipRequest{PageSize: 2}, func() {
			id--
			c.Log.Run(t, id, "n2")
		}))
		c.Log.MustApply(t, &fsm.AdmitOperator{Op: fsm.OpSplit, Dispatcher: 1, SplitKeys: []string{"a"}})
		c.Log.Report(t, 1, fsm.ReportStopped)
		require.Equal(t, []string{"t[ 7 -", "t[a 8 -", "t[b 2 -", "t[c 3 n2", "t[d 4 n2", "u[ 5 n2", "[ 6 n1"},
			list(&weirv1.ListOwnershipRequest{Changefeed: "feed"}, func() {}), "in key order")

		for page, err := range cl.Ownership(t.Context(), &weirv1.ListOwnershipRequest{OmitKeys: true}) {
			require.NoError(t, err)
			require.Equal(t, []uint64{7, 8, 2, 3, 4, 5, 6}, page.GetIds())
			require.Zero(t, len(page.GetStartKeys())+len(page.GetStartTexts())+len(page.GetEndTexts()))
		}

		time.Sleep(2 * time.Minute) // the cached states expire
		require.Equal(t, want, list(&weirv1.ListOwnershipRequest{AtIndex: before}, func() {}))
		want[4] = "u[ 5 n2"
		require.Equal(t, want, list(&weirv1.ListOwnershipRequest{AtIndex: before + 1}, func() {}))

		time.Sleep(2 * time.Minute)
		c.Log.Compact(before)
		for reason, req := range map[string]*weirv1.ListOwnershipRequest{
			"INDEX_TOO_OLD": {AtIndex: before - 1}, "INDEX_NOT_YET": {AtIndex: 1000}, "UNKNOWN_CHANGEFEED": {Changefeed: "x"},
			"MALFORMED": {PageToken: "AAAAAAAAAAAA"},
		} {
			_, err := weirv1.NewOverviewClient(cl).ListOwnership(t.Context(), req)
			require.Equal(t, reason, client.Reason(err))
		}
	})
}

func TestKeysAndTokensAreReadable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, cl := seeded(t)
		key := "\x20\x80\x00\x00\x00\x00\x00\x00\x11"
		c.Log.MustApply(t, &fsm.AddTables{Changefeed: "feed", Tables: []fsm.TableSpec{{Name: "v", SplitKeys: []string{key}}}})
		c.Log.Run(t, 8, "n1")
		d, err := cl.Dispatcher(t.Context(), 8, nil)
		require.NoError(t, err)
		require.Equal(t, []string{"(17)", "", "7.1", fsm.Epoch(d.GetEpoch()).String(), ""}, []string{
			d.GetSpan().GetStartText(), d.GetSpan().GetEndText(), d.GetIncarnationText(), d.GetEpochText(), d.GetOperatorText(),
		})
		page, err := weirv1.NewOverviewClient(cl).ListOwnership(t.Context(), &weirv1.ListOwnershipRequest{})
		require.NoError(t, err)
		require.Equal(t, [][]string{{"", "(17)"}, {"(17)", ""}}, [][]string{page.GetStartTexts()[6:], page.GetEndTexts()[6:]})
	})
}

func moveRequest(id, by string, to string) *weirv1.AdmitOperatorRequest {
	return &weirv1.AdmitOperatorRequest{
		Header:   &weirv1.RequestHeader{RequestId: id, By: by},
		Operator: &weirv1.OperatorSpec{Kind: weirv1.OperatorKind_OPERATOR_KIND_MOVE, Dispatcher: 1, FromAny: true, To: to},
	}
}

func TestARejectionNamesTheWinnersRequester(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, cl := seeded(t)
		won, err := cl.Admit(t.Context(), moveRequest("a", "ann", "n2"))
		require.NoError(t, err)
		loser := moveRequest("b", "bob", "n3")
		dry, err := weirv1.NewExplainClient(cl).DryRun(t.Context(), &weirv1.DryRunRequest{Request: &weirv1.DryRunRequest_AdmitOperator{AdmitOperator: loser}})
		require.NoError(t, err)
		batch, err := weirv1.NewOperatorsClient(cl).AdmitBatch(t.Context(), &weirv1.AdmitBatchRequest{Operators: []*weirv1.OperatorSpec{loser.GetOperator()}})
		require.NoError(t, err)
		many, err := weirv1.NewOperatorsClient(cl).AdmitMany(t.Context(), &weirv1.AdmitManyRequest{Operators: []*weirv1.OperatorSpec{loser.GetOperator()}})
		require.NoError(t, err)
		_, err = cl.Admit(t.Context(), loser)
		for i, facts := range []map[string]string{
			asError(t, err).Facts, dry.GetVerdict().GetFacts(), batch.GetVerdicts()[0].GetRefusal().GetFacts(),
			many.GetVerdicts()[0].GetRefusal().GetFacts(),
		} {
			require.Equal(t, "ann", facts["by"], i)
			require.Equal(t, fsm.OpID(won.GetOpId()).String(), facts["operator_text"], i)
		}
	})
}

func TestEntriesHaveVerdictsAndChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, cl := seeded(t)
		from := newest(c) + 1
		_, err := cl.Admit(t.Context(), moveRequest("a", "ann", "n2"))
		require.NoError(t, err)
		_, err = cl.Admit(t.Context(), moveRequest("b", "bob", "n3"))
		require.Error(t, err)
		for range 2100 { // more than the first descending page scans
			c.Log.MustApply(t, &fsm.Tick{})
		}
		c.Log.MustApply(t, &fsm.FenceNode{Node: "n3", Why: "test"})
		list := func(req *weirv1.ListEntriesRequest) (lines []string) {
			for e, err := range cl.Entries(t.Context(), req) {
				require.NoError(t, err)
				command := e.GetCommands()[0]
				lines = append(lines, fmt.Sprintf("%d %s %s %s %d",
					e.GetIndex()-from, command.GetKind(), command.GetBy(), command.GetVerdict().GetReason(), e.GetChangeCount()))
			}
			return lines
		}
		all := []string{"0 admit-operator ann ACCEPTED 2", "1 admit-operator bob OPERATOR_EXISTS 0", "2102 fence-node  ACCEPTED 1"}
		require.Equal(t, all, list(&weirv1.ListEntriesRequest{FromIndex: from, PageSize: 2}))
		require.Equal(t, all[1:], list(&weirv1.ListEntriesRequest{Filter: &weirv1.ChangeFilter{Node: "n3"}, FromIndex: from}))
		require.Equal(t, []string{all[1], "2 tick  ACCEPTED 0"}, list(&weirv1.ListEntriesRequest{FromIndex: from + 1, ToIndex: from + 2, Periodic: true}))
		require.Empty(t, list(&weirv1.ListEntriesRequest{Filter: &weirv1.ChangeFilter{Dispatcher: 2}, FromIndex: from, ToIndex: from + 5}))
		slices.Reverse(all)
		require.Equal(t, all, list(&weirv1.ListEntriesRequest{FromIndex: from, Descending: true, PageSize: 1}))

		c.Log.Compact(from)
		require.Equal(t, all[1:2], list(&weirv1.ListEntriesRequest{ToIndex: from + 5}), "from the oldest entry that can be replayed")
		_, err = weirv1.NewChangesClient(cl).ListEntries(t.Context(), &weirv1.ListEntriesRequest{FromIndex: from})
		require.Equal(t, "INDEX_TOO_OLD", client.Reason(err))
	})
}

func TestConcernsNameTheNextStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := apitest.New(t, 2, func(c *server.Config) { c.Version = "v9" })
		c.Log.Seed(t)
		cl := c.Client("s1")
		concerns := func() (lines []string) {
			resp, err := cl.Concerns(t.Context(), &weirv1.ListConcernsRequest{})
			require.NoError(t, err)
			for _, x := range resp.GetConcerns() {
				require.NotEmpty(t, x.GetSummary())
				require.NotEmpty(t, x.GetNextStep())
				lines = append(lines, fmt.Sprintf("%d %s %s|%s|%s", x.GetSeverity(), x.GetReason(), x.GetSubject(), x.GetCommand(), x.GetStatement()))
			}
			return lines
		}
		require.Empty(t, concerns())
		status, err := cl.Status(t.Context(), true, nil)
		require.NoError(t, err)
		require.Equal(t, "v9", status.GetMembers()[1].GetVersion())

		op := c.Log.MustApply(t, &fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: 1, To: "n1"}).Facts.Operator
		c.Log.MustApply(t, &fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: 2, To: "n1"})
		c.Log.Pass(t, c.Log.View().Meta().Policy.OperatorDeadlineMS+1)
		c.Log.MustApply(t, &fsm.FenceNode{Node: "n2"})
		c.Log.MustApply(t, &fsm.CreateChangefeed{Name: "b", Source: "wal2json:x", Sink: "sqlite:z", SinkFenced: true})
		c.Log.Run(t, 7, "n3")
		d, _ := c.Log.View().Dispatcher(7)
		c.Log.MustApply(t, &fsm.ReportPlacements{Node: "n3", Incarnation: d.Incarnation, Reports: []fsm.PlacementReport{{
			Dispatcher: 7, Epoch: d.Epoch, What: fsm.ReportStopped, Fatal: true, Reason: "MISMATCH",
			Detail: `table t at the sink: it has no column c, which the source sends as int; add it at the sink: ALTER TABLE "t" ADD COLUMN "c" numeric(9,2)`,
		}}})
		c.Log.MustApply(t, &fsm.StartDrain{Node: "n1"})
		c.Log.MustApply(t, &fsm.StartDrain{Node: "n3"})
		require.NoError(t, c.Stop("s2"))
		got := concerns()
		require.ElementsMatch(t, []string{
			"1 SERVER_UNREACHABLE server s2|weir cluster status|",
			"2 DRAIN_BLOCKED node n1|weir node clear n1|",
			fmt.Sprintf("2 OPERATOR_STUCK add operator %s|weir operator explain %[1]s|", op),
			`2 MISMATCH changefeed b|weir changefeed resume b|ALTER TABLE "t" ADD COLUMN "c" numeric(9,2)`,
			"1 NODE_FENCED node n2||",
		}, got)
		require.Regexp(t, "^1 ", got[3], "warnings come last")
	})
}
