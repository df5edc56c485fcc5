package server_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

func (w *slotFixture) addTable(id, name string) (uint64, error) {
	resp, err := w.api.AddTables(w.t.Context(), &weirv1.AddTablesRequest{
		Header: &weirv1.RequestHeader{RequestId: id}, Changefeed: "shop", Tables: []*weirv1.TableSpec{{Schema: "public", Name: name}},
	})
	return resp.GetStart().GetTs(), err
}

func TestUnplannedTablesArePublishedIfAnAgentCan(t *testing.T) {
	withSlotFixture(t, func(t *testing.T, w *slotFixture) {
		add := func(id, name string, want uint64) {
			t.Helper()
			start, err := w.addTable(id, name)
			require.NoError(t, err)
			require.Equal(t, want, start)
		}
		reject := func(id, name, reason string) {
			t.Helper()
			_, err := w.addTable(id, name)
			require.Equal(t, reason, client.Reason(err))
		}
		reject("early", "a", "UNKNOWN_CHANGEFEED")
		w.Log.MustApply(t, &fsm.CreateChangefeed{Name: "shop", Source: sourceA, Sink: "sqlite:/x", SinkFenced: true, Start: fsm.At(100)})
		reject("early", "a", "UNKNOWN_CHANGEFEED")
		add("no agent", "a", 100)

		starts := []uint64{50, 150} // the changefeed has passed the first
		w.observe = func(task *weirv1.Task, result *weirv1.TaskResult) {
			if task.GetKind() == weirv1.TaskKind_TASK_KIND_PREPARE_TABLES {
				result.Start.Ts, starts = starts[0], starts[1:]
			}
		}
		w.agent("n1", nil)
		reject("duplicate", "a", "TABLE_EXISTS")
		add("agent", "b", 150)

		w.Log.MustApply(t, &fsm.RemoveChangefeed{Name: "shop"})
		w.requireGone()
		add("agent", "b", 150)
	})
}

func TestTablesArePlannedAgainIfTheWatermarkPassesTheirStart(t *testing.T) {
	for _, mode := range []weirv1.StartMode{weirv1.StartMode_START_MODE_COPY, weirv1.StartMode_START_MODE_NOW} {
		withSlotFixture(t, func(t *testing.T, w *slotFixture) {
			w.Log.MustApply(t, &fsm.CreateChangefeed{Name: "shop", Source: sourceA, Sink: "sqlite:/x", SinkFenced: true, Start: fsm.At(100)})
			w.agent("n1", nil)
			add := func(name string, late int) (uint64, error) {
				w.observe = func(task *weirv1.Task, result *weirv1.TaskResult) {
					if task.GetKind() == weirv1.TaskKind_TASK_KIND_PLAN_TABLES {
						late--
					}
					result.Tables, result.Start.Ts = task.GetTables(), 150
					if late >= 0 {
						result.Start.Ts = 50
					}
				}
				resp, err := w.api.AddTables(t.Context(), &weirv1.AddTablesRequest{
					Header: &weirv1.RequestHeader{RequestId: name}, Changefeed: "shop", StartMode: mode,
					Tables: []*weirv1.TableSpec{{Schema: "public", Name: name}},
				})
				return resp.GetStart().GetTs(), err
			}
			w.delay = func() time.Duration { return time.Millisecond }
			start, err := add("a", 5)
			require.NoError(t, err)
			require.EqualValues(t, 150, start)

			// The leader gives up eventually, and then a retry must not succeed.
			for _, late := range []int{1000, 0} {
				_, err = add("b", late)
				require.Equal(t, "START_TOO_OLD", client.Reason(err))
			}
		})
	}
}
