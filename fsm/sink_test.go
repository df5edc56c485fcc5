package fsm_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

func TestReplaceSinkNeedsLevel4(t *testing.T) {
	c := newCluster(t, 0)
	c.ok(&fsm.AnnounceServer{Server: "s1", HighestLevel: fsm.Level4})
	c.ok(&fsm.SetFeatureLevel{Level: fsm.Level3})
	c.ok(&fsm.CreateChangefeed{Name: "f", Source: "wal2json:/log", Sink: "sqlite:/old", SinkFenced: true})
	paused := c.ok(&fsm.PauseChangefeed{Name: "f"})
	replace := &fsm.ReplaceSink{Update: fsm.UpdateChangefeed{Name: "f"}, Sink: "sqlite:/new", StatusAt: paused.Index}
	require.Equal(t, fsm.FeatureLevel, c.entry(fsm.Proposal{Command: replace})[0].Reason)
	c.ok(&fsm.SetFeatureLevel{Level: fsm.Level4})
	c.ok(replace)
}
