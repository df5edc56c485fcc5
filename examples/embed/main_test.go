package main

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fsm"
)

func yes() error { return nil }

func row(ts uint64) dispatcher.Batch {
	return dispatcher.Batch{Resume: fsm.Position{TS: ts, Stage: fsm.StageRows}, Changes: []dispatcher.Change{
		{Op: dispatcher.OpUpsert, Key: "k", PK: []dispatcher.Column{number("id", 1)}, Columns: []dispatcher.Column{number("id", 1), number("at", ts)}},
	}}
}

// Both sinks resume at the previous owner's position and write only under the lease. The fenced sink also rejects the
// previous owner.
func TestNextOwnerResumesAtTheLastPosition(t *testing.T) {
	dir := t.TempDir()
	for _, uri := range []string{"lines:" + filepath.Join(dir, "log"), "cells:" + filepath.Join(dir, "cells")} {
		sink, err := sinkOf(uri)
		require.NoError(t, err)
		spec := dispatcher.SinkSpec{Changefeed: "f", Table: dispatcher.TableName{Schema: "public", Name: "t"}, Span: fsm.WholeTable()}
		old, err := sink.Open(t.Context(), spec)
		require.NoError(t, err)
		_, err = old.Claim(t.Context(), dispatcher.Token{Epoch: 1, Claim: 1}, fsm.Position{}, yes)
		require.NoError(t, err)
		require.NoError(t, old.Write(t.Context(), row(5), yes))
		over := errors.New("the lease has expired")
		require.ErrorIs(t, old.Write(t.Context(), row(6), func() error { return over }), over)

		next, err := sink.Open(t.Context(), spec)
		require.NoError(t, err)
		resume, err := next.Claim(t.Context(), dispatcher.Token{Epoch: 2, Claim: 1}, fsm.Position{}, yes)
		require.NoError(t, err)
		require.EqualValues(t, 5, resume.TS, uri)
		err = old.Write(t.Context(), row(7), yes)
		if sink.Properties().Fenced {
			var fenced *dispatcher.FencedError
			require.ErrorAs(t, err, &fenced)
		} else {
			require.NoError(t, err, "nothing but the lease would have stopped it")
		}
	}
}
