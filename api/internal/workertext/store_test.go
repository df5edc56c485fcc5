package workertext

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

func anyGroup(string) bool { return true }

func TestAnOutageDisplacesOnlyItsOwnOldestErrors(t *testing.T) {
	var s Store
	parked := s.keep("orders/a", "failure 0", "no currency", true)
	other := s.keep("mail/a", "failure 1", "no route", false)
	first := s.keep("orders/a", "failure 2", "refused", false)
	long, last := strings.Repeat("x", 1024), ""
	for i := range 4 * MaxBytes / len(long) {
		last = s.keep("orders/b", "failure "+strconv.Itoa(i), long, false)
	}
	held := 0
	for reference := range s.entries {
		text, _ := s.text(reference)
		held += len(reference) + len(text)
	}
	require.Less(t, held, MaxBytes)
	require.Greater(t, held, MaxBytes/2)
	require.Equal(t, "no currency, no route, "+long, s.Expand(parked+", "+other+", "+last, anyGroup))
	require.Regexp(t, "not in this server's memory.*the log of worker orders/a$", s.Expand(first, anyGroup))
}

func TestShowLeavesASharedResponseUnchanged(t *testing.T) {
	var s Store
	own, foreign := s.keep("orders/a,]", "failure 1", "no currency.", false), s.keep("mail/a", "failure 1", "no route", false)
	shared := &weirv1.ListShardsResponse{Shards: []*weirv1.Shard{{Detail: "Failed: " + own + "."}, {Detail: foreign}}}
	shown := s.Show(shared, func(group string) bool { return group == "orders" }).(*weirv1.ListShardsResponse)
	require.Equal(t, "Failed: no currency.", shown.GetShards()[0].GetDetail())
	require.Regexp(t, "withheld; see the log of worker mail/a", shown.GetShards()[1].GetDetail())
	require.Equal(t, foreign, shared.GetShards()[1].GetDetail())
}

func TestAFencedReportKeepsItsTokenAndItsParts(t *testing.T) {
	var s Store
	m := &session.Report{Reports: []fsm.PlacementReport{{Reason: "FENCED"}}}
	m.AddFailure(session.Pair{}, session.Failure{NewerToken: 7, Parts: session.Explanation{Summary: "rejected"}})
	s.TakeFromSession("orders/a", session.FromNode{Report: m})
	detail, token := m.FailureOf(&m.Reports[0])
	require.EqualValues(t, 7, token)
	require.NotContains(t, detail, "rejected")
	require.Equal(t, "rejected", s.Expand(detail, anyGroup))
}
