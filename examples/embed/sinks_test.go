package main

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fsm"
)

func TestChangefeedsThatShareAFileResumeAtTheirOwnPositions(t *testing.T) {
	path := filepath.Join(t.TempDir(), "log")
	allow := func() error { return nil }
	ahead := &lineWriter{path: path, spec: dispatcher.SinkSpec{Changefeed: "ahead"}}
	behind := &lineWriter{path: path, spec: dispatcher.SinkSpec{Changefeed: "behind"}}
	written := fsm.Position{TS: 9, Stage: fsm.StageRows}
	require.NoError(t, ahead.Write(t.Context(), dispatcher.Batch{Changes: []dispatcher.Change{{Key: "k"}}, Resume: written}, allow))

	start := fsm.Position{TS: 1}
	for writer, want := range map[*lineWriter]fsm.Position{ahead: written, behind: start} {
		resume, err := writer.Claim(t.Context(), dispatcher.Token{}, start, allow)
		require.NoError(t, err)
		require.Equal(t, want, resume, writer.spec.Changefeed)
	}
}
