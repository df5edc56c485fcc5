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
