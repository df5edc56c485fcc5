package cli

import (
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

func TestSinkReleaseCreatesNoFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "missing.db")
	got := run(t, shop(), "sink", "release", "sqlite:"+path, "--cluster", "c1", "--changefeed", "gone")
	require.Equal(t, ExitUsage, got.code, got.stderr)
	require.NoFileExists(t, path)
}

func TestUpdateOfTheSinkNeedsLevel4(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newScriptedRig(t)
		r.atLevel(fsm.Level3)
		r.apply(&fsm.CreateChangefeed{Name: "shop", Source: "wal2json:/log", Sink: "sqlite:/old", SinkFenced: true})
		r.must("changefeed pause shop")
		require.Contains(t, r.run("changefeed update shop --sink sqlite:/new").stderr, "FEATURE_LEVEL: this needs feature level 4")

		api, err := r.connect(client.Config{Addresses: []string{"s1:1"}})
		require.NoError(t, err)
		defer api.Close()
		r.script.intercept.Store(new(func(c fsm.Command) error {
			require.NotEqual(t, fsm.KindReplaceSink, c.Kind(), "older servers cannot decode it")
			return nil
		}))
		_, err = api.UpdateChangefeed(t.Context(), &weirv1.UpdateChangefeedRequest{Name: "shop", Sink: "sqlite:/new"})
		require.Equal(t, "FEATURE_LEVEL", client.Reason(err))
	})
}
