package run

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/internal/model"
)

func TestTheModelSkipsOnlyRequestsThatAreTooOld(t *testing.T) {
	old, restamped := model.Command{RequestID: "a", RequestTimeMS: 99}, model.Command{RequestID: "a", RequestTimeMS: 100}
	tick := model.Command{Kind: "tick"}
	log := func(yield func(*model.Entry, error) bool) {
		_ = yield(&model.Entry{Index: 1, Commands: []model.Command{old}}, nil) &&
			yield(&model.Entry{Index: 2, Commands: []model.Command{old, tick, restamped}}, nil)
	}
	var got [][]model.Command
	for e, err := range (&Aging{Index: 2, FloorMS: 100}).accepted(log) {
		require.NoError(t, err)
		got = append(got, e.Commands)
	}
	require.Equal(t, [][]model.Command{{old}, {tick, restamped}}, got)
}
