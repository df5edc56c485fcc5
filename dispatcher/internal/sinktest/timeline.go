package sinktest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fsm"
)

// recordingTimeline has a fixed mark, and records the marks that it inherits.
type recordingTimeline struct {
	mark      string
	inherited []string
}

// Mark implements [dispatcher.Timeline].
func (r *recordingTimeline) Mark() string { return r.mark }

// Inherit implements [dispatcher.Timeline].
func (r *recordingTimeline) Inherit(mark string, _ fsm.Position) error {
	r.inherited = append(r.inherited, mark)
	return nil
}

// markSurvivesRename: a renamed table keeps its rows, so it must keep the record of how new they are.
func markSurvivesRename(t *testing.T, p *Fixture) {
	f := NewTracked(t, p)
	for _, table := range []string{"t", "other"} {
		f.timeline = &recordingTimeline{mark: "of-" + table}
		f.Replica(table, Plain, Put(1, "a"))
	}
	f.Migrate(Step("t", "u", Plain))
	renamed := &recordingTimeline{mark: "of-u"}
	f.timeline = renamed
	f.claim(Target{Table: "u"}, fsm.Position{TS: f.ts, Stage: fsm.StageDDL})
	require.Equal(t, []string{"of-t"}, renamed.inherited)
}

var _ dispatcher.Timeline = (*recordingTimeline)(nil)
