package coordinator

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

// No agent can read a custom sink, and on an idle source the watermark is beyond the last commit from the start.
func TestAWaitForACustomSinkLastsAsLongAsItsCopy(t *testing.T) {
	feedFrom := func(start fsm.Position) (*fsm.View, fsm.Changefeed) {
		s := fsm.New()
		for i, command := range []fsm.Command{
			&fsm.BeginTerm{Server: "s1"},
			&fsm.BeginGeneration{Generation: 1, Cluster: "test", Why: fsm.GenerationBootstrap},
			&fsm.AnnounceServer{Server: "s1", HighestLevel: fsm.HighestLevel},
			&fsm.SetFeatureLevel{Level: fsm.HighestLevel},
			&fsm.CreateChangefeed{
				Name: "shop", Source: "file:x", Sink: "cells:x", SinkFenced: true, Start: start, Tables: []fsm.TableSpec{{Schema: "public", Name: "t"}},
			},
		} {
			v := s.Apply(fsm.Entry{Index: uint64(i + 1), Term: 1, Proposals: []fsm.Proposal{{Term: 1, Command: command}}})[0]
			require.True(t, v.OK(), v.Sentence())
		}
		feed, _ := s.Changefeed("shop")
		return s.View(), feed
	}
	require.False(t, mayBeCopying(feedFrom(fsm.At(8))))

	c := &coordinator{health: func(context.Context, *fsm.View, fsm.Changefeed) *weirv1.ChangefeedHealth {
		return &weirv1.ChangefeedHealth{State: weirv1.HealthState_HEALTH_STATE_COPYING, Reason: "INITIAL_COPY", Detail: "rows are missing"}
	}}
	view, feed := feedFrom(fsm.Position{TS: 9, Stage: fsm.StageNone})
	lacks, _, err := c.lackingAtCustomSink(t.Context(), view, feed)
	require.NoError(t, err)
	require.Equal(t, "INITIAL_COPY: rows are missing", lacks)
}
