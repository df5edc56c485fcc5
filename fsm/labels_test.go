package fsm_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

func TestLabelsAreSortedByKeyAndMatchedWhole(t *testing.T) {
	// As text, "a.b=1" would sort before "a=10".
	labels, err := fsm.ParseLabels("zone=eu-1", "a.b=1", "a=10")
	require.NoError(t, err)
	require.Equal(t, fsm.Labels("a=10,a.b=1,zone=eu-1"), labels)
	for required, want := range map[fsm.Labels]bool{
		"": true, "a=10": true, "a=10,zone=eu-1": true, "a=1": false, "b=1": false, "zone=eu": false, "a=10,rack=1": false,
	} {
		require.Equal(t, want, labels.Includes(required), "%s", required)
	}
	for _, pair := range []string{"", "a", "a=", "=b", "a=b=c", "a=b,c=d", "a=b c", "a=\x1b", "ü=b", "a=" + strings.Repeat("x", 64)} {
		_, err := fsm.ParseLabels(pair)
		require.ErrorContains(t, err, "is not a label", "%q", pair)
	}
}

// newLevel4 returns a function that applies commands to a cluster with the node n1.
func newLevel4(t *testing.T) (*fsm.State, func(fsm.Command) fsm.Verdict) {
	t.Helper()
	s := fsm.New()
	s.SimulateLevel(fsm.Level4)
	apply := func(c fsm.Command) fsm.Verdict {
		return s.Apply(fsm.Entry{Index: s.Meta().Index + 1, Term: 1, Proposals: []fsm.Proposal{{Term: 1, Command: c}}})[0]
	}
	apply(&fsm.BeginTerm{Server: "s1"})
	apply(&fsm.BeginGeneration{Generation: 1, Cluster: "c", Why: fsm.GenerationBootstrap})
	require.True(t, apply(&fsm.RegisterNode{Node: "n1", LeaseMS: 2000, ClockClass: 1, Protocol: 1}).OK())
	return s, apply
}

func TestANodeHasAtMostMaxLabels(t *testing.T) {
	_, apply := newLevel4(t)
	for i := range fsm.MaxLabels {
		require.True(t, apply(&fsm.ConfigureNode{Node: "n1", SetLabels: fsm.Labels(fmt.Sprintf("k%d=v", i))}).OK())
	}
	require.Contains(t, apply(&fsm.ConfigureNode{Node: "n1", SetLabels: "zone=a"}).Sentence(), "33 labels, and the limit is 32")
	require.True(t, apply(&fsm.ConfigureNode{Node: "n1", SetLabels: "zone=a", RemoveLabels: []string{"k0"}}).OK())
}

func TestPinsAreLimited(t *testing.T) {
	s, apply := newLevel4(t)
	keys := make([]string, fsm.MaxPins)
	for i := range keys {
		keys[i] = fmt.Sprintf("k%05d", i)
	}
	apply(&fsm.CreateChangefeed{Name: "f", Source: "a:", Sink: "b:", SinkFenced: true, Tables: []fsm.TableSpec{{Name: "t", SplitKeys: keys}}})
	for id := range fsm.DispatcherID(fsm.MaxPins) {
		require.True(t, apply(&fsm.PinDispatcher{Dispatcher: id + 1, Node: "n1"}).OK())
	}
	v := apply(&fsm.PinDispatcher{Dispatcher: fsm.MaxPins + 1, Node: "n1"})
	require.Equal(t, "this would make 10001 pinned dispatchers, and the limit is 10000; unpin some, or require labels instead", v.Sentence())
	require.True(t, apply(&fsm.PinDispatcher{Dispatcher: 1, Node: "n1"}).OK(), "an existing pin can be set again")

	epoch := apply(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: 1, To: "n1"}).Facts.Epoch
	node, _ := s.Node("n1")
	apply(&fsm.ReportPlacements{Node: "n1", Incarnation: node.Incarnation, Reports: []fsm.PlacementReport{
		{Dispatcher: 1, Epoch: epoch, What: fsm.ReportRunning},
	}})
	split := &fsm.AdmitOperator{Op: fsm.OpSplit, Dispatcher: 1, SplitKeys: []string{"a"}}
	require.Equal(t, fsm.LimitReached, apply(split).Reason)
	apply(&fsm.PinDispatcher{Dispatcher: 2})
	require.True(t, apply(split).OK())
}

func TestSetPolicyWithoutSchedulingSettingsKeepsThem(t *testing.T) {
	s, apply := newLevel4(t)
	withSettings := fsm.DefaultPolicy()
	withSettings.Scheduling.BalanceOff = true
	require.True(t, apply(&fsm.SetPolicy{Policy: withSettings}).OK())
	require.True(t, apply(&fsm.SetPolicy{Policy: fsm.DefaultPolicy()}).OK())
	require.Equal(t, withSettings, s.Meta().Policy)
	s.SimulateLevel(fsm.Level3)
	require.Equal(t, fsm.FeatureLevel, apply(&fsm.SetPolicy{Policy: withSettings}).Reason)
}
