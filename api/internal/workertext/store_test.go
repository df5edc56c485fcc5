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

func worker(name fsm.NodeName) Sender { return Sender{Node: name, IsWorker: true} }

func (s *Store) expand(text string) string {
	return s.Show(&weirv1.Shard{Detail: text}, anyGroup).(*weirv1.Shard).GetDetail()
}

func TestAnOutageDisplacesOnlyItsOwnOldestErrors(t *testing.T) {
	var s Store
	parked := s.keep(worker("orders/a"), "failure 0", "no currency", true)
	other := s.keep(worker("mail/a"), "failure 1", "no route", false)
	first := s.keep(worker("orders/a"), "failure 2", "refused", false)
	long, last := strings.Repeat("x", 1024), ""
	for i := range 4 * MaxBytes / len(long) {
		last = s.keep(worker("orders/b"), "failure "+strconv.Itoa(i), long, false)
	}
	held := 0
	for reference := range s.entries {
		text := s.find(reference).text
		held += len(reference) + len(text)
	}
	require.Less(t, held, MaxBytes)
	require.Greater(t, held, MaxBytes/2)
	require.Equal(t, "no currency, no route, "+long, s.expand(parked+", "+other+", "+last))
	require.Regexp(t, "not in this server's memory.*the log of worker orders/a$", s.expand(first))
}

func TestShowLeavesASharedResponseUnchanged(t *testing.T) {
	var s Store
	own, foreign := s.keep(worker("orders/a,]"), "failure 1", "no currency.", false), s.keep(worker("mail/a"), "failure 1", "no route", false)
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
	s.TakeFromSession(worker("orders/a"), session.FromNode{Report: m})
	detail, token := m.FailureOf(&m.Reports[0])
	require.EqualValues(t, 7, token)
	require.NotContains(t, detail, "rejected")
	require.Equal(t, "rejected", s.expand(detail))
}

func TestANameThatLooksLikeAReferenceStaysAsItIs(t *testing.T) {
	var s Store
	name, failure := s.keep(worker("t/a"), "failure 1.2", "text", false), s.keep(worker("t/a"), "failure 3.4", "refused", false)
	shown := s.Show(&weirv1.Shard{Name: name, Detail: "shard " + name + ": " + failure}, anyGroup).(*weirv1.Shard)
	require.Equal(t, "[see the log of worker t/a, failure 1.2]", shown.GetName())
	require.Equal(t, "shard "+name+": refused", shown.GetDetail())
}

func TestATeamDoesNotSeeTheTextOfAnAgentWithItsGroupsName(t *testing.T) {
	var s Store
	concern := &weirv1.Concern{Cause: s.keep(Sender{Node: "orders"}, "failure 1.2", "a row", false)}
	shown := s.Show(concern, func(group string) bool { return group == "orders" }).(*weirv1.Concern)
	require.Contains(t, shown.GetCause(), "withheld; see the log of agent orders")
}
