package server_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/internal/apitest"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/changefeed/slotname"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader"
)

const (
	sourceA, sourceB = "postgres://u@a/db?sslmode=verify-full", "postgres://u@b/db?sslmode=verify-full"
	createSlot       = weirv1.TaskKind_TASK_KIND_CREATE_SLOT
	dropSlot         = weirv1.TaskKind_TASK_KIND_DROP_SLOT
)

// slotFixture is a cluster under fake time whose task workers act on simulated databases. Its changefeed is named shop.
type slotFixture struct {
	*apitest.Cluster
	t   *testing.T
	api *client.Client

	mu    sync.Mutex
	slots map[string]bool // by source
	runs  uint64
	fail  map[weirv1.TaskKind]error
	// delay passes before and after each task's effect, even if the task has been canceled.
	delay func() time.Duration
	// observe, if set, sees each task and its result.
	observe func(*weirv1.Task, *weirv1.TaskResult)
}

func withSlotFixture(t *testing.T, run func(*testing.T, *slotFixture), options ...apitest.Option) {
	synctest.Test(t, func(t *testing.T) {
		w := &slotFixture{Cluster: apitest.New(t, 2, options...), t: t, slots: map[string]bool{}, fail: map[weirv1.TaskKind]error{}}
		w.api, w.delay = w.Client(), func() time.Duration { return time.Second }
		t.Cleanup(func() { time.Sleep(20 * time.Second) }) // lets the delays end
		run(t, w)
	})
}

func (w *slotFixture) register(name fsm.NodeName) fsm.Facts {
	return w.Log.MustApply(w.t, &fsm.RegisterNode{Node: name, LeaseMS: 2000, ClockClass: 1, Protocol: 1}).Facts
}

func (w *slotFixture) agent(name fsm.NodeName, denial error) (kill func()) {
	node := w.register(name)
	ctx, cancel := context.WithCancel(w.t.Context())
	go (&apitest.Agent{Node: node, Leader: weirv1.NewNodeTasksClient(w.Client()), Run: w.run, Denial: denial}).Serve(ctx)
	synctest.Wait()
	return func() {
		cancel()
		w.Log.MustApply(w.t, &fsm.Goodbye{Node: name, Incarnation: node.Incarnation})
	}
}

func (w *slotFixture) run(ctx context.Context, task *weirv1.Task, confirm func(context.Context) error) (*weirv1.TaskResult, error) {
	w.mu.Lock()
	before, after := w.delay(), w.delay()
	w.mu.Unlock()
	time.Sleep(before)
	defer time.Sleep(after)
	if err := confirm(context.WithoutCancel(ctx)); err != nil {
		return nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.runs++ // no two plans are equal
	result, err := &weirv1.TaskResult{Start: &weirv1.Position{Ts: w.runs}}, w.fail[task.GetKind()]
	switch kind := task.GetKind(); {
	case kind == createSlot: // even if it then fails
		assert.Equal(w.t, fsm.ChangefeedIsCreating, w.feed().Status, "a slot was created without a reservation")
		w.slots[task.GetSource()] = true
	case kind == dropSlot && err == nil:
		assert.NotContains(w.t, []fsm.ChangefeedStatus{fsm.ChangefeedRunning, fsm.ChangefeedIsCreating}, w.feed().Status,
			"a slot in use was dropped")
		delete(w.slots, task.GetSource())
	case w.slots[task.GetSource()]:
		result.Slots = []*weirv1.Slot{{Name: slotname.Of(apitest.ClusterID, "shop")}}
	}
	if w.observe != nil {
		w.observe(task, result)
	}
	return result, err
}

func (w *slotFixture) failing(kind weirv1.TaskKind, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.fail[kind] = err
}

func (w *slotFixture) held() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Sorted(maps.Keys(w.slots))
}

func (w *slotFixture) feed() fsm.Changefeed {
	feed, _ := w.Log.View().Changefeed("shop")
	return feed
}

func plannedCreate(id, source string) *weirv1.CreateChangefeedRequest {
	return &weirv1.CreateChangefeedRequest{
		Header: &weirv1.RequestHeader{RequestId: id}, Name: "shop", Source: source, Sink: "sqlite:/x",
		Validation: weirv1.Validation_VALIDATION_STRICT,
	}
}

func (w *slotFixture) create(id, source string) error {
	_, err := w.api.CreateChangefeed(w.t.Context(), plannedCreate(id, source))
	return err
}

func (w *slotFixture) requireGone() {
	w.t.Helper()
	time.Sleep(15 * time.Second)
	require.Zero(w.t, w.feed())
	require.Empty(w.t, w.held())
}

func (w *slotFixture) requireStuck(cause string) {
	w.t.Helper()
	time.Sleep(10 * time.Second)
	feed, err := w.api.Changefeed(w.t.Context(), "shop", nil)
	require.NoError(w.t, err)
	require.Equal(w.t, "SLOT_CLEANUP_FAILED", feed.GetHealth().GetReason())
	require.Contains(w.t, feed.GetHealth().GetDetail(), cause)
}

func TestPlannedRequestReturnsItsFirstResult(t *testing.T) {
	withSlotFixture(t, func(t *testing.T, w *slotFixture) {
		w.agent("n1", nil)
		w.failing(createSlot, &dispatcher.StopError{Reason: "WAL_SENDERS_FULL", Text: "full"})
		for range 2 {
			var e *client.Error
			require.ErrorAs(t, w.create("rejected", sourceA), &e)
			require.Equal(t, []any{"WAL_SENDERS_FULL", client.Invalid}, []any{e.Reason, e.Class})
			require.Empty(t, w.held())
			require.Zero(t, w.feed())
			w.failing(createSlot, nil)
		}
		require.NoError(t, w.create("accepted", sourceA))
		w.Log.MustApply(t, &fsm.RemoveChangefeed{Name: "shop"})
		w.Lead("s2")
		w.requireGone()
		require.NoError(t, w.create("accepted", sourceA))
		require.Equal(t, "REQUEST_ID_REUSED", client.Reason(w.create("accepted", sourceB)))
		dry, err := w.api.DryRun(t.Context(),
			&weirv1.DryRunRequest{Request: &weirv1.DryRunRequest_CreateChangefeed{CreateChangefeed: plannedCreate("", sourceA)}})
		require.NoError(t, err)
		require.True(t, dry.GetVerdict().GetAccepted())
		w.requireGone()
	})
}

func TestTaskFindsACapableAgent(t *testing.T) {
	withSlotFixture(t, func(t *testing.T, w *slotFixture) {
		w.register("an-older-agent")
		require.Equal(t, "NO_CAPABLE_NODE", client.Reason(w.create("first", sourceA)))
		w.agent("n1", &dispatcher.StopError{Reason: dispatcher.ReasonNotAllowed})
		require.Equal(t, dispatcher.ReasonNotAllowed, client.Reason(w.create("second", sourceA)))
		time.AfterFunc(3500*time.Millisecond, w.agent("n2", nil)) // dies after creating the slot
		w.agent("n3", nil)
		require.NoError(t, w.create("first", sourceA))
		require.Equal(t, []string{sourceA}, w.held())
	})
}

func TestRemovalStaysVisibleUntilTheSlotIsGone(t *testing.T) {
	withSlotFixture(t, func(t *testing.T, w *slotFixture) {
		kill := w.agent("n1", nil)
		require.NoError(t, w.create("", sourceA))
		drop := &weirv1.DropSlotRequest{Source: sourceA, Slot: slotname.Of(apitest.ClusterID, "shop")}
		_, err := weirv1.NewSourcesClient(w.api).DropSlot(t.Context(), drop)
		require.Equal(t, "SLOT_IN_USE", client.Reason(err))
		kill()
		w.Log.MustApply(t, &fsm.RemoveChangefeed{Name: "shop"})
		w.requireStuck("NO_CAPABLE_NODE")
		w.failing(dropSlot, errors.New("connection refused"))
		w.agent("n1", nil)
		w.requireStuck("connection refused")
		require.Equal(t, "CHANGEFEED_REMOVING", client.Reason(w.create("", sourceA)))

		_, err = weirv1.NewChangefeedsClient(w.api).RemoveChangefeed(t.Context(), &weirv1.RemoveChangefeedRequest{Name: "shop", KeepSlot: true})
		require.NoError(t, err)
		w.failing(dropSlot, nil)
		list, err := weirv1.NewSourcesClient(w.api).ListSlots(t.Context(), &weirv1.ListSlotsRequest{Source: sourceA})
		require.NoError(t, err)
		require.Equal(t, weirv1.SlotState_SLOT_STATE_LEAKED, list.GetSlots()[0].GetState())
		_, err = weirv1.NewSourcesClient(w.api).DropSlot(t.Context(), drop)
		require.NoError(t, err)
		w.requireGone()
	})
}

func TestRemovalDropsTheSlotAtAFormerSource(t *testing.T) {
	withSlotFixture(t, func(t *testing.T, w *slotFixture) {
		w.agent("n1", nil)
		require.NoError(t, w.create("", sourceA))
		w.Log.MustApply(t, &fsm.PauseChangefeed{Name: "shop"})
		w.Log.MustApply(t, &fsm.UpdateChangefeed{Name: "shop", Source: "wal2json:/log"})
		w.Log.MustApply(t, &fsm.RemoveChangefeed{Name: "shop"})
		w.requireGone()
	})
}

func TestRestoredRemovalDropsNoSlot(t *testing.T) {
	withSlotFixture(t, func(t *testing.T, w *slotFixture) {
		kill := w.agent("n1", nil)
		require.NoError(t, w.create("", sourceA))
		kill()
		w.Log.MustApply(t, &fsm.RemoveChangefeed{Name: "shop"})
		w.Log.MustApply(t, &fsm.BeginGeneration{Generation: 8, Cluster: apitest.ClusterID, Why: fsm.GenerationRestore})
		w.agent("n1", nil)
		w.requireStuck("predates a restore")
		_, err := weirv1.NewSourcesClient(w.api).DropSlot(t.Context(),
			&weirv1.DropSlotRequest{Source: sourceA, Slot: slotname.Of(apitest.ClusterID, "shop"), Force: true})
		require.NoError(t, err)
		w.requireGone()
	})
}

// Creators race for one name while it is removed, leaders change, and agents die or wake up late.
func TestSlotExistsExactlyWhileItsChangefeedDoes(t *testing.T) {
	var reservations, commits uint64
	for seed := range uint64(2) {
		withSlotFixture(t, func(t *testing.T, w *slotFixture) {
			random, delays := rand.New(rand.NewPCG(seed, 0)), rand.New(rand.NewPCG(seed, 1))
			w.delay = func() time.Duration { return time.Duration(1+delays.IntN(1e6)) << delays.IntN(13) }
			kills := []func(){w.agent("n0", nil), w.agent("n1", nil)}
			for range 150 {
				switch i := random.IntN(2); random.IntN(6) {
				case 0, 1:
					go func() { _ = w.create("", []string{sourceA, sourceB}[i]) }()
				case 2, 3:
					w.Log.Commit(fsm.Proposal{Command: &fsm.RemoveChangefeed{Name: "shop"}})
				case 4:
					w.Lead([]fsm.ServerID{"s1", "s2"}[i])
				case 5:
					kills[i]()
					kills[i] = w.agent(fsm.NodeName(fmt.Sprint("n", i)), nil)
				}
				synctest.Sleep(time.Duration(random.IntN(1e9)))
				feed := w.feed()
				require.Subset(t, []string{feed.Source}, w.held(), "seed %d: a slot has no changefeed", seed)
				if feed.Status == fsm.ChangefeedRunning {
					require.Len(t, w.held(), 1, "seed %d", seed)
				}
			}
			time.Sleep(30 * time.Second)
			w.Log.Commit(fsm.Proposal{Command: &fsm.RemoveChangefeed{Name: "shop"}})
			w.requireGone()
			meta := w.Log.View().Meta()
			reservations, commits = reservations+uint64(meta.LastChangefeed), commits+meta.LastRun
		})
	}
	t.Logf("%d reservations, %d of them committed", reservations, commits)
	require.Greater(t, commits, uint64(20))
	require.Greater(t, reservations-commits, uint64(5))
}

func TestRemovalCompletesInAClusterOfEmbeddedWorkers(t *testing.T) {
	withSlotFixture(t, func(t *testing.T, w *slotFixture) {
		heard := func(age time.Duration) {
			w.Server("s1").SetHooks(apitest.Hooks{Lease: func(fsm.Incarnation) (leader.LeaseInfo, bool) {
				return leader.LeaseInfo{Heard: true, HeardAge: age}, true
			}})
		}
		w.register("worker")
		heard(time.Minute) // it could be a paused agent
		w.Log.MustApply(t, &fsm.CreateChangefeed{Name: "shop", Source: sourceA, Sink: "x:y", SinkFenced: true})
		w.Log.MustApply(t, &fsm.RemoveChangefeed{Name: "shop"})
		time.Sleep(time.Minute)
		w.requireStuck("NO_CAPABLE_NODE")
		heard(0)
		w.requireGone()
	})
}
