package cli

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

func TestLagThresholdIsSetWithoutAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newScriptedRig(t)
		create := "changefeed create shop --lag-threshold 5m --sink sqlite:" + t.TempDir() + "/db --source wal2json:" + logFile(t)
		for _, step := range [][2]string{
			{create, "5m0s"},
			{"changefeed update shop --lag-threshold 9s --dry-run", "5m0s"},
			{"changefeed update shop --lag-threshold 9s --verify-every 0", "9s"},
			{"changefeed update shop --lag-threshold 0", "1m0s"},
		} {
			r.must(step[0])
			require.Contains(t, r.must("changefeed get shop").stdout, "(threshold "+step[1]+")")
		}
	})
}
