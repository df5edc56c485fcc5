package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/keycode"
	"github.com/weir-project/weir/fsm"
)

func TestEachHalfOfASplitTableReadsItsOwnKeys(t *testing.T) {
	middle, err := keycode.Parse("5", []string{"bigint"})
	require.NoError(t, err)
	for span, want := range map[fsm.Span]string{{End: middle}: "(0)(1)(2)(3)(4)", {Start: middle}: "(5)(6)(7)(8)(9)"} {
		reader, err := ticking{}.Open(t.Context(), dispatcher.SourceSpec{Span: span, Start: fsm.Position{TS: 9}})
		require.NoError(t, err)
		keys := ""
		for range 10 {
			tx, err := reader.Next(t.Context())
			require.NoError(t, err)
			for _, c := range tx.Changes {
				keys += keycode.Describe(c.Key)
			}
		}
		require.Equal(t, want, keys)
	}
}
