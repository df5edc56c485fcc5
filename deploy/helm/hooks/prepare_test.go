package hooks

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRejectedValuesChangeNothing(t *testing.T) {
	for problem, v := range map[string]values{
		"cannot be used again": {servers: "a b d"},
		"keep none":            {servers: "x y z"},
		"needs new ids":        {servers: "a x y", restore: "backup"},
		"at least two":         {servers: "a x"},
		"does not exist":       {servers: "x y z", restore: "missing"},
		"cannot change":        {servers: "a x y", storageClass: "fast"},
		"too little pods":      {servers: "a w x y z"},
	} {
		inWorld(t, problem, func(t *testing.T, w *world) {
			require.NoError(t, w.upgrade(values{servers: "a b c"}))
			require.NoError(t, w.upgrade(values{servers: "a"}))
			w.quotas = []any{json.RawMessage(`{"status": {"hard": {"pods": "6"}, "used": {"pods": "3"}}}`)}
			before := w.steps
			require.ErrorContains(t, w.upgrade(v), problem)
			require.Equal(t, before, w.steps)
			require.NoError(t, w.rollback(w.deployed))
			w.requireComplete(w.deployed)
		})
	}
}

func TestTheFirstHookRepairsAnInstallationOfRelease040(t *testing.T) {
	for _, state := range []string{"with the record", "without the record"} {
		inWorld(t, state, func(t *testing.T, w *world) {
			w.put("w-servers", record{
				"servers": "a b c", "a.yaml": "peer: a=raft=api\n", "b.yaml": "peer: b=raft=api\njoin: w\n", "c.yaml": "peer: c=raft=api\njoin: w\n",
			})
			require.NoError(t, w.apply(values{}, values{servers: "a b c", release040: true}))
			w.settle()
			if state == "without the record" {
				delete(w.stored, "w-servers")
			}
			require.NoError(t, w.hooks(values{servers: "a b c"}).Prepare(t.Context()))
			w.loseVolume("a")
			w.settle()
			require.NoError(t, w.upgrade(values{servers: "b c d"}))
			w.requireComplete(w.deployed)
		})
	}
}

func TestFoundingNeedsARequest(t *testing.T) {
	inWorld(t, "only the certificates are left", func(t *testing.T, w *world) {
		err := w.release(Spec{Servers: []string{"a"}, Issues: true}, true).Prepare(t.Context())
		require.Equal(t, "CHART_RECORD_LOST", reasonOf(err))
	})
	inWorld(t, "the backup is cleared before it is restored", func(t *testing.T, w *world) {
		require.NoError(t, w.hooks(values{servers: "x", restore: "backup"}).Prepare(t.Context()))
		require.ErrorContains(t, w.upgrade(values{servers: "x"}), "CHART_SERVER_NOT_ADMITTED")
		require.Empty(t, w.clusters)
	})
	inWorld(t, "the backup stays in the values, or returns with a rollback", func(t *testing.T, w *world) {
		require.NoError(t, w.upgrade(values{servers: "a b c", restore: "backup"}))
		require.NoError(t, w.upgrade(values{servers: "d b c", restore: "backup"}))
		withBackup := w.deployed
		require.NoError(t, w.upgrade(values{servers: "d b c"}))
		require.NoError(t, w.rollback(withBackup))
		w.requireComplete(withBackup)
		require.Len(t, w.clusters, 1)
	})
}

func TestAHookStopsOnceAnotherUpgradeHasBegun(t *testing.T) {
	inWorld(t, "", func(t *testing.T, w *world) {
		require.NoError(t, w.upgrade(values{servers: "a b c"}))
		abandoned := w.hooks(w.deployed)
		require.NoError(t, w.hooks(values{servers: "a"}).Prepare(t.Context()))
		_, err := abandoned.advance(t.Context(), w, false)
		require.Equal(t, "CHART_SUPERSEDED", reasonOf(err))
	})
}

func TestQuantitiesAreComparedByAmount(t *testing.T) {
	var q []Quantity
	require.NoError(t, json.Unmarshal([]byte(`["1.5Gi", "1536Mi", 0.1, "100m", "1e3", "1k"]`), &q))
	require.Equal(t, []Quantity{1536 << 20 * one, 1536 << 20 * one, 100, 100, 1000 * one, 1000 * one}, q)
	require.Error(t, json.Unmarshal([]byte(`["2GB"]`), &q))
}
