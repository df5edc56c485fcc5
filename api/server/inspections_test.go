package server_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/server"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/health"
	"github.com/weir-project/weir/dispatcher/changefeed/inspection"
	"github.com/weir-project/weir/fsm"
)

// inspectedState stands in for the leader's loop: it records inspections, and derives health from them.
type inspectedState struct {
	server.Leader

	mu       sync.Mutex
	sources  map[string]*health.Source
	failures map[string]string
}

func (s *inspectedState) ObserveSource(feed fsm.Changefeed, report *inspection.Report, failure string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sources[feed.Name], s.failures[feed.Name] = s.sources[feed.Name].Record(feed, 1, report, failure), failure
}

func (s *inspectedState) Health(_ context.Context, view *fsm.View, feed fsm.Changefeed) (health.Health, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return health.Evaluate(health.Input{View: view, NowMS: 1, Source: s.sources[feed.Name]}, feed), true
}

// withPausedChangefeeds runs a test on a cluster that inspects sources. sources has the changefeeds' URIs by name.
func withPausedChangefeeds(t *testing.T, sources map[string]string, run func(*testing.T, *slotFixture, *inspectedState)) {
	state := &inspectedState{sources: map[string]*health.Source{}, failures: map[string]string{}}
	withSlotFixture(t, func(t *testing.T, w *slotFixture) {
		w.delay = func() time.Duration { return 0 }
		for name, source := range sources {
			w.Log.MustApply(t, &fsm.CreateChangefeed{Name: name, Source: source, Sink: "sqlite:/" + name, SinkFenced: true, Start: fsm.At(100)})
			w.Log.MustApply(t, &fsm.PauseChangefeed{Name: name})
		}
		run(t, w, state)
	}, func(c *server.Config) {
		if c.ID == "s1" {
			state.Leader, c.Leader = c.Leader, state
		}
	})
}

// reporting makes the agents give one report for every changefeed, and returns a function that lists their tasks so far.
func (w *slotFixture) reporting(report *weirv1.SourceStatus) (tasks func() []*weirv1.Task) {
	var all []*weirv1.Task
	w.observe = func(task *weirv1.Task, result *weirv1.TaskResult) {
		all = append(all, task)
		for range task.GetInspections() {
			result.Sources = append(result.Sources, report)
		}
	}
	return func() []*weirv1.Task {
		w.mu.Lock()
		defer w.mu.Unlock()
		return all
	}
}

func TestEachSourceDatabaseIsInspectedOncePerRound(t *testing.T) {
	sources := map[string]string{"a1": sourceA, "a2": sourceA + "&ddl=recopy&exclude=x", "b": sourceB, "file": "wal2json:/log"}
	withPausedChangefeeds(t, sources, func(t *testing.T, w *slotFixture, _ *inspectedState) {
		tasks := w.reporting(&weirv1.SourceStatus{WalStatus: "reserved", RetainedBytes: 42, SafeWalBytes: new(int64(0))})
		w.agent("n1", nil)
		w.agent("n2", nil)
		time.Sleep(12 * time.Second)
		bySize := map[int]int{}
		for _, task := range tasks() {
			bySize[len(task.GetInspections())]++
		}
		require.Equal(t, map[int]int{1: 3, 2: 3}, bySize, "three rounds for each of two databases")
		feed, err := w.api.Changefeed(t.Context(), "a2", nil)
		require.NoError(t, err)
		require.EqualValues(t, 42, feed.GetHealth().GetSource().GetRetainedBytes())
		require.NotNil(t, feed.GetHealth().GetSource().SafeWalBytes, "no room differs from no limit")
	})
}

func TestALostSlotNeedsActionAndIsNotResumed(t *testing.T) {
	withPausedChangefeeds(t, map[string]string{"shop": sourceA}, func(t *testing.T, w *slotFixture, _ *inspectedState) {
		w.reporting(&weirv1.SourceStatus{WalStatus: "lost", Findings: []*weirv1.SourceFinding{
			{Severity: weirv1.Severity_SEVERITY_ACTION_REQUIRED, Reason: "SLOT_LOST", NextStep: inspection.NewCopyStep},
		}})
		w.agent("n1", nil)
		time.Sleep(time.Second)
		resp, err := weirv1.NewOverviewClient(w.api).ListConcerns(t.Context(), &weirv1.ListConcernsRequest{})
		require.NoError(t, err)
		var concerns []string
		for _, c := range resp.GetConcerns() {
			if c.GetChangefeed() == "shop" {
				concerns = append(concerns, c.GetSeverity().String()+" "+c.GetReason()+" "+c.GetCommand())
			}
		}
		require.Equal(t, []string{"SEVERITY_ACTION_REQUIRED SLOT_LOST weir changefeed resume shop --recopy"}, concerns)
	})
}
