package group

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
)

func TestTheBusiestShardsAreThoseWithTheHighestRateNotTotal(t *testing.T) {
	all := []*weirv1.Shard{{Name: "old", Dispatcher: 1, Load: 9000}, {Name: "warm", Dispatcher: 2}, {Name: "hot", Dispatcher: 3}}
	first, more := busiest(all, map[uint64]uint64{2: 5, 3: 400}, 2)
	require.True(t, more)
	require.Len(t, first, 2)
	require.Equal(t, []string{"hot", "warm"}, []string{first[0].GetName(), first[1].GetName()})
}

func TestLoadsAreReadOnlyUpToTheLastListedShard(t *testing.T) {
	read := 0
	dispatchers := func(yield func(*weirv1.Dispatcher, error) bool) {
		for id := uint64(1); id <= 1000; id++ {
			read++
			if !yield(&weirv1.Dispatcher{Id: id, LoadPerSecond: 10 * id}, nil) {
				return
			}
		}
	}
	_, err := loadsPerSecond(nil, dispatchers)
	require.NoError(t, err)
	require.Zero(t, read)

	loads, err := loadsPerSecond([]*weirv1.Shard{{Dispatcher: 3}, {Dispatcher: 2}}, dispatchers)
	require.NoError(t, err)
	require.Equal(t, 3, read)
	require.Subset(t, loads, map[uint64]uint64{2: 20, 3: 30})
}
